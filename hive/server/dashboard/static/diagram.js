// What the graph and lineage views share: a Cytoscape canvas, a legend and a side panel.

import { el, fill } from "./dom.js";
import { deltaDetails } from "./provenance.js";

const PALETTE = ["#d98a00", "#3b82d6", "#169c78", "#c65a9c", "#8468d9", "#d6593b", "#74902b"];
const FIT_ZOOM_MAX = 1.2;

// Shared, so that an organisation keeps its colour from one view to the next.
const colours = new Map();

export const theme = (name) => getComputedStyle(document.body).getPropertyValue(`--${name}`);

export class Diagram {
  canvas = el("div.canvas", { role: "img", ariaLabel: "Diagram of the table below" });
  legend = el("div.row.legend");
  panel = el("aside.card");
  #inLegend = new Set();
  #selection = 0;

  constructor(page, footer) {
    this.page = page;
    const fit = el("button.fit", { onclick: () => this.fit() }, "Fit");
    const drawing = el("div.card.drawing", this.canvas, this.legend, fit, footer);
    page.add(el("div.split", drawing, this.panel));
  }

  /** `styles` maps Cytoscape selectors to styles; `layout(cy)` positions the nodes. */
  async draw(elements, styles, layout) {
    const { default: cytoscape } = await import("./vendor/cytoscape.js");
    this.page.signal.throwIfAborted();
    const base = {
      "*": { color: theme("text"), "font-family": theme("font"), "font-size": 13 },
      "[label]": { label: "data(label)", "min-zoomed-font-size": 6 },
      edge: { width: 1.6, "curve-style": "bezier", "target-arrow-shape": "triangle" },
      ":selected": { "underlay-color": PALETTE[0], "underlay-opacity": 0.25, "underlay-padding": 6 },
    };
    const rules = [base, styles].flatMap(Object.entries);
    const style = rules.map(([selector, style]) => ({ selector, style }));
    this.cy = cytoscape({ container: this.canvas, elements, style, minZoom: 0.05, maxZoom: 4 });
    this.page.signal.addEventListener("abort", () => this.cy.destroy());
    layout(this.cy);
    this.fit();
    return this.cy;
  }

  fit() {
    this.cy.fit(44);
    this.cy.zoom(Math.min(this.cy.zoom(), FIT_ZOOM_MAX)).center();
  }

  /** An organisation's colour. Its first use adds it to the legend. */
  colour(org) {
    if (!colours.has(org)) colours.set(org, PALETTE[colours.size % PALETTE.length]);
    if (!this.#inLegend.has(org)) {
      this.#inLegend.add(org);
      const swatch = el("span.swatch");
      swatch.style.background = colours.get(org);
      this.legend.append(el("span", swatch, org));
    }
    return colours.get(org);
  }

  /** Highlights an element and fills the panel. */
  select(id, ...details) {
    this.cy.elements().unselect().getElementById(id).select();
    fill(this.panel, details);
    return ++this.#selection;
  }

  async selectDelta(id, more) {
    const selection = this.select(id);
    const delta = await this.page.call("show", { id });
    if (selection !== this.#selection) return;
    fill(this.panel, deltaDetails(delta, more)).scrollIntoView({ block: "nearest" });
  }
}
