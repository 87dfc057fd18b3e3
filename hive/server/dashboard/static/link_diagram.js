// A diagram of links, for the graph around an entity and for the proof of a pattern's row.

import { Diagram, details, theme, wrapped } from "./diagram.js";
import { el, empty, link } from "./dom.js";
import { around, nameAt } from "./entities.js";
import { isId, statesOf } from "./evidence.js";
import { forceLayout } from "./layout.js";

const ENDS = ["subject", "object"];

const nodeId = (name) => `entity:${name}`;

export class LinkDiagram {
  #page;
  #diagram;

  constructor(page, footer) {
    this.#page = page;
    this.#diagram = new Diagram(page, styles, footer);
  }

  select({ id }) {
    this.#diagram.select({ id });
  }

  /**
   * The element that the view must return. The layout also covers the links in `ever`.
   *
   * `highlighted` maps names of entities to a further line of their label, which may be empty.
   * `params` stay when the user follows an entity.
   */
  async showing({ links, ever = [], highlighted, params, scene }) {
    return this.#diagram.showing({
      elements: this.#elements(links, highlighted),
      everElements: this.#elements([...ever, ...links], highlighted),
      layout: forceLayout,
      scene,
      ...(await this.#selected(links, params)),
    });
  }

  #elements(links, highlighted) {
    const nodes = new Map();
    const edges = new Map();
    for (const each of links) {
      for (const end of ENDS) nodes.set(nameAt(each, end), node(each, end, highlighted));
      edges.set(each.id, this.#edge(each));
    }
    return [...nodes.values(), ...edges.values()].map((data) => ({ data }));
  }

  #edge(each) {
    const states = statesOf(each);
    const relation = wrapped(each.relation, 20, 2);
    return {
      id: each.id,
      selects: { id: each.id },
      source: nodeId(each.subject_entity),
      target: nodeId(each.object_entity),
      label: states.length ? `${relation}\n(${states.join(", ")})` : relation,
      org: each.org_name,
      colour: this.#diagram.colour(each.org_name),
      marked: states.length > 0,
      disputed: states.includes("disputed"),
    };
  }

  /** The selected element's id and the content of the panel. */
  async #selected(links, params) {
    const { id, end } = this.#diagram.selection ?? {};
    const chosen = links.find((each) => each.id === id);
    if (!chosen) {
      return { panel: empty("Select a link to see who signed it, or an entity to explore.") };
    }
    if (!end) return { selectedId: id, panel: await details(this.#page, chosen) };
    const entity = nameAt(chosen, end);
    const panel = [
      el("h2", { dir: "auto" }, entity),
      el("p", link("Explore from here", "graph", around(chosen, end, params))),
      isId(entity) && el("p", link("Text and lineage", "lineage", { id: entity })),
    ];
    return { selectedId: nodeId(entity), panel };
  }
}

/** An entity is selected as one end of a link, because its name is stored text. */
function node(each, end, highlighted) {
  const name = nameAt(each, end);
  const label = isId(name) ? `memory ${name.slice(0, 8)}` : wrapped(name, 20, 3, { keepsEnd: true });
  return {
    id: nodeId(name),
    selects: { id: each.id, end },
    label: [label, highlighted.get(name)].filter(Boolean).join("\n"),
    memory: isId(name),
    focus: highlighted.has(name),
  };
}

/** Whether a label under the node would cover an arrowhead. */
function hasArrowFromBelow(node) {
  const { x, y } = node.position();
  const sources = node.incomers("node").map((each) => each.position());
  return sources.some((source) => source.y - y > 0.7 * Math.abs(source.x - x));
}

function styles() {
  const size = (node) => Math.min(36, 12 + 3 * (node.degree() ?? 0)); // a removed node has none
  return {
    "*": {
      "text-background-color": theme("card"),
      "text-background-opacity": 0.9,
      "text-background-padding": 2,
    },
    node: {
      width: size,
      height: size,
      "background-color": theme("muted"),
      "font-weight": 600,
      "text-valign": (node) => (hasArrowFromBelow(node) ? "top" : "bottom"),
      "text-margin-y": (node) => (hasArrowFromBelow(node) ? -4 : 4),
    },
    "node[?memory]": { shape: "round-rectangle" },
    "node[?focus]": { "background-color": theme("accent") },
    edge: {
      color: theme("muted"),
      "font-size": 12,
      "line-color": "data(colour)",
      "target-arrow-color": "data(colour)",
      "text-rotation": "autorotate",
      "text-events": "yes",
    },
    "edge[?marked]": { "line-style": "dashed" },
    "edge[?disputed]": { color: theme("bad") },
  };
}
