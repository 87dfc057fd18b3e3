// The knowledge graph. Each slider position is an as-of query that the node answers.
// The layout is computed once, over the links of all times, so entities stay in place.

import { Diagram, details, theme, wrapped } from "./diagram.js";
import {
  badge, card, code, el, empty, fill, filters, isolated, link, muted, plural, quoted, shortId, time,
} from "./dom.js";
import { around, entityButton, nameAt, readCentre } from "./entities.js";
import { linkTable, readEntries } from "./entry.js";
import { isId, statesOf } from "./evidence.js";
import { forceLayout } from "./layout.js";
import { cutNotice } from "./notices.js";

const LINK_COUNT_MAX = 200;
const ENDS = ["subject", "object"];

const nodeId = (name) => `entity:${name}`;

export function graph(page) {
  // A name that the user has typed replaces the entity that they had followed.
  const { entity, follow } = page.params;
  const kept = entity ? { follow } : page.params;
  const fields = [
    ["entity", "Entity", { placeholder: kept.link ? "another entity" : "the whole graph" }],
    ["depth", "Depth", { type: "number", min: 1, max: 10, placeholder: "2" }],
    ["relation", "Relation", { placeholder: "all" }],
    ["prefix", "Namespace", { placeholder: "all" }],
    ["valid_at", "True at", { placeholder: "any time (ISO 8601)" }],
    ["as_of", "Known as of", { placeholder: "now (ISO 8601)" }],
  ];
  const form = filters(page, "Show", fields, kept);
  page.add(form);
  const view = new GraphView(page, form);
  return page.liveStored(() => view.render());
}

/** Names an entity that the user has followed. The form cannot, because it is never refreshed. */
function heading({ params }, { entity, relation }) {
  if (params.entity || !entity) return null;
  const whole = link("The whole graph", "graph", { prefix: params.prefix });
  const title = el("strong", relation ? [quoted(relation), " links"] : "Links", " around ", quoted(entity));
  return el("div.row.centre", title, el("span.spacer"), whole);
}

function suggestions(page, { suggestions: similar = [] }) {
  if (!similar.length) return null;
  const { params } = page;
  const name = (each) => entityButton(page, isolated(each.name), { entity: each.name }, params);
  const [action, follow] = params.follow ? ["Leave them out", ""] : ["Include them", "1"];
  const canFollow = similar.some((each) => each.via !== "similar");
  const toggle = canFollow && link(action, "graph", { ...params, follow });
  return el("div.row", muted("Similar names:"), similar.map(name), el("span.spacer"), toggle);
}

/** Reads the page's own format too. It drops milliseconds, so it means the end of its second. */
const isoTime = (text) => text?.replace(/(:\d\d:\d\d) *UTC$/i, "$1.999").replace(/ *UTC$/i, "");

function query(page, { entity, relation }, more) {
  const { depth, prefix, valid_at, follow } = page.params;
  const args = { relation, prefix, valid_at: isoTime(valid_at), count: LINK_COUNT_MAX, ...more };
  if (!entity) return page.call("kg_links", args);
  const walk = { entity, depth: Number(depth ?? 2), direction: "both", follow: Boolean(follow) };
  return page.call("kg_query", { ...walk, ...args });
}

class GraphView {
  status = el("output.row");
  stops = [];
  /** The time of each invalidation, by id. */
  invalidatedAtMs = new Map();

  constructor(page, form) {
    Object.assign(this, { page, form });
    const oninput = () => this.followSlider();
    this.slider = el("input", { type: "range", ariaLabel: "As of", oninput });
    this.diagram = new Diagram(page, styles, el("div.timeline", this.slider, this.status));
  }

