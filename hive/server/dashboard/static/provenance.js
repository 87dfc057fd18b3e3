// Who signed a delta, which node admitted it, and the trust chain behind its author.

import { badge, code, el, facts, link, muted, shortId, time } from "./dom.js";

export const author = (item) => [el("bdi", item.author_name), " of ", el("bdi", item.org_name)];
export const foreignBadge = (item) => item.foreign && badge("other organisation", "warn");

export function provenance(item) {
  const record = ({ kind, name, id }) =>
    el("li", { title: id }, muted(kind), " ", el("bdi", name || code(shortId(id))));
  return facts({
    Author: [author(item), " ", foreignBadge(item)],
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

/** The result of `show`, for a side panel. `more` goes between its text and its provenance. */
export function deltaDetails(delta, more) {
  const { title, text, subject, relation, object, name, reason } = delta.body;
  const triple = relation && [el("bdi", subject), " ", code(relation), " ", el("bdi", object)];
  return [
    el("h2.kind", delta.kind, " ", delta.state !== "live" && badge(delta.state, "bad")),
    title && el("h3", title),
    el("p.text", text ?? triple ?? name ?? reason),
    more,
    provenance(delta),
  ];
}
