// Pending approvals, policies and voters.

import { changeOf } from "./changes.js";
import {
  badge, card, code, el, empty, facts, isolated, link, muted, number, shortId, stats, table, time,
} from "./dom.js";
import { entry, readEntries } from "./entry.js";
import { idLink } from "./evidence.js";
import { cutNotice, notice } from "./notices.js";

const OPEN_STATES = ["pending", "approved", "prepared"];
const CLOSED_COUNT_MAX = 100;

export function governance(page) {
  const id = page.params.action;
  if (id) {
    // Reading an action's content is audited, but listing the open actions is not.
    const listed = async () => (await page.ask("policy_pending")).actions;
    return page.liveStored(() => review(page, id), changeOf(listed));
  }
  return page.live(async () => {
    const names = ["governance_status", "policy_pending", "policy_history", "policy_show", "dashboard_summary"];
    const answers = await Promise.all(names.map((name) => page.call(name)));
    const [log, { actions }, history, { policies }, { policy }] = answers;
    if (!log.enabled) {
      const text = "The governance log is not enabled, so there are no policies or voters. See ";
      return empty(text, code("hive governance enable --help"));
    }
    return [
      !log.available && notice("No quorum answers. This page may be out of date."),
      policy.handover.map(handover),
      stats({
        "Governance log": log.available ? "available" : "no quorum",
        "Voters needed": log.quorum,
        "Active policies": policies.filter((each) => each.state === "active").length,
        "Open actions": actions.length,
      }),
      card("Pending approvals", actions.length ? actionTable(actions) : muted("None.")),
      card("Policies", policies.length ? policyTable(policies) : muted("None.")),
      card("Voters", voterTable(log.voters)),
      closedActions(history.actions.filter(({ id }) => !actions.some((open) => open.id === id))),
    ];
  });
}

function handover({ namespace, state, deltas_confirmed: done, deltas_here: total }) {
  return notice(`${namespace} must leave this node: ${state}, ${number(done)} of ${number(total)}.`);
}

const voteBadge = (approves) => (approves ? badge("approved", "good") : badge("rejected", "bad"));

function stateBadge(state) {
  if (OPEN_STATES.includes(state)) return badge(state, "warn");
  return badge(state, ["active", "done"].includes(state) ? "good" : "plain");
}

function approvals({ needs, waiting_for: nodes }) {
  const quorum = ({ approved, threshold, approvers }) => {
    const bar = el("progress", { max: threshold, value: approved });
    return el("div", bar, `${approved} of ${threshold} `, muted(`from ${approvers.join(", ")}`));
  };
  return [needs.map(quorum), nodes.length > 0 && muted(`Waiting for ${nodes.join(", ")}`)];
}

const actionCells = (action) => [
  link(code(shortId(action.id)), "governance", { action: action.id }),
  action.kind,
  action.namespace,
  stateBadge(action.state),
];

function closedActions(actions) {
  const newest = actions.toSorted((a, b) => b.changed_at_ms - a.changed_at_ms).slice(0, CLOSED_COUNT_MAX);
  const row = (action) => [...actionCells(action), action.proposer, time(action.changed_at_ms)];
  const headings = ["Action", "Kind", "Namespace", "State", "Proposer", "Last change"];
  const cut = actions.length > newest.length && cutNotice(`newest ${newest.length} actions`, "See `hive policy history`.");
  return actions.length > 0 && card("Closed actions", table(headings, newest.map(row)), cut);
}

function actionTable(actions) {
  const row = (action) => [...actionCells(action), approvals(action), time(action.expires_at_ms)];
  return table(["Action", "Kind", "Namespace", "State", "Approvals", "Expires"], actions.map(row));
}

/** A JSON value of any shape, as nested lists. */
function describe(value) {
  if (Array.isArray(value)) return value.map((each, at) => [at > 0 && ", ", describe(each)]);
  if (value === null || typeof value !== "object") return value === "" ? "" : isolated(String(value ?? ""));
  return facts(Object.fromEntries(Object.entries(value).map(([k, v]) => [k, describe(v)])));
}

