// What the graph and lineage views share: a Cytoscape canvas, a legend and a side panel.

import { el, isRightToLeft, muted, present } from "./dom.js";
import { entry } from "./entry.js";
import { patch } from "./patch.js";
import { provenance } from "./provenance.js";

const PALETTE = ["#d98a00", "#3b82d6", "#169c78", "#c65a9c", "#8468d9", "#d6593b", "#74902b"];
const UNKNOWN_COLOUR = "#868e99";
const FIT_ZOOM_MAX = 1.2;
/** Labels are hard to read below this zoom, so a larger diagram opens on a part of itself. */
const READABLE_ZOOM = 0.8;
/** Up to this many nodes are put at the rim. More get a new layout, which moves all nodes. */
const UNPLACED_COUNT_MAX = 4;
const FONT_SIZE_PX = 13;
const LINE_LENGTH_MAX = 25;

const ruler = document.createElement("canvas").getContext("2d");

export const theme = (name) => getComputedStyle(document.body).getPropertyValue(`--${name}`);

/** A label in lines of up to `width` characters. `keepsEnd` cuts a longer one in its middle. */
export function wrapped(text, width, lineCount, { keepsEnd = false } = {}) {
  const line = new RegExp(`\\S.{0,${width - 1}}(?= |$)|\\S{${width}}`, "gu");
  const flat = text.replace(/\s+/g, " ").trim();
  let lines = flat.match(line) ?? [];
  if (lines.length > lineCount) {
    const last = keepsEnd ? `…${[...flat].slice(1 - width).join("")}` : `${lines[lineCount - 1]}…`;
    lines = [...lines.slice(0, lineCount - 1), last];
  }
  // A canvas draws each line from left to right, unless the line says otherwise.
  return (isRightToLeft(flat) ? lines.map((each) => `\u2067${each}\u2069`) : lines).join("\n");
}

/** `wrapped`, with as many characters in a line as fit a box. Chinese ones are twice as wide. */
export function fitted(text, boxWidthPx, lineCount) {
  ruler.font = `${FONT_SIZE_PX}px ${theme("font")}`;
  const fits = (line) => ruler.measureText(line).width <= boxWidthPx;
  for (let width = LINE_LENGTH_MAX; width > 1; width--) {
    const label = wrapped(text, width, lineCount);
    if (label.split("\n").every(fits)) return label;
  }
  return "…";
}

/** An item for the side panel, with its whole text and its provenance. */
export async function details(page, item) {
  const delta = await page.call("show", { id: item.id });
  const { title, text = item.text, name } = delta.body;
  const whole = delta.state === "live" ? { ...item, title, text: text || name, is_cut: false } : item;
  return [el("h2.kind", delta.kind), entry(whole), provenance({ ...delta, observed_by: item.observed_by })];
}

export class Diagram {
  #canvas = el("div.canvas", { role: "img", ariaLabel: "Diagram of the table below" });
  #legend = el("div.row.legend");
  #hint = el("span.hint", { hidden: true }, muted("Drag to see more"));
  #panel = el("aside.card");
  #positions = new Map();
  /** The `scene` and the ids of the nodes that the last layout has seen. */
  #laidOut;
  /** What is on the canvas, as JSON. */
  #painted;
  #shouldReveal = false;
  #page;
  #styles;
  #root;
  #cytoscape;
  #drawing;
  #cy;

