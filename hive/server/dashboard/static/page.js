// One visit to a view. A view is a function from the node's answers to elements, and the page
// calls it again whenever those answers may have changed.
//
// No view may keep erased text for more than 10 s. So the page asks the node every `POLL_MS`, and
// removes its content after an error, or if the node has not confirmed it for `UNCONFIRMED_MS`.
// That also empties a hidden tab, which asks nothing. For stored text, that time counts from the
// question, because the text may have been erased while a slow answer was on its way.

import { call } from "./api.js";
import { StoreChanges } from "./changes.js";
import { badge, el, empty, fill, href, message, present } from "./dom.js";
import { noticesOf } from "./notices.js";
import { patch } from "./patch.js";
import { Place } from "./place.js";

const POLL_MS = 3000;
const UNCONFIRMED_MS = 9000;
/** Statuses of a request that would fail again as long as the store stays the same. */
const BAD_REQUESTS = [400, 403, 404];

const main = document.querySelector("main");
const banner = document.querySelector("#error");
const identity = document.querySelector("#node");

const waiting = () => empty("Waiting for the node to confirm that this view is current.");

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
  #hasStoredText = false;
  #askedAtMs = 0;
  #isCurrent = false;
  #isBlank = true;
  #isUpdating = false;
  #isWanted = false;
  #pollTimer;
  #blankTimer;

  constructor(view, params, signal, route) {
    Object.assign(this, { view, params, signal });
    this.#route = route;
    this.place = new Place(this.#content);
    addEventListener("pagehide", () => this.#savePlace(), { signal });
    document.addEventListener("visibilitychange", () => this.#poll(), { signal });
    signal.addEventListener("abort", () => {
      clearTimeout(this.#pollTimer);
      clearTimeout(this.#blankTimer);
      this.#savePlace();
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

  /** Opens a view. The same address adds no entry to the history. */
  go(params, view = this.view) {
    const address = href(view, params);
    if (address === href(this.view, this.params)) history.replaceState(null, "", address);
    else history.pushState(null, "", address);
    this.#route();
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
    this.add(this.#content);
    return this.#update();
  }

  /** `live` for a view of the store, which is read again only if it may have changed. */
  liveStored(render, hasOtherChange = () => false) {
    this.#hasStoredText = true;
    return this.live(render, async () => {
      const found = await Promise.all([this.#changes.poll(this.#answers), hasOtherChange()]);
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
    this.#content.ariaBusy = "true";
    do {
      if (this.#isWanted) this.#isCurrent = false;
      this.#isWanted = false;
      await this.#confirm().catch((error) => this.#fail(error));
      if (this.signal.aborted) return;
    } while (this.#isWanted);
    this.#isUpdating = false;
    main.ariaBusy = this.#content.ariaBusy = "false";
    this.#pollTimer = setTimeout(() => this.#poll(), POLL_MS - this.#ageMs());
  }

  async #confirm() {
    if (!this.summary) await this.#identify();
    const content = await this.#read();
    if (content) {
      fill(banner);
      this.#draw(content);
      if (this.#isBlank) this.place.restore();
      this.#isBlank = false;
      this.#isCurrent = true;
    }
    clearTimeout(this.#blankTimer);
    if (this.#isBlank) return;
    this.#blankTimer = setTimeout(() => this.#blank(waiting()), UNCONFIRMED_MS - this.#ageMs());
  }

  /** The view's new content, if any. The node must confirm a late answer before it is shown. */
  async #read() {
    let content;
    while (true) {
      this.#askedAtMs = performance.now();
      if ((await this.#hasChanged()) || !(this.#isCurrent || content)) {
        this.#answers = [];
        const rendered = await this.#render();
        content = [noticesOf(this, this.#answers), rendered];
      }
      this.signal.throwIfAborted();
      if (this.#ageMs() < UNCONFIRMED_MS) return content;
      this.#blank(waiting());
    }
  }

  /** How long ago the stored text in the last answer may have been erased. */
  #ageMs() {
    return this.#hasStoredText ? performance.now() - this.#askedAtMs : 0;
  }

  async #identify() {
    this.summary = await this.ask("dashboard_summary");
    const { name, org, region } = this.summary.node;
    fill(identity, el("strong", name), ` · ${org} · ${region} `, badge("read-only"));
    document.title = `${name} ${this.view} · hive`;
  }

  #fail(error) {
    if (this.signal.aborted) return;
    this.#blank();
    this.#isCurrent = BAD_REQUESTS.includes(error.status);
    this.#askedAtMs = performance.now(); // so that the next attempt waits for `POLL_MS`
    if (error.isClosed) this.summary = undefined;
    showError(error);
  }

  #blank(...content) {
    clearTimeout(this.#blankTimer);
    this.#savePlace();
    this.#isBlank = true;
    this.#isCurrent = false;
    this.#draw(content);
  }

  #savePlace() {
    if (!this.#isBlank) this.place.measure();
    this.place.save();
  }

  #draw(content) {
    patch(this.#content, present(content));
    for (const listener of this.#listeners) listener();
  }
}
