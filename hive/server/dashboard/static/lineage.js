// What informed a memory or link, and what it informed.

import { Diagram, details, fitted, theme } from "./diagram.js";
import { el, empty, filters, link, plural, table } from "./dom.js";
import { plainWords, readEntries, signedEntry } from "./entry.js";
import { idLink, statesOf } from "./evidence.js";
import { cutNotice } from "./notices.js";

const ITEM_COUNT_MAX = 100;
const BOX_WIDTH_PX = 230;

export function lineage(page) {
  const { id, author: name } = page.params;
  const form = filters(page, "Trace", [
    ["id", "Id of a memory or link, or its first digits"],
    ["author", "Or what rests on this agent's writes"],
  ]);
  // The two fields exclude each other.
  form.oninput = ({ target }) => (form.elements[target.name === "id" ? "author" : "id"].value = "");
  page.add(form);
  if (id) {
    const diagram = new Diagram(page, styles);
    return page.liveStored(() => relatives(page, diagram));
  }
  const invitation = () => empty("Enter an id, or choose Lineage on a ", link("memory", "search"), ".");
  return page.liveStored(name ? () => dependents(page, name) : invitation);
}

async function relatives(page, diagram) {
  const found = await page.call("lineage", { id: page.params.id, count: ITEM_COUNT_MAX });
  const ancestors = found.ancestors.map((each) => ({ ...each, depth: -each.depth })).reverse();
  const items = await completed(page, [...ancestors, found.item, ...found.descendants]);
  const withId = (id) => items.find((item) => item.id === id);
  const selected = withId(diagram.selection?.id) ?? withId(found.item.id);
  const panel = selected.org_name
    ? await details(page, selected)
    : empty("This node does not hold the cited item.");
  const drawing = { elements: elements(items, diagram), selectedId: selected.id, panel };
  const select = ({ id, depth }) =>
    el("button.link", { onclick: () => diagram.select({ id }) }, distance(depth));
  return [cut(found), await diagram.showing(drawing), itemTable(items, select)];
}

async function dependents(page, name) {
  const found = await page.call("dependents", { author: name, count: ITEM_COUNT_MAX });
  if (!found.dependents.length) return empty("No current memory rests on this author.");
  const items = await completed(page, found.dependents);
  return [cut(found), itemTable(items, (item) => distance(item.depth))];
}

const cut = (found) => found.truncated && cutNotice("nearest items", "See `hive lineage`.");

/** Adds what a lineage leaves out: a memory's fields, a link's parts, and their evidence. */
async function completed(page, items) {
  const entries = await readEntries(page, items.map((item) => item.id));
  return items.map((item) => {
    const current = entries.get(item.id);
    return current.org_name ? { ...current, depth: item.depth, parents: item.parents } : item;
  });
}

function itemTable(items, firstCell) {
  const row = (item) => [
    [firstCell(item), " ", el("div", idLink(item.id))],
    signedEntry(item),
  ];
  const headings = ["Distance", "Item"];
  return el("section.card.items", table(headings, items.map(row), items.map((item) => item.id)));
}

function distance(depth) {
  return depth ? `${plural(Math.abs(depth), "step")} ${depth < 0 ? "before" : "after"}` : "this";
}

/** One centred row for each generation. */
function elements(items, diagram) {
  const ids = new Set(items.map((item) => item.id));
  function node(item) {
    const row = items.filter((each) => each.depth === item.depth);
    const flaws = [...statesOf(item), item.rests_on && "rests on a flawed source"].filter(Boolean);
    const states = item.text ? flaws : [];
    const words = fitted(plainWords(item), BOX_WIDTH_PX - 16, 3);
    const lines = [words, states.length > 0 && `(${states.join(", ")})`];
    return {
      data: {
        id: item.id,
        selects: { id: item.id },
        label: lines.filter(Boolean).join("\n"),
        colour: diagram.colour(item.org_name),
        org: item.org_name,
        gone: flaws.length > 0,
        focus: item.depth === 0,
      },
      position: { x: 250 * (row.indexOf(item) - (row.length - 1) / 2), y: 130 * item.depth },
    };
  }
  const edges = items.flatMap(({ id, parents }) =>
    parents
      .filter((parent) => ids.has(parent))
      .map((source) => ({ data: { id: `${source}-${id}`, source, target: id } })),
  );
  return [...items.map(node), ...edges];
}

const styles = () => ({
  node: {
    shape: "round-rectangle",
    width: BOX_WIDTH_PX,
    height: 82,
    "background-color": theme("card"),
    "border-color": "data(colour)",
    "border-width": 2,
    "line-height": 1.3,
    "text-valign": "center",
  },
  "node[?gone]": { "border-style": "dashed", color: theme("muted") },
  edge: { "line-color": theme("muted"), "target-arrow-color": theme("muted") },
});
