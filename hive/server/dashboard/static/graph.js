// The knowledge graph. Each slider position is an as-of query that the node answers.
// The layout covers the links of all times, so entities stay in place.

import {
  badge, card, code, el, empty, fill, filters, isolated, link, muted, plural, quoted, shortId, time,
} from "./dom.js";
import { entityButton, readCentre } from "./entities.js";
import { linkTable, stanceTable } from "./entry.js";
import { SCOPE_FIELDS, modeSwitch, scopeOf } from "./graph_form.js";
import { LinkDiagram } from "./link_diagram.js";
import { cutNotice } from "./notices.js";
import { pattern } from "./pattern.js";

export function graph(page) {
  page.add(modeSwitch(page));
  return page.params.mode === "pattern" ? pattern(page) : explore(page);
}

function explore(page) {
  // A name that the user has typed replaces the entity that they had followed.
  const { entity, follow } = page.params;
  const kept = entity ? { follow } : page.params;
  const fields = [
    ["entity", "Entity", { placeholder: kept.link ? "another entity" : "the whole graph" }],
    ["depth", "Depth", { type: "number", min: 1, max: 10, placeholder: "2" }],
    ["relation", "Relation", { placeholder: "all" }],
    ...SCOPE_FIELDS,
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

/** A dispute or confirmation is a mark on its target, and no edge. */
const isFact = (link) => !link.stance;

class GraphView {
  status = el("output.row");
  stops = [];

  constructor(page, form) {
    Object.assign(this, { page, form });
    const oninput = () => this.followSlider();
    this.slider = el("input", { type: "range", ariaLabel: "As of", oninput });
    this.diagram = new LinkDiagram(page, el("div.timeline", this.slider, this.status));
  }

  async render() {
    const { page, diagram } = this;
    const params = { ...page.params };
    const centre = await readCentre(page);
    if (!centre) {
      const whole = link("the whole graph", "graph");
      return empty("The link that led here was erased. Enter an entity, or see ", whole, ".");
    }
    const answer = await page.call("dashboard_graph", {
      entity: centre.entity || undefined,
      relation: centre.relation || undefined,
      depth: Number(params.depth ?? 2),
      follow: Boolean(params.follow),
      ...scopeOf(params),
    });
    const { links, ever, crowded_out: others } = answer;
    if (!ever.length && !links.length) {
      const command = code("hive kg link SUBJECT RELATION OBJECT");
      const advice = empty("No links match. Names are case-sensitive. Add a link with ", command);
      return [heading(page, centre), suggestions(page, answer), advice];
    }
    const facts = links.filter(isFact);
    const stances = [...links, ...others].filter((each) => each.stance);
    const highlighted = new Map([[centre.entity, ""]]);
    const drawing = await diagram.showing({ links: facts, ever: ever.filter(isFact), highlighted, params });
    if (params.as_of === page.params.as_of) this.showTime(answer); // unless the slider has moved on
    const shown = `${centre.entity ? "nearest" : "oldest"} ${links.length} links`;
    const onSelect = (link) => diagram.select(link);
    return [
      heading(page, centre),
      suggestions(page, answer),
      answer.truncated && cutNotice(shown, "Narrow the query for others."),
      drawing,
      el("section.card.links", linkTable(facts, { params, onSelect })),
      others.some(isFact) && card("Also from other organisations", linkTable(others.filter(isFact), { params })),
      stances.length > 0 && card("Disputes and confirmations", stanceTable(stances)),
    ];
  }

  followSlider() {
    const stop = this.stops[this.slider.value];
    this.form.elements.as_of.value = stop ? new Date(stop).toISOString() : "";
    this.page.amend({ as_of: this.form.elements.as_of.value });
  }

  /** The slider stops just before the first link, and then at each change. */
  showTime({ links, change_times_ms: times, as_of: asOf, final, digest }) {
    const stops = (this.stops = [times[0] - 1, ...times]);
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
}
