// Search results, or the newest memories, each with its provenance.

import {
  badge, card, code, el, empty, facts, filters, link, muted, notice, plural, time,
} from "./dom.js";
import { linkTable, marks } from "./evidence.js";
import { author, foreignBadge, provenance } from "./provenance.js";

const PAGE_COUNT = 50;

export async function search(page) {
  const { q: text, prefix } = page.params;
  page.add(
    filters(page, "Search", [
      ["q", "Question or keywords", { type: "search", autofocus: true }],
      ["prefix", "Namespace", { placeholder: "all" }],
    ]),
  );
  if (!text) return newest(page);
  const found = await page.call("dashboard_search", { text, prefix, count: PAGE_COUNT });
  const { memories, recall: { links = [], dates = [], match, evidence_incomplete } = {} } = found;
  const others = found.recall?.crowded_out ?? [];
  const period = (each) => `Read “${each.text}” as ${time(each.since_ms)} to ${time(each.until_ms)}.`;
  page.add(
    found.warnings?.map((warning) => notice(warning)),
    match === "weak" && notice("No memory is a strong match: hive may not know the answer."),
    evidence_incomplete && notice(`Disputes and links may be missing: ${evidence_incomplete}`),
    dates.map((each) => muted(period(each))),
    links.length > 0 && card("Links", linkTable(links)),
  );
  if (!memories.length) return page.add(empty("No memory on this node matches."));
  page.add(muted(plural(memories.length, "best match", "best matches")), memories.map(memoryCard));
  page.add(others.length > 0 && muted("Also from other organisations"), others.map(memoryCard));
}

async function newest(page, cursor) {
  const found = await page.call("list", { prefix: page.params.prefix, count: PAGE_COUNT, cursor });
  if (!cursor) page.add(found.warnings?.map((warning) => notice(warning)));
  if (!cursor && !found.memories.length) {
    return page.add(empty("No memories here. Add one with ", code('hive remember "…"')));
  }
  async function onclick({ target: button }) {
    button.disabled = true;
    await page.attempt(() => newest(page, found.cursor).then(() => button.remove()));
    button.disabled = false;
  }
  page.add(!cursor && muted("Newest memories"), found.memories.map(memoryCard));
  page.add(found.cursor && el("button", { onclick }, "Show older"));
}

function memoryCard(memory) {
  const claims = facts({
    Source: memory.source,
    Kind: memory.kind,
    Confidence: memory.confidence,
    "Valid from": memory.valid_from_ms ? time(memory.valid_from_ms) : null,
    "Valid until": memory.valid_until_ms ? time(memory.valid_until_ms) : null,
  });
  return el(
    "article.card",
    memory.title && el("h3", memory.title),
    el("p.text", { dir: "auto" }, memory.text),
    marks(memory),
    el(
      "div.row",
      el("span", author(memory)),
      foreignBadge(memory),
      memory.match === "weak" && badge("weak match"),
      link(memory.namespace, "search", { prefix: memory.namespace }),
      muted(time(memory.hlc_ms)),
      memory.tags.map((tag) => badge(`#${tag}`)),
      el("span.spacer"),
      link("Lineage", "lineage", { id: memory.id }),
      link("Links", "graph", { entity: memory.id }),
    ),
    el("details", el("summary", "Provenance"), provenance(memory), claims),
  );
}
