// The read log: who read what, and who was denied.

import { changeOf } from "./changes.js";
import {
  badge, card, code, el, empty, filters, link, muted, plural, shortId, table, time,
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
      ? card("Reads and denials, newest first", table(headings, found.reads.map(row)))
      : empty("No reads are recorded."),
    found.cursor && link("Older", "reads", { id, prefix, reader, org, cursor: found.cursor }),
  ];
}

function row(read) {
  const who = [read.operator && "operator", read.agent_name].filter(Boolean).join(" as ");
  const ids = read.ids.slice(0, IDS_SHOWN).map((id) => link(code(shortId(id)), "reads", { id }));
  const rest = read.ids.length - ids.length;
  return [
    time(read.at_ms),
    [badge(read.outcome, read.outcome === "read" ? "plain" : "bad"), read.cut_off && badge("cut off")],
    [`${who} of ${read.org_name} `, muted(`through ${read.node_name}`), el("div.muted", read.task)],
    read.operation,
    read.namespace,
    read.whole ? "all" : [ids.map((each) => el("div", each)), rest > 0 && muted(plural(rest, "more", "more"))],
    read.recorded_by,
  ];
}
