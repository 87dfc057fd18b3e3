// The read log: who read what, and who was denied.

import { changeOf } from "./changes.js";
import {
  badge, card, code, el, empty, filters, link, muted, pager, plural, shortId, table, time,
} from "./dom.js";

const IDS_SHOWN = 5;

export function reads(page) {
  const fields = [
    ["prefix", "Namespace", { placeholder: "all" }],
    ["reader", "Agent"],
    ["org", "Organisation"],
    ["id", "Or one memory's id"],
  ];
  page.add(filters(page, "Show", fields, {}));
  // For other views, a new entry of the read log is no change.
  const lastRow = async () => (await page.ask("dashboard_poll")).row;
  return page.liveStored(() => log(page), changeOf(lastRow));
}

async function log(page) {
  const { id, prefix, reader, org, cursor } = page.params;
  const found = await (id
    ? page.call("audit_reads", { id, cursor })
    : page.call("audit_log", { prefix, reader, org, cursor }));
  const headings = ["Time", "Outcome", "Reader", "Operation", "Namespace", "Ids", "Recorded by"];
  return [
    found.reads.length
      ? card("Reads and denials, newest first", table(headings, found.reads.map((read) => row(page, read))))
      : empty("No reads are recorded."),
    pager(page, "cursor", found.cursor, ["Newest", "Older"]),
  ];
}

/** An entry can have thousands of ids, so the rest are drawn only on request. */
function idList(page, read) {
  const { state } = page.place;
  const key = `${read.record} ${read.at_ms} ${read.ids[0]}`;
  const shown = state.opened?.includes(key) ? read.ids : read.ids.slice(0, IDS_SHOWN);
  const restCount = read.ids.length - shown.length;
  function onclick() {
    state.opened = [...(state.opened ?? []), key];
    page.refresh();
  }
  return [
    shown.map((id) => el("div", link(code(shortId(id)), "reads", { id }))),
    restCount > 0 && el("button.link", { onclick }, plural(restCount, "more", "more")),
  ];
}

function row(page, read) {
  const who = [read.operator && "operator", read.agent_name].filter(Boolean).join(" as ");
  return [
    time(read.at_ms),
    [badge(read.outcome, read.outcome === "read" ? "plain" : "bad"), read.cut_off && badge("cut off")],
    [`${who} of ${read.org_name} `, muted(`through ${read.node_name}`), el("div.muted", read.task)],
    read.operation,
    read.namespace,
    read.whole ? "all" : idList(page, read),
    read.recorded_by,
  ];
}