function policyTable(policies) {
  const row = ({ namespace, state, epoch, source, settings: { description, rules, ...rest } }) => [
    [el("strong", namespace), el("div.muted", isolated(description))],
    stateBadge(state),
    epoch,
    [
      describe(rest),
      rules && el("pre", rules),
      el("details", el("summary", "Policy file"), el("pre", source)),
    ],
  ];
  const keys = policies.map(({ namespace, epoch }) => `${namespace} ${epoch}`);
  return table(["Namespace", "State", "Version", "Settings"], policies.map(row), keys);
}

function voterTable(voters) {
  const row = ({ name, org, region, role, connected }) => [
    name,
    org,
    region,
    badge(role, role === "leader" ? "good" : "plain"),
    connected ? "connected" : muted("none"),
  ];
  return table(["Node", "Organisation", "Region", "Role", "Stream"], voters.map(row));
}

/** A delta's body in full: its words, fields and `current` marks, then what `entry` does not draw. */
function bodyDetails(body, current = {}) {
  const { title, text, subject, relation, object, source, kind, tags, metadata, ...coded } = body;
  const { valid_from_ms: from, valid_until_ms: until, expires_at_ms, created_at_ms, ...other } = coded;
  const { confidence_ppm: ppm, key, ...rest } = other;
  const item = {
    ...current,
    ...{ title, text, subject, relation, object, source, tags, metadata, expires_at_ms },
    memory_kind: kind,
    key: key?.[0],
    confidence: ppm >= 0 ? ppm / 1e6 : null,
    valid_from: bound(from),
    valid_until: bound(until),
    is_cut: false,
  };
  const unworded = { ...rest, dated: created_at_ms && time(created_at_ms) };
  const filled = Object.entries(unworded).filter(([, value]) => isFilled(value));
  return [(text || relation || current.state || until) && entry(item), describe(Object.fromEntries(filled))];
}

/** A bound is in ms, where 0 is open, or in a list that is empty if it is open. */
const bound = (ms) => (Array.isArray(ms) ? ms[0] : ms || undefined);
const isFilled = (value) => (typeof value === "object" ? Object.keys(value ?? {}).length : value);

async function targetTable(page, targets) {
  const stored = targets.filter((each) => each.body && each.kind !== "pending write");
  const entries = await readEntries(page, stored.map((each) => each.id));
  const row = ({ id, kind, author, body }) => [
    idLink(id),
    kind,
    author,
    body ? bodyDetails(body, entries.get(id)) : muted("Not stored on this node."),
  ];
  return table(["Id", "Kind", "Author", "Content"], targets.map(row));
}

async function review(page, id) {
  const action = await page.call("policy_action", { id });
  const vote = ({ by, approves, comment }) =>
    el("div", voteBadge(approves), ` ${by} `, muted(isolated(comment)));
  const command = (verb) => el("div", code(`hive policy ${verb} ${action.id.slice(0, 16)}`));
  const details = facts({
    Proposer: action.proposer,
    Proposed: time(action.proposed_at_ms),
    Approvals: approvals(action),
    Votes: action.votes.map(vote),
    Note: action.note,
    "To decide": action.state === "pending" && ["approve", "reject"].map(command),
  });
  const absence = OPEN_STATES.includes(action.state)
    ? "The content is not available on this node."
    : "The action is decided, so its content is no longer kept.";
  const content = action.source
    ? el("pre", action.changes?.diff || action.source)
    : (action.content?.map((body) => bodyDetails(body)) ?? muted(absence));
  return [
    link("← Governance", "governance"),
    action.changes?.warnings.map((warning) => notice(warning)),
    card([`${action.kind} in ${action.namespace} `, stateBadge(action.state)], details),
    card("Proposed change", content),
    action.erases && card("This forget would erase", await targetTable(page, action.erases)),
  ];
}
