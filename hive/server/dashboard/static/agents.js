// This node's agents, a page at a time.

import { badge, card, code, el, empty, filters, link, muted, table, time } from "./dom.js";

const PAGE_COUNT = 100;

export function agents(page) {
  page.add(filters(page, "Show", [["name", "Name starts with"], ["assertion", "Assertion"]], {}));
  return page.live(async () => {
    const { name, assertion, after } = page.params;
    const found = await page.call("agents", { prefix: name, assertion, after, limit: PAGE_COUNT });
    const headings = ["Agent", "State", "Rights", "Assertions", "Key", "Last call"];
    return [
      found.agents.length
        ? card("Agents of this node", table(headings, found.agents.map(row)))
        : empty("No agents match."),
      found.next && link("Next page", "agents", { name, assertion, after: found.next }),
    ];
  });
}

function state({ revoked, valid }) {
  if (revoked) return badge("revoked", "bad");
  return valid ? badge("valid", "good") : badge("expired");
}

function row(agent) {
  const right = ({ prefix, actions }) => el("div", code(prefix), " ", muted(actions.join(", ")));
  return [
    link(agent.name, "lineage", { author: agent.inception }),
    state(agent),
    agent.capabilities.map(right),
    agent.assertions.join(", "),
    agent.key,
    agent.last_use_ms ? time(agent.last_use_ms) : muted("never"),
  ];
}
