// Who signed a delta, which node admitted it, and the trust chain behind its author.

import { badge, code, el, facts, isolated, link, muted, shortId, time } from "./dom.js";

export const author = (item) => [isolated(item.author_name), " of ", isolated(item.org_name)];
export const foreignBadge = (item) => item.foreign && badge("other organisation", "warn");

export function provenance(item) {
  const record = ({ kind, name, id }) =>
    el("li", { title: id }, muted(kind), " ", isolated(name || code(shortId(id))));
  return facts({
    Author: [author(item), " ", foreignBadge(item)],
    "Observed by": item.observed_by && isolated(item.observed_by),
    Task: item.task && code(item.task),
    "Key custody": item.custody,
    Namespace: link(item.namespace, "search", { prefix: item.namespace }),
    Written: time(item.hlc_ms),
    "Admitted by": `${item.writer_label ?? item.writer_name} in ${item.region}`,
    Admitted: time(item.admitted_at_ms),
    "Trust chain": el("ol.chain", item.chain.map(record)),
    Id: link(el("code", { title: item.id }, shortId(item.id)), "lineage", { id: item.id }),
  });
}
