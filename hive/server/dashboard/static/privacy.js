// Erasure progress, data-subject requests and privacy budgets.

import {
  badge, card, code, duration, el, facts, message, muted, number, shortId, table, time,
} from "./dom.js";
import { cutNotice, notice } from "./notices.js";

const STATE_TONES = { open: "warn", accepted: "warn", declined: "bad", erased: "good" };

export function privacy(page) {
  return page.live(async () => {
    const names = ["dashboard_erasure", "dashboard_subject_requests", "aggregate_budget"];
    const [erasure, requests, budgets] = await Promise.all(names.map((name) => page.call(name)));
    return [
      card("Erasure on this node", erasureProgress(erasure)),
      card("Subject requests", requests.request_count ? requestTable(requests) : muted("None.")),
      card("Privacy budgets", budgets.budgets.length ? budgetTable(budgets) : muted("No grants.")),
    ];
  });
}

function erasureProgress({ total, pending, within_s, next_pass_s, failure, cut_off_bytes }) {
  const done = total - pending;
  return [
    failure && notice(`The last pass failed: ${failure}. Remove the cause and run \`hive compact\`.`),
    facts({
      "Off the disk": [
        el("progress", { max: total || 1, value: total ? done : 1 }),
        `${number(done)} of ${number(total)} erased entries`,
      ],
      "Next pass": pending ? `in ${duration(1e3 * next_pass_s)}` : muted("not needed"),
      Deadline: `${duration(1e3 * within_s)} after a forget arrives`,
      "Cut off": cut_off_bytes > 0 && `${number(cut_off_bytes)} bytes are kept for restoring`,
    }),
  ];
}

function requestTable({ requests, request_count: total }) {
  const row = (each) => [
    code(shortId(each.id)),
    each.is_incoming ? `received from ${each.from_org}` : `sent to ${each.to_org}`,
    time(each.sent_at_ms),
    badge(each.state, STATE_TONES[each.state]),
    `${number(each.erased_count)} of ${number(each.entry_count)}`,
  ];
  return [
    table(["Request", "Direction", "Sent", "State", "Entries erased"], requests.map(row)),
    total > requests.length && cutNotice(`first ${requests.length} of ${number(total)} requests`),
    muted(message("`hive subject requests ID` shows the term, and the reason for a decline.")),
  ];
}

function budgetTable({ budgets, current }) {
  const epsilon = (loss) => `ε ${+loss.epsilon.toPrecision(3)}`;
  const row = ({ namespace, org, unit, total, spent, remaining }) => [
    namespace,
    org,
    unit,
    epsilon(total),
    [el("progress", { max: total.rho, value: spent.rho }), epsilon(spent)],
    epsilon(remaining),
  ];
  const headings = ["Namespace", "Granted to", "Protects each", "Budget", "Spent", "Left"];
  return [
    !current && notice("No quorum answers, so recent charges may be missing."),
    table(headings, budgets.map(row)),
  ];
}
