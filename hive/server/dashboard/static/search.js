// Search results, or the newest memories, each with its provenance.

import {
  badge, card, code, el, empty, facts, filters, isolated, link, muted, plural, quoted, time,
} from "./dom.js";
import { entry, linkTable } from "./entry.js";
import { cutNotice } from "./notices.js";
import { keyed } from "./patch.js";
import { author, foreignBadge, provenance } from "./provenance.js";

const PAGE_COUNT = 50;
/** Up to this length, a list that the user has extended grows with new memories. */
const GROWN_COUNT_MAX = 500;
/** The limit of `list`. */
const LISTED_COUNT_MAX = 1000;

export function search(page) {
  page.add(
    filters(page, "Search", [
      ["q", "Question or keywords", { type: "search", autofocus: true }],
      ["prefix", "Namespace", { placeholder: "all" }],
    ]),
  );
  return page.liveStored(() => (page.params.q ? matches(page) : newest(page)));
}

async function matches(page) {
  const { q: text, prefix } = page.params;
  const found = await page.call("dashboard_search", { text, prefix, count: PAGE_COUNT });
  const { memories, recall: { links = [], dates = [], crowded_out: others = [] } = {} } = found;
  const dateRead = ({ text, since_ms: since, until_ms: until }) =>
    muted("Read ", quoted(text), ` as ${time(since)} to ${time(until)}.`);
  return [
    dates.map(dateRead),
    links.length > 0 && card("Links", linkTable(links)),
    memories.length
      ? muted(plural(memories.length, "best match", "best matches"))
      : empty("No memory on this node matches."),
    memories.map(memoryCard),
    memories.length === PAGE_COUNT && cutNotice(`best ${PAGE_COUNT} matches`, "Narrow the search."),
    others.length > 0 && muted("Also from other organisations"),
    others.map(memoryCard),
  ];
}

async function listed(page, wanted) {
  const memories = [];
  let cursor;
  do {
    const count = Math.min(wanted - memories.length, LISTED_COUNT_MAX);
    const found = await page.call("list", { prefix: page.params.prefix, count, cursor });
    memories.push(...found.memories);
    cursor = found.cursor;
  } while (cursor && memories.length < wanted);
  return { memories, hasMore: Boolean(cursor) };
}

/** After "Show older", new memories lengthen the list instead of pushing its oldest ones out. */
async function listedInPlace(page) {
  const { state } = page.place;
  const wanted = state.count ?? PAGE_COUNT;
  let { memories, hasMore } = await listed(page, wanted);
  if (!state.count) return { memories, hasMore };
  const oldestIndex = () => memories.findIndex(({ id }) => id === state.oldestId);
  if (state.oldestId && hasMore && oldestIndex() < 0 && wanted < GROWN_COUNT_MAX) {
    ({ memories, hasMore } = await listed(page, GROWN_COUNT_MAX));
    state.count = Math.max(wanted, oldestIndex() + 1);
    hasMore ||= memories.length > state.count;
    memories = memories.slice(0, state.count);
  }
  state.oldestId = memories.at(-1)?.id;
  return { memories, hasMore };
}

async function newest(page) {
  const { state } = page.place;
  const { memories, hasMore } = await listedInPlace(page);
  if (!memories.length) return empty("No memories here. Add one with ", code('hive remember "…"'));

  function onclick() {
    state.count = (state.count ?? PAGE_COUNT) + PAGE_COUNT;
    page.refresh();
  }
  return [
    muted("Newest memories"),
    memories.map(memoryCard),
    hasMore && el("button", { onclick }, "Show older"),
  ];
}

function memoryCard(memory) {
  const claims = facts({
    Source: memory.source && isolated(memory.source),
    Kind: memory.kind && isolated(memory.kind),
    Confidence: memory.confidence,
    "Valid from": memory.valid_from_ms ? time(memory.valid_from_ms) : null,
    "Valid until": memory.valid_until_ms ? time(memory.valid_until_ms) : null,
    Expires: memory.expires_at_ms ? time(memory.expires_at_ms) : null,
  });
  const article = el(
    "article.card",
    entry(memory),
    el(
      "div.row",
      el("span", author(memory)),
      foreignBadge(memory),
      memory.match === "weak" && badge("weak match"),
      link(memory.namespace, "search", { prefix: memory.namespace }),
      muted(time(memory.hlc_ms)),
      memory.tags.map((tag) => badge(["#", isolated(tag)])),
      el("span.spacer"),
      link("Lineage", "lineage", { id: memory.id }),
      link("Links", "graph", { entity: memory.id }),
    ),
    el("details", el("summary", "Provenance"), provenance(memory), claims),
  );
  return keyed(memory.id, article);
}
