// What others say about a memory or link: state, disputes, confirmations, copies and flawed sources.

import { badge, code, el, isolated, link, muted, plural, shortId, time } from "./dom.js";
import { author } from "./provenance.js";

const FLAWS = {
  disputed: "which is disputed",
  revoked: "whose author's key was revoked",
  cut_off: "which was cut off",
};
const EARLIER_DISPUTED = "earlier version disputed";
/** States that need no mark of their own. Each dispute has one. */
const UNMARKED_STATES = ["live", "current", "disputed", EARLIER_DISPUTED];
const MILD_STATES = ["superseded", "upcoming", "ended"];

export const isId = (name) => /^[0-9a-f]{64}$/.test(name);
export const idLink = (id) => link(code(shortId(id)), "lineage", { id });
const because = (reason, isCut) => reason && [": ", isolated(reason, isCut && "…")];
const mark = (label, tone, ...rest) => el("li", badge(label, tone), " ", rest);
const date = (value) => time(value).replace(" 00:00:00 UTC", "");

/** When a link holds, or "" if it always does. */
export function period({ valid_from: from, valid_until: until }) {
  return [from && `from ${date(from)}`, until && `until ${date(until)}`].filter(Boolean).join(" ");
}

/** Every state to show, worst first. A graph query gives a link's times instead of a state. */
export function statesOf(item) {
  const { state, states = [state], valid_from: from, valid_until: until } = item;
  const found = [
    ...states,
    !state && item.invalidated_by && "invalidated",
    !state && !item.invalidated_by && until && new Date(until) <= Date.now() && "ended",
    new Date(from) > Date.now() && "upcoming",
    item.disputed_by?.length > 0 && "disputed",
  ];
  const isEarlier = item.disputed_by?.length > 0 && item.disputed_by.every((each) => each.earlier_version);
  return [...new Set(found)]
    .filter((each) => each && !["live", "current"].includes(each))
    .map((each) => (each === "disputed" && isEarlier ? EARLIER_DISPUTED : each));
}

function stance(each, label, tone) {
  const other = each.memory && [tone === "bad" ? ": contradicts " : ": see ", idLink(each.memory)];
  const when = each.earlier_version && muted(" (an earlier version)");
  return mark(label, tone, "by ", author(each), when, other || because(each.reason));
}

function copies({ also_stated_by: others, copy_count: count, corroboration, last_stated_ms: last }) {
  if (!others?.length) return null;
  const item = (each) => el("li", idLink(each.id), " ", author(each));
  const counts = `${plural(count, "copy", "copies")}, ${plural(corroboration, "organisation")}`;
  const latest = last && `, last on ${time(last)}`;
  const summary = el("summary", badge("also stated", "good"), " ", counts, latest);
  const rest = count > others.length && el("li", muted(`and ${count - others.length} more`));
  return el("li", el("details.copies", summary, el("ul.marks", others.map(item), rest)));
}

export function marks(item) {
  const { rests_on = [], cited_by = [], disputed_by = [], confirmed_by = [] } = item;
  const state = (name) => {
    const given = name === item.state && (item.state_reason ?? item.reason);
    // A link has its start beside its words.
    const start = name === "upcoming" && !item.relation && `true from ${date(item.valid_from)}`;
    const reason = given || start;
    const tone = MILD_STATES.includes(name) ? "warn" : "bad";
    const rest = name === "superseded" ? reason && ` ${reason}` : because(reason);
    return el("li", badge(name.replace("_", " "), tone), rest);
  };
  const source = ({ id, state, reason }) => {
    const flaw = FLAWS[state] ?? `which was ${state}`;
    return mark("rests on", "bad", idLink(id), `, ${flaw}`, because(reason));
  };
  const citing = (each) => {
    const [label, tone] = each.is_correction ? ["corrected", "warn"] : ["cited", "plain"];
    const text = because(each.text, each.is_cut);
    return mark(label, tone, "in ", idLink(each.id), " by ", author(each), text);
  };
  return el(
    "ul.marks",
    statesOf(item).filter((name) => !UNMARKED_STATES.includes(name)).map(state),
    item.author_revoked && mark("key revoked", "bad", isolated(item.author_revoked)),
    rests_on.map(source),
    disputed_by.map((each) => stance(each, "disputed", "bad")),
    confirmed_by.map((each) => stance(each, "confirmed", "good")),
    copies(item),
    cited_by.map(citing),
    item.evidence_truncated && el("li", muted("There is more: see Lineage and Links.")),
    item.evidence_incomplete && mark("incomplete", "warn", item.evidence_incomplete),
  );
}