  /** `styles()` maps Cytoscape selectors to styles. */
  constructor(page, styles, footer) {
    this.#page = page;
    this.#styles = styles;
    const fit = el("button", { onclick: () => this.#fit() }, "Fit");
    const tools = el("div.row.tools", this.#legend, el("span.spacer"), this.#hint, fit);
    this.#root = el("div.split", el("div.card.drawing", tools, this.#canvas, footer), this.#panel);
    page.onDrawn(() => (this.#root.isConnected ? this.#paint() : this.#clear()));
    page.signal.addEventListener("abort", () => this.#clear());
    const restyle = () => this.#cy?.style(this.#stylesheet());
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    scheme.addEventListener("change", restyle, { signal: page.signal });
  }

  /**
   * The element that the view must return. It is painted once it is on the page.
   *
   * Nodes without a position get one from `layout(cy)`, which runs over `everElements`. It runs again
   * for another `scene`, or once several nodes are new. A tap on an element selects its `selects`.
   */
  async showing({ elements, everElements = elements, layout, scene, selectedId, panel }) {
    this.#cytoscape ??= (await import("./vendor/cytoscape.js")).default;
    this.#drawing = { elements, everElements, layout, scene, selectedId, panel };
    return this.#root;
  }

  /** What the user has selected. It is part of the user's place, so it must not have stored text. */
  get selection() {
    return this.#page.place.state.selection;
  }

  select(selection) {
    this.#page.place.state.selection = selection;
    this.#shouldReveal = true;
    this.#page.refresh();
  }

  /** An organisation's colour depends only on the federation's members. */
  colour(org) {
    const rank = this.#page.summary.orgs.indexOf(org);
    if (rank < 0) return UNKNOWN_COLOUR;
    return PALETTE[rank] ?? `hsl(${(137 * rank) % 360}, 55%, 50%)`;
  }

  #stylesheet() {
    const base = {
      "*": { color: theme("text"), "font-family": theme("font"), "font-size": FONT_SIZE_PX },
      "[label]": { label: "data(label)", "min-zoomed-font-size": 6, "text-wrap": "wrap" },
      edge: { width: 1.6, "curve-style": "bezier", "target-arrow-shape": "triangle" },
      ":selected": { "underlay-color": PALETTE[0], "underlay-opacity": 0.25, "underlay-padding": 6 },
    };
    const rules = [base, this.#styles()].flatMap(Object.entries);
    return rules.map(([selector, style]) => ({ selector, style }));
  }

  #paint() {
    const { elements, everElements, selectedId, panel } = this.#drawing;
    if (this.#cy && this.#needsLayout()) {
      this.#destroy();
      this.#page.place.state.viewport = undefined;
    }
    if (!this.#cy) this.#create();
    this.#replace(elements, everElements);
    this.#cy.elements().unselect().getElementById(selectedId ?? "").select();
    const orgs = new Set(everElements.map(({ data }) => data.org).filter(Boolean));
    this.#legend.replaceChildren(...[...orgs].sort().map((org) => this.#swatch(org)));
    patch(this.#panel, present([panel]));
    if (this.#shouldReveal) this.#panel.scrollIntoView({ block: "nearest" });
    this.#shouldReveal = false;
  }

  #needsLayout() {
    const { everElements, layout, scene } = this.#drawing;
    const unplaced = everElements.filter(({ data }) => !data.source && !this.#laidOut.ids.has(data.id));
    return layout && (scene !== this.#laidOut.scene || unplaced.length > UNPLACED_COUNT_MAX);
  }

  #create() {
    const { everElements, layout, scene } = this.#drawing;
    const { state } = this.#page.place;
    const cy = (this.#cy = this.#cytoscape({
      container: this.#canvas,
      elements: structuredClone(everElements),
      style: this.#stylesheet(),
      layout: { name: "preset" },
      minZoom: 0.05,
      maxZoom: 4,
    }));
    layout?.(cy);
    this.#laidOut = { scene, ids: new Set(cy.nodes().map((node) => node.id())) };
    this.#replace(everElements, everElements); // styles can depend on the positions
    if (state.viewport) cy.viewport(state.viewport);
    else this.#open();
    cy.on("viewport", () => (state.viewport = { zoom: cy.zoom(), pan: { ...cy.pan() } }));
    cy.on("tap", "[selects]", ({ target }) => this.select(target.data("selects")));
  }

  /** Shows `elements`. A node that returns is where it was, as long as it is in `everElements`. */
  #replace(elements, everElements) {
    const cy = this.#cy;
    for (const node of cy.nodes()) this.#positions.set(node.id(), { ...node.position() });
    const known = new Set(everElements.map(({ data }) => data.id));
    for (const id of this.#positions.keys()) if (!known.has(id)) this.#positions.delete(id);
    for (const id of this.#laidOut.ids) if (!known.has(id)) this.#laidOut.ids.delete(id);
    const json = JSON.stringify(elements);
    if (json === this.#painted) return;
    this.#painted = json;
    const placed = ({ data, position }) =>
      data.source ? { data } : { data, position: position ?? this.#position(data.id) };
    cy.batch(() => {
      cy.elements().remove();
      cy.add(elements.map(placed));
    });
  }

  /** A node that the layout has not seen goes at the rim. */
  #position(id) {
    if (!this.#positions.has(id)) {
      const { x1, y1, w, h } = this.#cy.extent();
      const angle = 2.4 * this.#positions.size;
      const [x, y] = [Math.cos(angle), Math.sin(angle)].map((part) => 0.5 + 0.4 * part);
      this.#positions.set(id, { x: x1 + w * x, y: y1 + h * y });
    }
    return { ...this.#positions.get(id) };
  }

  #clear() {
    this.#destroy();
    this.#drawing = undefined;
    this.#panel.replaceChildren();
  }

  #destroy() {
    this.#cy?.destroy();
    this.#cy = this.#laidOut = this.#painted = undefined;
    this.#positions.clear();
  }

  #open() {
    const cy = this.#cy;
    this.#fit();
    if (cy.zoom() >= READABLE_ZOOM) return;
    const focus = cy.nodes("[?focus]");
    cy.zoom(READABLE_ZOOM).center(focus.length ? focus : cy.nodes().max((node) => node.degree()).ele);
    // A diagram that is only too wide is shown in its whole height.
    const { y1, h } = cy.elements().renderedBoundingBox();
    if (h <= cy.height()) cy.panBy({ x: 0, y: (cy.height() - h) / 2 - y1 });
    this.#hint.hidden = false;
  }

  #fit() {
    this.#cy.fit(16);
    this.#cy.zoom(Math.min(this.#cy.zoom(), FIT_ZOOM_MAX)).center();
    this.#hint.hidden = true;
  }

  #swatch(org) {
    const swatch = el("span.swatch");
    swatch.style.background = this.colour(org);
    return el("span", swatch, org);
  }
}
