// Relevant memories, disputes and retractions, as they arrive.
//
// The view keeps only a cursor and the ids of the events. It reads their text at each refresh, so
// erased text goes, and Back or a reload continues from the cursor.

import { badge, el, empty, filters, muted, number, plural, table } from "./dom.js";
import { entry, readEntries, signedEntry } from "./entry.js";
import { idLink } from "./evidence.js";
import { cutNotice, notice } from "./notices.js";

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
  const state = await follow(page);
  const { events, total } = state;
  if (!events.length) return [gaps(state), empty("Watching. Nothing relevant has arrived yet.")];
  const ids = events.flatMap((event) => [event.id, ...event.targets]);
  const entries = await readEntries(page, ids);
  const rows = events.map((event) => row(event, entries));
  const keys = events.map((event) => event.id);
  return [
    gaps(state),
    total > events.length && cutNotice(`newest ${events.length} of ${number(total)} events`),
    el("section.card.items", table(["Event", "Item"], rows, keys)),
  ];
}

/** The retractions that the view may lack. */
const gaps = ({ hasUnfollowed, unsureCount }) => [
  hasUnfollowed && notice(
    "This topic had over 200 matches when the watch began. Of those, only the best 200 show a " +
    "retraction when they are forgotten. Narrow the topic, or see `hive log` for all forgets.",
  ),
  unsureCount > 0 && notice(
    `Not listed: ${plural(unsureCount, "forget")} that the node could not compare with the topic, ` +
    "as after a restart. See `hive log`.",
  ),
];

/** Adds the next page of the feed to the events in the user's place. */
async function follow(page) {
  const { q: query, prefix } = page.params;
  const { state } = page.place;
  const { cursor, events = [], total = 0, unsureCount = 0 } = state;
  const found = await page.call("changes", { query, prefix, cursor, count: FEED_PAGE_COUNT });
  if (found.has_more || found.changes.length === FEED_PAGE_COUNT) page.refresh();
  const seen = new Set([...events, ...found.changes].map(({ id }) => id));
  const changes = found.changes.flatMap((change) => {
    if (!change.may_be_unrelated) return [change];
    const targets = change.targets.filter((id) => seen.has(id));
    return targets.length ? [{ ...change, targets }] : [];
  });
  return Object.assign(state, {
    cursor: found.cursor,
    events: [...changes.map(withoutText).reverse(), ...events].slice(0, EVENT_COUNT_MAX),
    total: total + changes.length,
    unsureCount: unsureCount + found.changes.length - changes.length,
    hasUnfollowed: state.hasUnfollowed || found.has_unfollowed_matches,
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
  return [
    [badge(name, TONES[name]), " ", el("div", idLink(id))],
    [signedEntry(item), targets.length > 0 && subjects],
  ];
}
