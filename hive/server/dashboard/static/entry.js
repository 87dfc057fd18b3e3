// How every view draws a memory, a link or another delta: its words, then its marks.
//
// An item is a memory of `list` or a search, a link of a graph query, or an entry of
// `dashboard_entries`. The components show whichever fields it has.

import { ID_COUNT_MAX } from "./changes.js";
import { badge, code, el, isolated, link, muted, table, time } from "./dom.js";
import { entityName } from "./entities.js";
import { marks, period } from "./evidence.js";
import { author } from "./provenance.js";

const WHOLE_STATES = ["live", "current", "disputed", "superseded", "invalidated", "ended", "upcoming"];
const DESCRIPTIONS = {
  "hive.subject-reply": "an answer to an erasure request: see Privacy",
  memory: "no text",
};

/** The current entries of some deltas, by id. A delta that the node lacks is `unavailable`. */
export async function readEntries(page, wanted) {
  const ids = [...new Set(wanted)];
  const found = new Map(ids.map((id) => [id, { id, state: "unavailable" }]));
  while (ids.length) {
    const { entries } = await page.call("dashboard_entries", { ids: ids.splice(0, ID_COUNT_MAX) });
    for (const each of entries) found.set(each.id, each);
  }
  return found;
}

/** What stands for the text of an item that has none. */
function placeholder({ state = "live", kind }) {
  if (!WHOLE_STATES.includes(state)) return `(${state.replace("_", " ")})`;
  return `(${Object.hasOwn(DESCRIPTIONS, kind) ? DESCRIPTIONS[kind] : kind || "no text"})`;
}

/** An item's words as a string, for a picture. */
export const plainWords = (item) => item.text || item.remark || placeholder(item);

/** The text of a memory, or the subject, relation and object of a link. */
export function words(item) {
  const { title, relation, is_cut: isCut } = item;
  if (relation) {
    const signedName = (end) => entityName({ id: item.id, [end]: item[end] }, end);
    return el("p.triple", signedName("subject"), " ", code(isolated(relation)), " ", signedName("object"));
  }
  const text = item.text || item.remark;
  return [
    title && el("h3", { dir: "auto" }, title),
    text ? el("p.text", { dir: "auto" }, text, isCut && "…") : el("p.muted", placeholder(item)),
    text && isCut && el("p.cut", link("The text is cut. Show all", "lineage", { id: item.id })),
  ];
}

export function entry(item) {
  const holds = item.relation && period(item);
  return el("div.entry", words(item), holds && el("p.period", muted("True "), holds), marks(item));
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
