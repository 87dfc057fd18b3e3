// The doctor's findings, coming expiries and replication lag.

import {
  badge, card, code, duration, el, link, message, muted, notice, number, stats, table, time,
} from "./dom.js";

/** The label and tone of each harm, worst first. */
const HARMS = {
  data: ["Now: data or secrets at risk", "bad"],
  service: ["Now: something does not work", "bad"],
  degraded: ["Soon", "warn"],
  none: ["Information"],
};

/** The doctor reads the whole store, so this view is loaded on request and does not refresh. */
export async function health(page) {
  const names = ["doctor", "dashboard_expiries", "dashboard_replication"];
  const [doctor, expiries, replication] = await Promise.all(names.map((name) => page.call(name)));
  const count = (severity) => doctor.findings.filter((each) => each.severity === severity).length;
  const state = count("error") ? "failing" : count("warning") ? "needs attention" : "healthy";
  const again = el("button", { onclick: () => page.go(page.params) }, "Check again");
  page.add(
    el("div.row", muted(`Checked at ${time(Date.now())}`), again),
    stats({
      Node: state,
      Writes: doctor.refuses_writes ? "refused" : "accepted",
      "Writes at risk": number(replication.at_risk),
      "Longest lag": duration(replication.lag_ms),
    }),
    replication.without_holder > 0 && notice(
      `Writes at risk because no other known node holds their namespace: ${number(replication.without_holder)}. ` +
      "Add a node with `hive invite`, or run `hive backup`.",
    ),
    card("Findings", doctor.findings.length ? findingTable(doctor.findings) : muted("None.")),
    card("Coming expiries", expiryTable(expiries)),
    card("Replication lag", replicationTable(replication)),
  );
}

function findingTable(findings) {
  const row = ({ harm, code: name, cause, detail, remedy }) => [
    badge(...HARMS[harm]),
    code(name),
    el("p.reason", message(cause), el("div.muted", detail)),
    el("p.reason", message(remedy)),
  ];
  const ranked = Object.keys(HARMS).flatMap((harm) => findings.filter((each) => each.harm === harm));
  return table(["Needs action", "Finding", "Cause", "Remedy"], ranked.map(row));
}

function expiryTable({ expiries, truncated }) {
  const row = ({ kind, name, expires_at_ms: at, is_near: isNear, remedy }) => [
    kind,
    name,
    time(at),
    at > Date.now()
      ? badge(duration(at - Date.now()), isNear ? "warn" : "plain")
      : badge("expired", "bad"),
    isNear && el("p.reason", message(remedy)),
  ];
  return [
    table(["Kind", "Name", "Expires", "Left", "To renew"], expiries.map(row)),
    truncated && notice("More tokens expire later: see `hive token list`."),
    muted("Node and agent records renew themselves. A failed renewal appears under Findings."),
  ];
}

function replicationTable({ namespaces, namespace_count: total }) {
  if (!total) return muted("This node stores nothing.");
  const row = (each) => [
    link(each.namespace, "search", { prefix: each.namespace }),
    each.durability.join(", "),
    `${each.reachable} of ${each.holders}`,
    each.reachable_regions.join(", "),
    each.at_risk ? badge(number(each.at_risk), "warn") : 0,
    [duration(each.lag_ms), each.max_lag_seconds && muted(` of ${each.max_lag_seconds} s allowed`)],
  ];
  const headings = ["Namespace", "Durability", "Holders reachable", "Regions", "At risk", "Lag"];
  return [
    table(headings, namespaces.map(row)),
    total > namespaces.length && muted(`The ${namespaces.length} furthest behind, of ${number(total)}.`),
  ];
}
