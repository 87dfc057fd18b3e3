// One visit to a view. A view is a function from the node's answers to elements, and the page
// calls it again whenever those answers may have changed.
//
// No view may keep erased text for more than 10 s. So the page asks the node every `POLL_MS`, and
// removes its content after an error, or if the node has not confirmed it (`Confirmation`). That
// also empties a hidden tab, which asks nothing.
//
// Stored text may be erased while an answer is on its way, so its confirmation dates from the
// question. On a slow node, one update can take too long for that. The page then also asks,
// beside the update, whether anything on it was erased.

import { call } from "./api.js";
import { StoreChanges } from "./changes.js";
import { Confirmation } from "./confirmation.js";
import { badge, el, fill, href, message, present } from "./dom.js";
import { noticesOf } from "./notices.js";
import { patch } from "./patch.js";
import { Place } from "./place.js";

const POLL_MS = 3000;
/** From this age of a confirmation on, the page asks beside its updates. */
const OVERDUE_MS = 4000;
const RECONFIRM_MS = 2000;
/** A browser has only six connections to the node. */
const RECONFIRM_COUNT_MAX = 3;
/** Statuses of a request that would fail again as long as the store stays the same. */
const BAD_REQUESTS = [400, 403, 404];

const main = document.querySelector("main");
const banner = document.querySelector("#error");
const identity = document.querySelector("#node");

export function startLoading() {
  fill(banner);
  fill(main).ariaBusy = "true";
}

export function showError(error) {
  patch(banner, present([el("strong", error.message), error.hint && el("p", message(error.hint))]));
  if (error.isClosed) fill(identity, badge("closed", "bad"));
  main.ariaBusy = "false";
}

/** Leaving the view aborts its requests, timers and drawings through `signal`. */
export class Page {
  /** The node's `dashboard_summary` from the start of the visit. */
  summary;
  #content = el("div.stack");
  #answers = [];
  #changes = new StoreChanges(this);
  #listeners = [];
  #route;
  #render;
  #hasChanged;
  #confirmation;
  #hasStoredText = false;
  #reconfirmCount = 0;
  #isCurrent = false;
  #isUpdating = false;
  #isWanted = false;
  #pollTimer;
  #reconfirmTimer;

