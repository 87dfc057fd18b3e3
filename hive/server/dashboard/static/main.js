// Routes `#/VIEW?PARAMETERS` to a view: an async function that fills a `Page`.

import { agents } from "./agents.js";
import { signIn } from "./api.js";
import { href } from "./dom.js";
import { governance } from "./governance.js";
import { graph } from "./graph.js";
import { health } from "./health.js";
import { lineage } from "./lineage.js";
import { namespaces, peers, refusals } from "./monitoring.js";
import { Page, showError, startLoading } from "./page.js";
import { privacy } from "./privacy.js";
import { reads } from "./reads.js";
import { search } from "./search.js";
import { watch } from "./watch.js";

const VIEWS = {
  search, watch, graph, lineage, namespaces,
  health, peers, refusals, governance, agents, privacy, reads,
};

let visit = new AbortController();
let page;

/** Takes a link's secret out of the address bar. A tab that had a view returns to it. */
async function followLink() {
  const [, kind, secret] = location.hash.match(/^#(token|code)=(.*)/) ?? [];
  if (!kind) return;
  if (page) page.reclaimEntry();
  else history.replaceState(null, "", "#/search");
  await signIn(kind, secret);
}

async function route() {
  visit.abort();
  const { signal } = (visit = new AbortController());
  startLoading();
  try {
    await followLink();
    signal.throwIfAborted();
    const [, name, query] = location.hash.match(/^#\/(\w+)\??(.*)/) ?? [];
    const view = Object.hasOwn(VIEWS, name) ? name : "search";
    for (const tab of document.querySelectorAll("nav a")) {
      tab.ariaCurrent = tab.hash === href(view) ? "page" : null;
    }
    const params = Object.fromEntries(new URLSearchParams(query));
    page = new Page(view, params, signal, route);
    await VIEWS[view](page);
  } catch (error) {
    if (!signal.aborted) showError(error);
  }
}

addEventListener("hashchange", route);
route();
