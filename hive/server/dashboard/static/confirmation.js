// Keeps a view's content out of the document while the node has not confirmed it lately.
// The content keeps its state meanwhile, so a slow node need not answer the whole view again.

import { el, empty } from "./dom.js";

const UNCONFIRMED_MS = 9000;
const WAITING =
  "Waiting for the node to confirm that this view is current. " +
  `It must answer within ${UNCONFIRMED_MS / 1000} s.`;

export class Confirmation {
  /** Has the content, or a message in its place. */
  frame = el("div.stack");
  #content;
  #place;
  #confirmedAtMs = -Infinity;
  #timer;

  constructor(content, place, signal) {
    this.#content = content;
    this.#place = place;
    signal.addEventListener("abort", () => clearTimeout(this.#timer));
  }

  get ageMs() {
    return performance.now() - this.#confirmedAtMs;
  }

  /** Shows new content, which was valid at `atMs`. `draw` needs it in the document. */
  replace(atMs, draw) {
    const wasHidden = !this.#content.isConnected;
    if (wasHidden) this.frame.replaceChildren(this.#content);
    draw();
    if (wasHidden) this.#place.restore();
    this.#confirmedAtMs = atMs;
    this.#hideWhenDue();
  }

  /** Notes that the content was still valid at `atMs`. */
  extend(atMs) {
    const hasContent = this.#confirmedAtMs > -Infinity;
    if (!hasContent || atMs < this.#confirmedAtMs) return;
    if (performance.now() - atMs < UNCONFIRMED_MS) this.replace(atMs, () => {});
  }

  /** Hides the content until it is replaced. */
  withdraw() {
    this.#confirmedAtMs = -Infinity;
    this.#hide();
  }

  /** Saves the user's place. Hidden content has the place at which it was hidden. */
  savePlace() {
    if (this.#content.isConnected) this.#place.measure();
    this.#place.save();
  }

  #hideWhenDue() {
    clearTimeout(this.#timer);
    const hide = () => this.#hide(empty(WAITING));
    const leftMs = UNCONFIRMED_MS - this.ageMs;
    if (leftMs > 0) this.#timer = setTimeout(hide, leftMs);
    else hide();
  }

  #hide(...message) {
    clearTimeout(this.#timer);
    this.savePlace();
    this.frame.replaceChildren(...message);
  }
}