  constructor(view, params, signal, route) {
    Object.assign(this, { view, params, signal });
    this.#route = route;
    this.place = new Place(this.#content);
    this.#confirmation = new Confirmation(this.#content, this.place, signal);
    addEventListener("pagehide", () => this.#confirmation.savePlace(), { signal });
    document.addEventListener("visibilitychange", () => this.#poll(), { signal });
    signal.addEventListener("abort", () => {
      clearTimeout(this.#pollTimer);
      clearInterval(this.#reconfirmTimer);
      this.#confirmation.savePlace();
    });
  }

  /** Calls an operation for the view. The page shows the answer's notices above the content. */
  async call(name, args) {
    const answer = await this.ask(name, args);
    this.#answers.push(answer);
    return answer;
  }

  /** Calls an operation whose answer is not shown. */
  ask(name, args) {
    return call(name, args, this.signal);
  }

  /** Adds elements that never change, such as a form. They must not have stored text. */
  add(...children) {
    main.append(...present(children));
  }

  /** Runs what the user has asked for, and shows its error. */
  async act(action) {
    try {
      await action();
    } catch (error) {
      if (!this.signal.aborted) showError(error);
    }
  }

  /** Opens a view. The same address keeps its entry in the history, and so the user's place. */
  go(params, view = this.view) {
    const address = href(view, params);
    if (address !== href(this.view, this.params)) history.pushState(null, "", address);
    this.#route();
  }

  /** Makes the history's current entry lead to this visit's address and place. */
  reclaimEntry() {
    history.replaceState({ entry: this.place.entry }, "", href(this.view, this.params));
  }

  /** Changes parameters within this visit. */
  amend(params) {
    Object.assign(this.params, params);
    history.replaceState(history.state, "", href(this.view, this.params));
    this.refresh();
  }

  /** Shows what `render` returns, and calls it at each poll at which `hasChanged` is true. */
  live(render, hasChanged = () => true) {
    this.#render = render;
    this.#hasChanged = hasChanged;
    this.add(this.#confirmation.frame);
    return this.#update();
  }

  /** `live` for a view of the store, which is read again only if it may have changed. */
  liveStored(render, hasOtherChange = () => false) {
    this.#hasStoredText = true;
    this.#reconfirmTimer = setInterval(() => this.#reconfirm(), RECONFIRM_MS);
    return this.live(render, async () => {
      const found = await Promise.all([this.#changes.poll(), hasOtherChange()]);
      return found.includes(true);
    });
  }

  /** Renders the view again as soon as possible. */
  refresh() {
    this.#isWanted = true;
    this.#update();
  }

  /** Calls a function after each change of the content. */
  onDrawn(listener) {
    this.#listeners.push(listener);
  }

  #poll() {
    if (!document.hidden) this.#update();
  }

  /** Keeps one update in flight, and repeats it if `refresh` was called meanwhile. */
  async #update() {
    if (this.#isUpdating || this.signal.aborted) return;
    clearTimeout(this.#pollTimer);
    this.#isUpdating = true;
    this.#confirmation.frame.ariaBusy = "true";
    do {
      if (this.#isWanted) this.#isCurrent = false;
      this.#isWanted = false;
      await this.#read().catch((error) => this.#fail(error));
      if (this.signal.aborted) return;
    } while (this.#isWanted);
    this.#isUpdating = false;
    main.ariaBusy = this.#confirmation.frame.ariaBusy = "false";
    this.#pollTimer = setTimeout(() => this.#poll(), this.#pauseMs());
  }

  /** If only a new reading can confirm the text, the time of the last one counts as pause. */
  #pauseMs() {
    return this.#changes.isTraceable ? POLL_MS : POLL_MS - this.#confirmation.ageMs;
  }

  async #read() {
    if (!this.summary) await this.#identify();
    const polledAtMs = performance.now();
    if (!(await this.#hasChanged()) && this.#isCurrent) {
      this.#confirmation.extend(this.#confirmedAt(polledAtMs));
      return;
    }
    const askedAtMs = performance.now();
    this.#answers = [];
    const rendered = await this.#render();
    this.signal.throwIfAborted();
    fill(banner);
    if (this.#hasStoredText) this.#changes.follow(this.#answers);
    const draw = () => this.#draw([noticesOf(this, this.#answers), rendered]);
    this.#confirmation.replace(this.#confirmedAt(askedAtMs), draw);
    this.#isCurrent = true;
  }

  #confirmedAt(askedAtMs) {
    return this.#hasStoredText ? askedAtMs : performance.now();
  }

  async #reconfirm() {
    const { ageMs } = this.#confirmation;
    const isOverdue = ageMs >= OVERDUE_MS && ageMs < Infinity;
    if (!isOverdue || document.hidden || this.#reconfirmCount === RECONFIRM_COUNT_MAX) return;
    const askedAtMs = performance.now();
    this.#reconfirmCount += 1;
    try {
      if (await this.#changes.isUnerased()) this.#confirmation.extend(askedAtMs);
    } catch {
      this.refresh(); // the update meets the same error, and shows it
    } finally {
      this.#reconfirmCount -= 1;
    }
  }

  async #identify() {
    this.summary = await this.ask("dashboard_summary");
    const { name, org, region } = this.summary.node;
    fill(identity, el("strong", name), ` · ${org} · ${region} `, badge("read-only"));
    document.title = `${name} ${this.view} · hive`;
  }

  #fail(error) {
    if (this.signal.aborted) return;
    this.#confirmation.withdraw();
    this.#draw([]);
    this.#changes.follow([]);
    this.#isCurrent = BAD_REQUESTS.includes(error.status);
    if (error.isClosed) this.summary = undefined;
    showError(error);
  }

  #draw(content) {
    patch(this.#content, present(content));
    for (const listener of this.#listeners) listener();
  }
}
