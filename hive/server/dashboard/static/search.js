// Search results, or the newest memories, each with its provenance.

import { card, code, el, empty, filters, muted, plural, quoted, time } from "./dom.js";
import { itemOf, linkTable, readEntries, signedEntry } from "./entry.js";
import { cutNotice } from "./notices.js";
import { keyed } from "./patch.js";

const PAGE_COUNT = 50;
/** Up to this length, a list that the user has extended grows with new memories. */
const GROWN_COUNT_MAX = 500;
/** The limit of `list`. */
const LISTED_COUNT_MAX = 1000;

export function search(page) {
  page.add(
    filters(page, "Search", [
      ["q", "Question, keywords or id", { type: "search", autofocus: true }],
      ["prefix", "Namespace", { placeholder: "all" }],
    ]),
  );
  return page.liveStored(() => (page.params.q ? matches(page) : newest(page)));
}

async function matches(page) {
  const { q: text, prefix } = page.params;
  const found = await page.call("dashboard_search", { text, prefix, count: PAGE_COUNT });
  const { links = [], recall: { dates = [], crowded_out: others = [] } = {} } = found;
  const named = found.named && (await readEntries(page, [found.named])).get(found.named);
  const memories = found.memories.filter(({ id }) => id !== found.named);
  const dateRead = ({ text, since_ms: since, until_ms: until }) =>
    muted("Read ", quoted(text), ` as ${time(since)} to ${time(until)}.`);
  return [
    named && [muted("The item with this id"), itemCard(named)],
    dates.map(dateRead),
    links.length > 0 && card("Links", linkTable(links)),
    memories.length
      ? muted(plural(memories.length, "best match", "best matches"))
      : !named && empty("No memory on this node matches."),
    memories.map(memoryCard),
    found.memories.length === PAGE_COUNT && cutNotice(`best ${PAGE_COUNT} matches`, "Narrow the search."),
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

const itemCard = (item) => keyed(item.id, el("article.card", signedEntry(item)));
const memoryCard = (memory) => itemCard(itemOf(memory));
