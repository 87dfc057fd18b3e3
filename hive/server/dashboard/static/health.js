// The doctor's findings, coming expiries and replication lag.

import { changeOf } from "./changes.js";
import {
  badge, card, code, duration, el, isolated, link, message, muted, number, stats, table, time,
} from "./dom.js";
import { isDown, peerState, writesNotice } from "./monitoring.js";
import { cutNotice, notice } from "./notices.js";

/** The label and tone of each harm, worst first. */
const HARMS = {
  data: ["Now: data or secrets at risk", "bad"],
  service: ["Now: something does not work", "bad"],
  degraded: ["Soon", "warn"],
  none: ["Information"],
};

/** The doctor reads the whole store, so it runs only on request, or if the `conditions` change. */
export function health(page) {
  return page.live(() => report(page), changeOf(() => conditions(page)));
}

/** A node refuses writes only some time after it has lost its peers, so both are followed. */
async function conditions(page) {
  const { peers } = await page.ask("peers");
  const { writes, freshness } = await page.ask("dashboard_summary");
  return {
    down: peers.filter(isDown).map(({ peer, state }) => [peer, state]).sort(),
    refused: writes.refused.map(({ namespace, reason }) => [namespace, reason]),
    isFresh: freshness.is_fresh,
  };
}

async function report(page) {
  const names = ["doctor", "dashboard_expiries", "dashboard_replication", "peers", "dashboard_summary"];
  const answers = await Promise.all(names.map((name) => page.call(name)));
  const [doctor, expiries, replication, { peers }, { writes, freshness }] = answers;
  const down = peers.filter(isDown);
  const has = (severity) => doctor.findings.some((each) => each.severity === severity);
  const needsAttention = has("warning") || down.length > 0;
  const state = has("error") ? "failing" : needsAttention ? "needs attention" : "healthy";
  const again = el("button", { onclick: () => page.refresh() }, "Check again");
  const downStates = down.map((peer) => `${peer.label} is ${peerState(peer)}`);
  return [
    el("div.row", muted(`Checked at ${time(Date.now())}`), again),
    down.length > 0 && notice(`${downStates.join(", ")}. See `, link("Peers", "peers"), "."),
    writesNotice(writes, freshness),
    stats({
      Node: state,
      Writes: doctor.refuses_writes ? "refused" : writes.refused.length ? "partly refused" : "accepted",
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
  ];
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
    isolated(name),
    time(at),
    at > Date.now()
      ? badge(duration(at - Date.now()), isNear ? "warn" : "plain")
      : badge("expired", "bad"),
    isNear && el("p.reason", message(remedy)),
  ];
  return [
    table(["Kind", "Name", "Expires", "Left", "To renew"], expiries.map(row)),
    truncated && cutNotice(`next ${expiries.length} expiries`, "See `hive token list`."),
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
    total > namespaces.length &&
      cutNotice(`${namespaces.length} of ${number(total)} namespaces that are furthest behind`),
  ];
}
