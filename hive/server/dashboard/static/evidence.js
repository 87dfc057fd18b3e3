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

/** When a link or memory holds, or "" if it always does. */
export function period(item) {
  const { valid_from: from = item.valid_from_ms, valid_until: until = item.valid_until_ms } = item;
  return [from && `from ${date(from)}`, until && `until ${date(until)}`].filter(Boolean).join(" ");
}

/** The states that the node gives an item, worst first. */
export function statesOf({ state, states = [], disputed_by: disputes = [] }) {
  const isEarlier = disputes.length > 0 && disputes.every((each) => each.earlier_version);
  return [...new Set([...states, state, disputes.length > 0 && "disputed"])]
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
    // `state_reason` is that of a memory's `state`, and `reason` that of the worst of `states`.
    const reason = (name === item.state && item.state_reason) || (name === item.states?.[0] && item.reason);
    const tone = MILD_STATES.includes(name) ? "warn" : "bad";
    const rest = name === "superseded" ? reason && ` ${reason}` : because(reason);
    return el("li", badge(name.replace("_", " "), tone), rest);
  };
  const isMarked = (name) => !UNMARKED_STATES.includes(name) && !(name === "revoked" && item.author_revoked);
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
    statesOf(item).filter(isMarked).map(state),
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
