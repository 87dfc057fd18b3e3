// The user's place in one entry of the browser's history, for Back and reload.
// It is kept in sessionStorage, so it may have ids, cursors and numbers, but no stored text.

const KEY = "hive-dashboard-places";
const PLACE_COUNT_MAX = 50;

history.scrollRestoration = "manual";

const savedPlaces = () => JSON.parse(sessionStorage.getItem(KEY) ?? "[]");

/** A `details` element is known by its keyed ancestor and its class. */
const foldKey = (details) => `${details.closest("[data-key]")?.dataset.key} ${details.className}`;

export class Place {
  #content;

  /** `state` is for the view: how many pages it has loaded, what is selected, and so on. */
  constructor(content) {
    this.#content = content;
    const entry = history.state?.entry ?? crypto.getRandomValues(new Uint32Array(2)).join("-");
    history.replaceState({ entry }, "");
    const saved = savedPlaces().find((place) => place.entry === entry);
    Object.assign(this, { entry, state: {}, scrollY: 0, unfolded: [] }, saved);
  }

  /** Notes the first item on the screen, because new items above it would shift a bare offset. */
  measure() {
    const first = this.#items().find((item) => item.getBoundingClientRect().top >= 0);
    this.scrollY = scrollY;
    this.anchor = scrollY > 0 ? first?.dataset.key : undefined;
    this.anchorTop = first?.getBoundingClientRect().top;
    this.unfolded = [...this.#content.querySelectorAll("details[open]")].map(foldKey);
  }

  restore() {
    for (const details of this.#content.querySelectorAll("details")) {
      details.open = this.unfolded.includes(foldKey(details));
    }
    const anchor = this.#items().find((item) => item.dataset.key === this.anchor);
    if (anchor) scrollBy(0, anchor.getBoundingClientRect().top - this.anchorTop);
    else scrollTo(0, this.scrollY);
  }

  save() {
    const others = savedPlaces().filter((place) => place.entry !== this.entry);
    sessionStorage.setItem(KEY, JSON.stringify([...others, this].slice(-PLACE_COUNT_MAX)));
  }

  #items() {
    return [...this.#content.querySelectorAll("[data-key]")];
  }
}
