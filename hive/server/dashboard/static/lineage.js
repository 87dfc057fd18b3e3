// What informed a memory or link, and what it informed.

import { Diagram, theme } from "./diagram.js";
import { badge, clip, el, empty, filters, link, notice, plural, table, time } from "./dom.js";
import { because, idLink, stance } from "./evidence.js";
import { author } from "./provenance.js";

const ITEM_COUNT_MAX = 100;
const HEADINGS = ["Distance", "Text", "State", "Author", "Written"];

const summary = (item) => item.text || `(${item.state === "live" ? item.kind : item.state})`;

export async function lineage(page) {
  const { id, author: name } = page.params;
  page.add(
    filters(page, "Trace", [
      ["id", "Id of a memory or link, or its first digits"],
      ["author", "Or what rests on this agent's writes"],
    ]),
  );
  if (name) return dependents(page, name);
  if (!id) {
    return page.add(empty("Enter an id, or choose Lineage on a ", link("memory", "search"), "."));
  }
  const found = await page.call("lineage", { id, count: ITEM_COUNT_MAX });
  const ancestors = found.ancestors.map((each) => ({ ...each, depth: -each.depth })).reverse();
  const items = [...ancestors, found.item, ...found.descendants];
  page.add(found.truncated && notice("Only the nearest items are shown. See `hive lineage`."));
  const diagram = new Diagram(page);
  const cy = await diagram.draw(elements(items, diagram), styles(), layout(items));

  async function select(item) {
    if (item.state !== "unavailable") return diagram.selectDelta(item.id);
    diagram.select(item.id, empty("This node does not hold the cited item."));
  }
  const row = (item) => [
    distance(item.depth),
    el("button.link", { onclick: () => page.attempt(() => select(item)) }, summary(item)),
    states(item),
    item.org_name && author(item),
    item.hlc_ms && time(item.hlc_ms),
  ];
  cy.on("tap", "node", ({ target }) => page.attempt(() => select(target.data("item"))));
  page.add(el("section.card", table(HEADINGS, items.map(row))));
  await select(found.item);
}

async function dependents(page, name) {
  const found = await page.call("dependents", { author: name, count: ITEM_COUNT_MAX });
  if (!found.dependents.length) return page.add(empty("No current memory rests on this author."));
  const row = (item) => {
    const text = [idLink(item.id), " ", summary(item)];
    return [distance(item.depth), text, states(item), author(item), time(item.hlc_ms)];
  };
  page.add(found.truncated && notice("Only the nearest items are shown. See `hive lineage`."));
  page.add(el("section.card", table(HEADINGS, found.dependents.map(row))));
}

function states({ state, states = [state], reason, disputed_by = [] }) {
  if (state === "live") return state;
  const shown = states.filter((each) => each !== "disputed").map((each) => badge(each, "bad"));
  return el(
    "ul.marks",
    shown.length > 0 && el("li", shown, because(reason)),
    disputed_by.map((each) => stance(each, "disputed", "bad")),
  );
}

function distance(depth) {
  return depth ? `${plural(Math.abs(depth), "step")} ${depth < 0 ? "before" : "after"}` : "this";
}

function elements(items, diagram) {
  const ids = new Set(items.map((item) => item.id));
  const nodes = items.map((item) => ({
    id: item.id,
    item,
    label: clip(summary(item).replace(/\s+/g, " "), 70).replace(/\S{24}(?=\S)/gu, "$& "),
    colour: item.org_name ? diagram.colour(item.org_name) : theme("muted"),
    gone: item.state !== "live",
  }));
  const edges = items.flatMap(({ id, parents }) =>
    parents.filter((parent) => ids.has(parent)).map((source) => ({ source, target: id })),
  );
  return [...nodes, ...edges].map((data) => ({ data }));
}

/** One centred row for each generation. */
function layout(items) {
  const positions = {};
  for (const item of items) {
    const row = items.filter((each) => each.depth === item.depth);
    positions[item.id] = { x: 250 * (row.indexOf(item) - row.length / 2), y: 120 * item.depth };
  }
  return (cy) => cy.nodes().positions((node) => positions[node.id()]);
}

const styles = () => ({
  node: {
    shape: "round-rectangle",
    width: 220,
    height: 68,
    "background-color": theme("card"),
    "border-color": "data(colour)",
    "border-width": 2,
    "line-height": 1.3,
    "text-valign": "center",
    "text-wrap": "wrap",
    "text-max-width": 200,
  },
  "node[?gone]": { "border-style": "dashed", color: theme("muted") },
  edge: { "line-color": theme("muted"), "target-arrow-color": theme("muted") },
});
