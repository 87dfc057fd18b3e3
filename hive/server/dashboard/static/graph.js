// The knowledge graph. Each slider position is an as-of query that the node answers.
// The layout is computed once, over the links of all times, so entities stay in place.

import { Diagram, theme } from "./diagram.js";
import {
  badge, clip, code, el, empty, facts, fill, filters, href, link, muted, notice, plural, shortId,
  table, time,
} from "./dom.js";
import { marks } from "./evidence.js";
import { forceLayout } from "./layout.js";
import { author } from "./provenance.js";

const LINK_COUNT_MAX = 200;

const isMemory = (name) => /^[0-9a-f]{64}$/.test(name);
const label = (name) => (isMemory(name) ? `memory ${name.slice(0, 8)}` : clip(name, 32));
const nodeId = (name) => `entity:${name}`;
const date = (value) => time(value).replace(" 00:00:00 UTC", "");

function interval({ valid_from: from, valid_until: until }) {
  const bounds = [from && `from ${date(from)}`, until && `until ${date(until)}`];
  return bounds.filter(Boolean).join(" ") || "always";
}

export async function graph(page) {
  const form = filters(page, "Show", [
    ["entity", "Entity", { placeholder: "the whole graph" }],
    ["depth", "Depth", { type: "number", min: 1, max: 10, placeholder: "2" }],
    ["relation", "Relation", { placeholder: "all" }],
    ["prefix", "Namespace", { placeholder: "all" }],
    ["valid_at", "True at", { placeholder: "any time (ISO 8601)" }],
    ["as_of", "Known as of", { placeholder: "now (ISO 8601)" }],
  ]);
  page.add(form);
  const [ever, answer] = await Promise.all([
    query(page, { include_invalidated: true }),
    query(page, { as_of: page.params.as_of }),
  ]);
  page.add(suggestions(page, answer));
  const links = [...ever.links, ...answer.links];
  if (!links.length) {
    const command = code("hive kg link SUBJECT RELATION OBJECT");
    return page.add(empty("No links match. Names are case-sensitive. Add a link with ", command));
  }
  await new GraphView(page, form, await changeTimes(page, ever.links)).start(links, answer);
}

function suggestions({ params }, { suggestions: similar = [] }) {
  if (!similar.length) return null;
  const name = (each) => el("span", link(each.name, "graph", { ...params, entity: each.name }));
  const [action, follow] = params.follow ? ["Leave them out", ""] : ["Include them", "1"];
  const canFollow = similar.some((each) => each.via !== "similar");
  const toggle = canFollow && link(action, "graph", { ...params, follow });
  return el("div.row", muted("Similar names:"), similar.map(name), el("span.spacer"), toggle);
}

function query(page, more) {
  const { entity, depth = 2, relation, prefix, valid_at, follow } = page.params;
  const args = { relation, prefix, valid_at, count: LINK_COUNT_MAX, ...more };
  if (!entity) return page.call("kg_links", args);
  const around = { entity, depth: Number(depth), direction: "both", follow: Boolean(follow) };
  return page.call("kg_query", { ...around, ...args });
}

/** The slider's stops: just before the first link, then each write or invalidation. */
async function changeTimes(page, links) {
  const ids = links.map((each) => each.invalidated_by).filter(Boolean);
  const invalidations = await Promise.all(ids.map((id) => page.call("show", { id })));
  const times = [...new Set([...links, ...invalidations].map((each) => each.hlc_ms))];
  times.sort((a, b) => a - b);
  return times.length ? [times[0] - 1, ...times] : [];
}

class GraphView {
  status = el("output.row");
  warning = el("div");
  list = el("section.card");
  positions = new Map();
  isLoading = false;

  constructor(page, form, stops) {
    Object.assign(this, { page, form, stops });
    const oninput = () => this.isLoading || page.attempt(() => this.followSlider());
    this.slider = el("input", { type: "range", max: stops.length, ariaLabel: "As of", oninput });
    page.add(this.warning);
    this.diagram = new Diagram(page, el("div.timeline", this.slider, this.status));
    page.add(this.list);
  }

  async start(links, answer) {
    const stop = this.stops.findLastIndex((ms) => ms <= Date.parse(answer.as_of));
    this.slider.value = answer.as_of ? stop : this.stops.length;
    const cy = await this.diagram.draw(this.elements(links), styles(), forceLayout);
    cy.on("tap", "edge", ({ target }) => this.selectLink(target.data("link")));
    cy.on("tap", "node", ({ target }) => this.selectEntity(target.data("name")));
    this.show(answer);
  }