  async render() {
    const { page, diagram } = this;
    const asOf = page.params.as_of;
    const centre = await readCentre(page);
    if (!centre) {
      const whole = link("the whole graph", "graph");
      return empty("The link that led here was erased. Enter an entity, or see ", whole, ".");
    }
    const [ever, answer] = await Promise.all([
      query(page, centre, { include_invalidated: true }),
      query(page, centre, { as_of: isoTime(asOf) || undefined }),
    ]);
    const { links, crowded_out: others = [] } = answer;
    if (!ever.links.length && !links.length) {
      const command = code("hive kg link SUBJECT RELATION OBJECT");
      const advice = empty("No links match. Names are case-sensitive. Add a link with ", command);
      return [heading(page, centre), suggestions(page, answer), advice];
    }
    const stops = await this.changeTimes(ever.links);
    const drawing = {
      elements: this.elements(links, centre),
      everElements: this.elements([...ever.links, ...links], centre),
      layout: forceLayout,
      ...(await this.selected(links)),
    };
    if (asOf === page.params.as_of) this.showTime(stops, answer); // unless the slider has moved on
    const shown = `${centre.entity ? "nearest" : "oldest"} ${links.length} links`;
    const onSelect = ({ id }) => diagram.select({ id });
    return [
      heading(page, centre),
      suggestions(page, answer),
      answer.truncated && cutNotice(shown, "Narrow the query for others."),
      await diagram.showing(drawing),
      el("section.card", linkTable(links, { params: page.params, onSelect })),
      others.length > 0 &&
        card("Also from other organisations", linkTable(others, { params: page.params })),
    ];
  }

  /** The slider's stops: just before the first link, then each write or invalidation. */
  async changeTimes(links) {
    const ids = links.map((each) => each.invalidated_by).filter(Boolean);
    const unknown = ids.filter((id) => !this.invalidatedAtMs.has(id));
    for (const [id, each] of await readEntries(this.page, unknown)) {
      this.invalidatedAtMs.set(id, each.hlc_ms);
    }
    const all = [...links.map((each) => each.hlc_ms), ...ids.map((id) => this.invalidatedAtMs.get(id))];
    const times = [...new Set(all)].filter(Boolean).sort((a, b) => a - b);
    return times.length ? [times[0] - 1, ...times] : [];
  }

  followSlider() {
    const stop = this.stops[this.slider.value];
    this.form.elements.as_of.value = stop ? new Date(stop).toISOString() : "";
    this.page.amend({ as_of: this.form.elements.as_of.value });
  }

  showTime(stops, { links, as_of: asOf, final, digest }) {
    this.stops = stops;
    this.slider.max = stops.length;
    this.slider.value = asOf ? stops.findLastIndex((ms) => ms <= Date.parse(asOf)) : stops.length;
    this.slider.ariaValueText = asOf ? time(asOf) : "now";
    fill(
      this.status,
      el("strong", `As of ${this.slider.ariaValueText}`),
      asOf && (final ? badge("final", "good") : badge("not final")),
      el("span.spacer"),
      muted(`${plural(links.length, "link")} · digest `, code(shortId(digest))),
    );
  }

  elements(links, centre) {
    const nodes = new Map();
    const edges = new Map();
    for (const each of links) {
      for (const end of ENDS) nodes.set(nameAt(each, end), this.node(each, end, centre));
      edges.set(each.id, this.edge(each));
    }
    return [...nodes.values(), ...edges.values()].map((data) => ({ data }));
  }

  /** An entity is selected as one end of a link, because its name is stored text. */
  node(each, end, centre) {
    const name = nameAt(each, end);
    return {
      id: nodeId(name),
      selects: { id: each.id, end },
      label: isId(name) ? `memory ${name.slice(0, 8)}` : wrapped(name, 20, 3, { keepsEnd: true }),
      memory: isId(name),
      focus: name === centre.entity,
    };
  }

  edge(each) {
    const states = statesOf(each);
    const relation = wrapped(each.relation, 20, 2);
    return {
      id: each.id,
      selects: { id: each.id },
      source: nodeId(each.subject_entity),
      target: nodeId(each.object_entity),
      label: states.length ? `${relation}\n(${states.join(", ")})` : relation,
      org: each.org_name,
      colour: this.diagram.colour(each.org_name),
      marked: states.length > 0,
      disputed: states.includes("disputed"),
    };
  }

  /** The selected element's id and the content of the panel. */
  async selected(links) {
    const { id, end } = this.diagram.selection ?? {};
    const chosen = links.find((each) => each.id === id);
    if (!chosen) {
      return { panel: empty("Select a link to see who signed it, or an entity to explore.") };
    }
    if (!end) return { selectedId: id, panel: await details(this.page, chosen) };
    const entity = nameAt(chosen, end);
    const panel = [
      el("h2", { dir: "auto" }, entity),
      el("p", link("Explore from here", "graph", around(chosen, end, this.page.params))),
      isId(entity) && el("p", link("Text and lineage", "lineage", { id: entity })),
    ];
    return { selectedId: nodeId(entity), panel };
  }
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
