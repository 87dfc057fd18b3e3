// How every view draws a memory, a link or another delta: its words, fields and marks.
//
// An item is a memory of `list` or a search, a link of a graph query, or an entry of
// `dashboard_entries`. The components show whichever fields it has.

import { ID_COUNT_MAX } from "./changes.js";
import { badge, code, el, isRightToLeft, isolated, link, muted, table, time } from "./dom.js";
import { entityName } from "./entities.js";
import { idLink, marks, period } from "./evidence.js";
import { author, foreignBadge, provenance } from "./provenance.js";

const WHOLE_STATES = ["live", "current", "disputed", "superseded", "invalidated", "ended", "upcoming"];
const DESCRIPTIONS = {
  "hive.subject-reply": "an answer to an erasure request: see Privacy",
  memory: "no text",
  forget: "a forget without a reason",
  invalidate: "an invalidation without a reason",
};

/** A memory as an item, in which `kind` is that of the delta. */
export const itemOf = ({ kind, ...memory }) => ({ ...memory, memory_kind: kind });

/** The current entries of some deltas, by id. A delta that the node lacks is `unavailable`. */
export async function readEntries(page, wanted) {
  const ids = [...new Set(wanted)];
  const found = new Map(ids.map((id) => [id, { id, state: "unavailable" }]));
  while (ids.length) {
    const { entries } = await page.call("dashboard_entries", { ids: ids.splice(0, ID_COUNT_MAX) });
    for (const { memory, ...each } of entries) found.set(each.id, { ...each, ...(memory && itemOf(memory)) });
  }
  return found;
}

/** What stands for the text of an item that has none. */
function placeholder({ state = "live", stance, ...item }) {
  if (!WHOLE_STATES.includes(state)) return `(${state.replace("_", " ")})`;
  const kind = item.memory_kind || item.kind;
  if (stance) return `(a ${stance} without a reason)`;
  return `(${Object.hasOwn(DESCRIPTIONS, kind) ? DESCRIPTIONS[kind] : kind || "no text"})`;
}

/** An item's words as a string, for a picture. */
export const plainWords = (item) => item.text || item.remark || placeholder(item);

/** The text of a memory, or the subject, relation and object of a link. */
export function words(item) {
  const { title, relation, is_cut: isCut } = item;
  if (relation) {
    const signedName = (end) => entityName({ id: item.id, [end]: item[end] }, end);
    const parts = [signedName("subject"), " ", code(isolated(relation)), " ", signedName("object")];
    // The fact is a sentence in its relation's language. The stylesheet adds arrows in that direction.
    return el("p.triple", { dir: isRightToLeft(relation) ? "rtl" : "ltr" }, parts);
  }
  const text = item.text || item.remark;
  return [
    title && el("h3", { dir: "auto" }, title),
    text ? el("p.text", { dir: "auto" }, text, isCut && "…") : el("p.muted", placeholder(item)),
    text && isCut && el("p.cut", link("The text is cut. Show all", "lineage", { id: item.id })),
  ];
}

/** What the author has said about a memory. A pending write has its metadata as JSON text. */
function fields({ tags = [], metadata = {}, expires_at_ms: expiresAtMs, ...item }) {
  const field = ([name, value]) => el("span", muted(isolated(name)), " ", isolated(value));
  const json = typeof metadata === "string" ? metadata : JSON.stringify(metadata);
  const isOwnRecord = item.memory_kind?.startsWith("hive."); // its metadata is an encoded record
  const values = {
    True: period(item),
    Expires: expiresAtMs ? time(expiresAtMs) : "",
    Source: item.source,
    Kind: item.memory_kind,
    Confidence: item.confidence,
    Key: item.key,
    Metadata: json && json !== "{}" && !isOwnRecord && code(json),
  };
  const given = Object.entries(values).filter(([, value]) => value || value === 0);
  return el("div.row.fields", tags.map((tag) => badge(["#", isolated(tag)])), given.map(field));
}

export const entry = (item) => el("div.entry", words(item), fields(item), marks(item));

/** An entry with its author, date and provenance, as Search, Watch and Lineage list it. */
export function signedEntry(item) {
  const byline = item.org_name && el(
    "div.row.byline",
    el("span", author(item)),
    foreignBadge(item),
    item.match === "weak" && badge("weak match"),
    link(item.namespace, "search", { prefix: item.namespace }),
    muted(time(item.created_at_ms ?? item.hlc_ms)),
    el("span.spacer"),
    link("Lineage", "lineage", { id: item.id }),
    link("Links", "graph", { entity: item.id }),
  );
  return [entry(item), byline, item.chain && el("details", el("summary", "Provenance"), provenance(item))];
}

/** The disputes and confirmations among links. Their subject is a reason, and no entity. */
export function stanceTable(links) {
  const row = (each) => [
    badge(each.stance, each.stance === "dispute" ? "bad" : "good"),
    idLink(each.object),
    each.subject === each.object ? muted("none") : isolated(each.subject),
    [author(each), marks(each)],
    time(each.hlc_ms),
  ];
  const headings = ["Kind", "About", "Reason", "Author", "Known since"];
  return table(headings, links.map(row), links.map((each) => each.id));
}

/** `params` stay when the user follows an entity. `onSelect` makes each relation a button. */
export function linkTable(links, { params, onSelect } = {}) {
  function row(each) {
    const relation = isolated(each.relation);
    return [
      entityName(each, "subject", params),
      onSelect ? el("button.link", { onclick: () => onSelect(each) }, relation) : relation,
      entityName(each, "object", params),
      period(each) || "always",
      [author(each), " ", each.via && badge(`via ${each.via}`, "warn"), marks(each)],
      time(each.hlc_ms),
    ];
  }
  const headings = ["Subject", "Relation", "Object", "True", "Author", "Known since"];
  return table(headings, links.map(row), links.map((each) => each.id));
}
