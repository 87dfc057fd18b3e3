// Relevant memories, disputes and retractions, as they arrive.

import { badge, el, empty, filters, muted, table, time } from "./dom.js";
import { because, idLink } from "./evidence.js";
import { author } from "./provenance.js";

const EVENT_COUNT_MAX = 200;
const TONES = { dispute: "bad", retraction: "bad", confirmation: "good" };

export async function watch(page) {
  const { q: query, prefix } = page.params;
  page.add(
    filters(page, "Watch", [
      ["q", "Topic", { type: "search", autofocus: true }],
      ["prefix", "Namespace", { placeholder: "all" }],
    ]),
  );
  if (!query) return page.add(empty("Enter a topic to see what arrives about it."));
  let cursor;
  let events = [];
  await page.live(async () => {
    const found = await page.call("changes", { query, prefix, cursor, count: EVENT_COUNT_MAX });
    cursor = found.cursor;
    events = [...found.changes.reverse(), ...events].slice(0, EVENT_COUNT_MAX);
    if (!events.length) return empty("Watching. Nothing relevant has arrived yet.");
    return el("section.card", table(["Event", "Text", "Author", "Written"], events.map(row)));
  });
}

function row(change) {
  const about = [change.targets.map(idLink), " ", muted(el("bdi", change.about?.text))];
  return [
    badge(change.event, TONES[change.event]),
    change.event in TONES ? [about, because(change.reason)] : [idLink(change.id), " ", change.text],
    author(change),
    time(change.hlc_ms),
  ];
}
