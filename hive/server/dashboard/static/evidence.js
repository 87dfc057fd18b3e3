// What others say about a memory or link: state, disputes, confirmations, copies and flawed sources.

import { badge, code, el, link, muted, plural, shortId, table, time } from "./dom.js";
import { author } from "./provenance.js";

const FLAWS = {
  disputed: "which is disputed",
  revoked: "whose author's key was revoked",
  cut_off: "which was cut off",
};

export const idLink = (id) => link(code(shortId(id)), "lineage", { id });
export const because = (reason) => reason && [": ", el("bdi", reason)];
const mark = (label, tone, ...rest) => el("li", badge(label, tone), " ", rest);

export function stance(each, label, tone) {
  const other = each.memory && [tone === "bad" ? ": contradicts " : ": see ", idLink(each.memory)];
  const when = each.earlier_version && muted(" (an earlier version)");
  return mark(label, tone, "by ", author(each), when, other || because(each.reason));
}

function copies({ also_stated_by: others, copy_count: count, corroboration, last_stated_ms: last }) {
  if (!others?.length) return null;
  const item = (each) => el("li", idLink(each.id), " ", author(each));
  const counts = `${plural(count, "copy", "copies")}, ${plural(corroboration, "organisation")}`;
  const summary = el("summary", badge("also stated", "good"), " ", counts, `, last on ${time(last)}`);
  return el("li", el("details", summary, el("ul.marks", others.map(item))));
}

export function marks(memory) {
  const { state = "current", rests_on = [], cited_by = [] } = memory;
  const { disputed_by = [], confirmed_by = [] } = memory;
  const source = ({ id, state, reason }) => {
    const flaw = FLAWS[state] ?? `which was ${state}`;
    return mark("rests on", "bad", idLink(id), `, ${flaw}`, because(reason));
  };
  const citing = (each) => {
    const [label, tone] = each.is_correction ? ["corrected", "warn"] : ["cited", "plain"];
    return mark(label, tone, "in ", idLink(each.id), " by ", author(each), because(each.text));
  };
  return el(
    "ul.marks",
    state !== "current" && mark(state, "bad", el("bdi", memory.state_reason)),
    memory.author_revoked && mark("key revoked", "bad", el("bdi", memory.author_revoked)),
    rests_on.map(source),
    disputed_by.map((each) => stance(each, "disputed", "bad")),
    confirmed_by.map((each) => stance(each, "confirmed", "good")),
    copies(memory),
    cited_by.map(citing),
    memory.evidence_truncated && el("li", muted("There is more: see Lineage and Links.")),
    memory.evidence_incomplete && mark("incomplete", "warn", memory.evidence_incomplete),
  );
}

export function linkTable(links) {
  const end = (entity) =>
    /^[0-9a-f]{64}$/.test(entity) ? idLink(entity) : link(entity, "graph", { entity });
  const row = ({ subject, relation, object, valid_until: until, ...by }) =>
    [end(subject), relation, end(object), until && time(until), [author(by), marks(by)]];
  return table(["Subject", "Relation", "Object", "True until", "Author"], links.map(row));
}