  /** Keeps one request in flight, and ends at the slider's last position. */
  async followSlider() {
    this.isLoading = true;
    try {
      let position;
      while (position !== this.slider.value) {
        position = this.slider.value;
        const answer = await query(this.page, { as_of: this.stops[position] });
        this.page.params.as_of = this.form.elements.as_of.value = answer.as_of ?? "";
        this.show(answer);
      }
      history.replaceState(null, "", href("graph", this.page.params));
    } finally {
      this.isLoading = false;
    }
  }

  elements(links) {
    const nodes = new Map();
    const edges = new Map();
    for (const each of links) {
      const ends = [each.subject_entity, each.object_entity];
      for (const name of ends) {
        const data = { id: nodeId(name), name, label: label(name) };
        const classes = { memory: isMemory(name), focus: name === this.page.params.entity };
        nodes.set(name, { data: { ...data, ...classes }, position: this.position(name) });
      }
      const [source, target] = ends.map(nodeId);
      const look = { label: clip(each.relation, 24), colour: this.diagram.colour(each.org_name) };
      edges.set(each.id, { data: { id: each.id, source, target, link: each, ...look } });
    }
    return [...nodes.values(), ...edges.values()];
  }

  /** A name that the layout has not seen, such as one that was later merged, goes at the rim. */
  position(name) {
    if (!this.positions.has(name)) {
      const { x1, y1, w, h } = this.diagram.cy?.extent() ?? { x1: 0, y1: 0, w: 0, h: 0 };
      const angle = 2.4 * this.positions.size;
      const [x, y] = [Math.cos(angle), Math.sin(angle)].map((part) => 0.5 + 0.4 * part);
      this.positions.set(name, { x: x1 + w * x, y: y1 + h * y });
    }
    return { ...this.positions.get(name) };
  }

  show({ links, as_of, final, digest, truncated }) {
    const { cy } = this.diagram;
    for (const node of cy.nodes()) this.positions.set(node.data("name"), { ...node.position() });
    cy.elements().remove();
    cy.add(this.elements(links));
    this.diagram.select("", empty("Select a link to see who signed it, or an entity to explore."));
    this.slider.ariaValueText = as_of ? time(as_of) : "now";
    fill(
      this.status,
      el("strong", `As of ${this.slider.ariaValueText}`),
      as_of && (final ? badge("final", "good") : badge("not final")),
      el("span.spacer"),
      muted(`${plural(links.length, "link")} · digest `, code(shortId(digest))),
    );
    const which = this.page.params.entity ? "nearest" : "oldest";
    const advice = `Only the ${which} ${links.length} links are shown. Narrow the query for others.`;
    fill(this.warning, truncated && notice(advice));
    const headings = ["Subject", "Relation", "Object", "True", "Author", "Known since"];
    fill(this.list, table(headings, links.map((each) => this.row(each))));
  }

  row(each) {
    return [
      this.entityLink(each.subject_entity),
      el("button.link", { onclick: () => this.selectLink(each) }, each.relation),
      this.entityLink(each.object_entity),
      interval(each),
      [author(each), " ", each.via && badge(`via ${each.via}`, "warn"), marks(each)],
      time(each.hlc_ms),
    ];
  }

  entityLink(entity, text = label(entity)) {
    return link(text, "graph", { ...this.page.params, entity });
  }

  selectLink(each) {
    const more = facts({ True: interval(each), "Observed by": each.observed_by });
    this.page.attempt(() => this.diagram.selectDelta(each.id, more));
  }

  selectEntity(name) {
    this.diagram.select(
      nodeId(name),
      el("h2", name),
      el("p", this.entityLink(name, "Explore from here")),
      isMemory(name) && el("p", link("Text and lineage", "lineage", { id: name })),
    );
  }
}

/** Whether a label under the node would cover an arrowhead. */
function hasArrowFromBelow(node) {
  const { x, y } = node.position();
  const sources = node.incomers("node").map((each) => each.position());
  return sources.some((source) => source.y - y > 0.7 * Math.abs(source.x - x));
}

function styles() {
  const size = (node) => Math.min(36, 12 + 3 * node.degree());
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
      "font-size": 11,
      "line-color": "data(colour)",
      "target-arrow-color": "data(colour)",
      "text-rotation": "autorotate",
      "text-events": "yes",
    },
  };
}
