// Routes `#/VIEW?PARAMETERS` to a view: an async function that fills a `Page`.

import { agents } from "./agents.js";
import { call, signIn } from "./api.js";
import { badge, el, fill, href, message } from "./dom.js";
import { governance } from "./governance.js";
import { graph } from "./graph.js";
import { health } from "./health.js";
import { lineage } from "./lineage.js";
import { namespaces, peers, refusals } from "./monitoring.js";
import { privacy } from "./privacy.js";
import { reads } from "./reads.js";
import { search } from "./search.js";
import { watch } from "./watch.js";

const VIEWS = {
  search, watch, graph, lineage, namespaces,
  health, peers, refusals, governance, agents, privacy, reads,
};
const POLL_MS = 5000;
const main = document.querySelector("main");
const banner = document.querySelector("#error");

/** One visit to a view. Leaving it aborts its requests, timers and drawings through `signal`. */
class Page {
  constructor(view, params, signal) {
    Object.assign(this, { view, params, signal });
  }

  call(name, args) {
    return call(name, args, this.signal);
  }

  add(...children) {
    main.append(...el("div", children).childNodes);
  }

  go(params) {
    history.pushState(null, "", href(this.view, params));
    route();
  }

  /** Runs an action, and shows its error in the banner. */
  async attempt(action) {
    try {
      await action();
      if (!this.signal.aborted) fill(banner);
    } catch (error) {
      if (!this.signal.aborted) showError(error);
    }
  }

  /** Keeps a section current. It is replaced only when it changed, so selections survive. */
  async live(render) {
    const section = el("div.stack");
    let shown;
    const update = async () => {
      try {
        if (shown && document.hidden) return;
        const next = el("div", await render());
        if (next.isEqualNode(shown)) return;
        shown = next.cloneNode(true);
        fill(section, ...next.childNodes);
      } finally {
        if (!this.signal.aborted) setTimeout(() => this.attempt(update), POLL_MS);
      }
    };
    this.add(section);
    await update();
  }
}

let visit = new AbortController();

function showError(error) {
  fill(banner, el("strong", error.message), error.hint && el("p", message(error.hint)));
  if (error.status === 401) {
    visit.abort();
    fill(main).ariaBusy = "false";
  }
}

async function route() {
  visit.abort();
  const { signal } = (visit = new AbortController());
  const [, name, query] = location.hash.match(/^#\/(\w+)\??(.*)/) ?? [];
  const view = Object.hasOwn(VIEWS, name) ? name : "search";
  const page = new Page(view, Object.fromEntries(new URLSearchParams(query)), signal);
  for (const tab of document.querySelectorAll("nav a")) {
    tab.ariaCurrent = tab.hash === href(view) ? "page" : null;
  }
  fill(banner);
  fill(main).ariaBusy = "true";
  await page.attempt(async () => {
    await signIn();
    const { node } = await page.call("dashboard_summary");
    const place = ` · ${node.org} · ${node.region} `;
    fill(document.querySelector("#node"), el("strong", node.name), place, badge("read-only"));
    document.title = `${node.name} ${view} · hive`;
    await VIEWS[view](page);
  });
  if (!signal.aborted) main.ariaBusy = "false";
}

addEventListener("hashchange", route);
route();
