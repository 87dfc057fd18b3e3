// The doctor's findings and advice, coming expiries and replication lag.

import {
  badge, card, code, duration, el, isolated, link, message, muted, number, stats, table, time,
} from "./dom.js";
import { writesNotice } from "./monitoring.js";
import { cutNotice, notice } from "./notices.js";

/** The label and tone of each harm, worst first. */
const HARMS = {
  data: ["Now: data or secrets at risk", "bad"],
  service: ["Now: something does not work", "bad"],
  degraded: ["Soon", "warn"],
  none: ["Information"],
};

const NO_SCAN = { findings: [], advice: [] };

export function health(page) {
  const scan = new Scan(page);
  return page.live(() => report(page, scan));
}

/** The doctor's checks that read the whole store. They run beside the polls, and never delay one. */
class Scan {
  /** The last answer of `dashboard_scan`. */
  answer = NO_SCAN;
  #page;
  #summary;
  #error;
  #isRunning = false;

  constructor(page) {
    this.#page = page;
  }

  /** Scans again after a user's scope was erased, and when the page has reconnected to the node. */
  runIfOutdated({ erased_scope_count: count }) {
    const mayNameErased = this.answer !== NO_SCAN && this.answer.erased_scope_count !== count;
    if (mayNameErased) this.answer = NO_SCAN;
    if (mayNameErased || this.#summary !== this.#page.summary) this.#run();
  }

  status() {
    const { checked_at_ms: atMs } = this.answer;
    const onclick = () => {
      this.#run();
      this.#page.refresh();
    };
    return el(
      "div.row.scan",
      { ariaBusy: String(this.#isRunning) },
      muted(atMs ? `The store was scanned at ${time(atMs)}.` : "The store has not been scanned."),
      el("button", { onclick, disabled: this.#isRunning }, this.#isRunning ? "Scanning…" : "Scan again"),
      this.#error && el("span.bad", `The scan failed: ${this.#error.message}`),
    );
  }

  async #run() {
    if (this.#isRunning) return;
    const page = this.#page;
    this.#summary = page.summary;
    this.#isRunning = true;
    this.#error = undefined;
    try {
      this.answer = await page.ask("dashboard_scan");
    } catch (error) {
      this.#error = error;
    }
    this.#isRunning = false;
    page.refresh();
  }
}

async function report(page, scan) {
  const names = ["findings", "expiries", "replication", "summary"];
  const answers = await Promise.all(names.map((name) => page.call(`dashboard_${name}`)));
  const [current, expiries, replication, { writes, freshness }] = answers;
  scan.runIfOutdated(current);
  const findings = [...current.findings, ...scan.answer.findings];
  const count = (...harms) => findings.filter((each) => harms.includes(each.harm)).length;
  const { advice } = scan.answer;
  return [
    writesNotice(writes, freshness),
    stats({
      "Need action now": count("data", "service"),
      "Need action soon": count("degraded"),
      Writes: current.refuses_writes ? "refused" : writes.refused.length ? "partly refused" : "accepted",
      "Writes at risk": number(replication.at_risk),
      "Longest lag": duration(replication.lag_ms),
    }),
    replication.without_holder > 0 && notice(
      `Writes at risk because no other known node holds their namespace: ${number(replication.without_holder)}. ` +
      "Add a node with `hive invite`, or run `hive backup`.",
    ),
    card("Findings", findings.length ? findingTable(findings) : muted("None."), scan.status()),
    advice.length > 0 && card("Advice", advice.map((each) => el("p.reason.advice", message(each)))),
    card("Coming expiries", expiryTable(expiries, current.checked_at_ms)),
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

function expiryTable({ expiries, truncated }, nowMs) {
  const row = ({ kind, name, expires_at_ms: at, is_near: isNear, remedy }) => [
    kind,
    isolated(name),
    time(at),
    at > nowMs ? badge(duration(at - nowMs), isNear ? "warn" : "plain") : badge("expired", "bad"),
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
