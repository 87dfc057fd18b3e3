// Relevant memories, disputes and retractions, as they arrive.
//
// The view keeps only a cursor and the ids of the events. It reads their text at each refresh, so
// erased text goes, and Back or a reload continues from the cursor.

import { badge, el, empty, filters, muted, number, table, time } from "./dom.js";
import { entry, readEntries } from "./entry.js";
import { idLink } from "./evidence.js";
import { cutNotice } from "./notices.js";
import { author } from "./provenance.js";

const EVENT_COUNT_MAX = 200;
const TARGET_COUNT_MAX = 3;
const FEED_PAGE_COUNT = 1000;
const TONES = { dispute: "bad", retraction: "bad", confirmation: "good" };

export function watch(page) {
  page.add(
    filters(page, "Watch", [
      ["q", "Topic", { type: "search", autofocus: true }],
      ["prefix", "Namespace", { placeholder: "all" }],
    ]),
  );
  const invitation = () => empty("Enter a topic to see what arrives about it.");
  return page.liveStored(page.params.q ? () => arrivals(page) : invitation);
}

async function arrivals(page) {
  const { events, total } = await follow(page);
  if (!events.length) return empty("Watching. Nothing relevant has arrived yet.");
  const ids = events.flatMap((event) => [event.id, ...event.targets]);
  const entries = await readEntries(page, ids);
  const rows = events.map((event) => row(event, entries));
  const keys = events.map((event) => event.id);
  return [
    total > events.length && cutNotice(`newest ${events.length} of ${number(total)} events`),
    el("section.card", table(["Event", "Text", "Author", "Written"], rows, keys)),
  ];
}

/** Adds the next page of the feed to the events in the user's place. */
async function follow(page) {
  const { q: query, prefix } = page.params;
  const { state } = page.place;
  const { cursor, events = [], total = 0 } = state;
  const found = await page.call("changes", { query, prefix, cursor, count: FEED_PAGE_COUNT });
  if (found.has_more || found.changes.length === FEED_PAGE_COUNT) page.refresh();
  return Object.assign(state, {
    cursor: found.cursor,
    events: [...found.changes.map(withoutText).reverse(), ...events].slice(0, EVENT_COUNT_MAX),
    total: total + found.changes.length,
  });
}

function withoutText({ id, event: name, targets, about }) {
  const named = name in TONES ? [...new Set([about?.id, ...targets].filter(Boolean))] : [];
  return { id, name, targets: named.slice(0, TARGET_COUNT_MAX), targetCount: named.length };
}

function row({ id, name, targets, targetCount }, entries) {
  const item = entries.get(id);
  const target = (id) => el("li", idLink(id), " ", entry(entries.get(id)));
  const rest = targetCount - targets.length;
  const subjects = el(
    "ul.targets",
    targets.map(target),
    rest > 0 && el("li", muted(`and ${number(rest)} more`)),
  );
  const isSilent = targets.length > 0 && item.state === "live" && !item.remark;
  return [
    [badge(name, TONES[name]), " ", el("div", idLink(id))],
    [!isSilent && entry(item), targets.length > 0 && subjects],
    item.org_name && author(item),
    item.hlc_ms && time(item.hlc_ms),
  ];
}
