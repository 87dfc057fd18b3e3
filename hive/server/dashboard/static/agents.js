// This node's agents and, on an issuer, those of the organisation's other nodes.

import { badge, card, code, el, empty, filters, link, muted, pager, table, time } from "./dom.js";

const PAGE_COUNT = 100;
const HEADINGS = ["Agent", "State", "Rights", "Assertions"];

export function agents(page) {
  page.add(filters(page, "Show", [["name", "Name starts with"], ["assertion", "Assertion"]], {}));
  return page.live(async () => {
    const cards = await Promise.all([ownAgents(page), otherAgents(page)]);
    return cards.some(Boolean) ? cards : empty("No agents match.");
  });
}

async function ownAgents(page) {
  const { rows, links } = await listed(page, "agents", "after");
  const lastCall = (agent) => (agent.last_use_ms ? time(agent.last_use_ms) : muted("never"));
  const cells = rows.map((agent) => [...row(agent), agent.key, lastCall(agent)]);
  const headings = [...HEADINGS, "Key", "Last call"];
  return (rows.length > 0 || links) && card("Agents of this node", table(headings, cells), links);
}

async function otherAgents(page) {
  const { rows, links } = await listed(page, "other_agents", "others_after");
  const cells = rows.map((agent) => [...row(agent), agent.node ?? muted("unknown")]);
  const headings = [...HEADINGS, "Node"];
  return (rows.length > 0 || links) && card("Agents of other nodes", table(headings, cells), links);
}

/** One page of a list. Each list has its own cursor in the address. */
async function listed(page, only, cursorName) {
  const { name: prefix, assertion, [cursorName]: after } = page.params;
  const found = await page.call("agents", { prefix, assertion, after, only, limit: PAGE_COUNT });
  const links = pager(page, cursorName, found.next, ["First page", "Next page"]);
  return { rows: found[only], links };
}

function state({ revoked, valid }) {
  if (revoked) return badge("revoked", "bad");
  return valid ? badge("valid", "good") : badge("expired");
}

function right({ prefix, actions, regions, assertions }) {
  const terms = [
    actions.join(", "),
    regions.length > 0 && ` from ${regions.join(", ")}`,
    assertions.length > 0 && ` asserting ${assertions.join(", ")}`,
  ];
  return el("div", prefix ? code(prefix) : "everywhere", " ", muted(terms));
}

const row = (agent) => [
  link(agent.name, "lineage", { author: agent.inception }),
  state(agent),
  agent.capabilities.map(right),
  agent.assertions.join(", "),
];
