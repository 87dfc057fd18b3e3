// Namespaces, peers by region, and refusals by ingress step.

import {
  badge, card, code, el, empty, filters, link, message, muted, number, plural, stats, table,
} from "./dom.js";
import { cutNotice, notice } from "./notices.js";

const PEER_TONES = {
  alive: "good", suspect: "warn", dead: "bad", left: "bad", absent: "bad", expired: "bad",
};
const STEPS = [
  "Session and rate limits",
  "Decoding",
  "Canonical encoding",
  "Version and federation",
  "Duplicates",
  "Namespace and capability",
  "Receipt and time",
  "Policy version and lease",
  "Revocation and freshness",
  "Trust chains",
  "Signatures",
  "Log continuity",
  "Policy",
  "Quota and durability",
];

export function namespaces(page) {
  page.add(filters(page, "Show", [["prefix", "Namespace", { placeholder: "all" }]]));
  return page.liveStored(() => namespaceTree(page));
}

const indented = (content, depth) => (depth ? el("div.indent", indented(content, depth - 1)) : content);

async function namespaceTree(page) {
  const found = await page.call("dashboard_namespaces", { prefix: page.params.prefix });
  if (!found.namespaces.length) return empty("This node stores nothing here.");
  const row = (each) => [
    indented(
      link(each.namespace, "search", { prefix: each.namespace }),
      each.namespace.split("/").length - 1,
    ),
    number(each.count),
    [el("progress", { max: found.total, value: each.subtree_count }), number(each.subtree_count)],
    each.holders.join(", "),
    each.regions.join(", ") || muted("anywhere"),
    each.retention_days ? plural(each.retention_days, "day") : muted("unlimited"),
    each.policy ? link(each.policy, "governance") : muted("none"),
  ];
  const headings = ["Namespace", "Memories", "Subtree", "Holders", "Regions", "Retention", "Policy"];
  const title = `${plural(found.total, "memory", "memories")} on this node`;
  const shown = `first ${number(found.namespaces.length)} namespaces`;
  return [
    found.truncated && cutNotice(shown, "Enter a namespace to narrow the list."),
    card(title, table(headings, found.namespaces.map(row))),
  ];
}

export function peers(page) {
  return page.live(async () => {
    const { node, freshness, writes, forks, stalled } = await page.call("dashboard_summary");
    const { peers: met, absent } = await page.call("peers");
    const unmet = absent.filter((member) => !met.some(({ peer }) => peer === member.peer));
    const known = [...met, ...unmet].sort((a, b) => a.name.localeCompare(b.name));
    const regions = [...new Set([node.region, ...known.map((peer) => peer.region).sort()])];
    const headings = ["Node", "Organisation", "State", "Stream", "Reputation", "Address"];
    const own = [node.label, node.org, badge("this node"), "", "", code(node.address)];
    function regionCard(region) {
      const rows = known.filter((peer) => peer.region === region).map(peerRow);
      return card(region, table(headings, region === node.region ? [own, ...rows] : rows));
    }
    return [
      writesNotice(writes, freshness),
      stalled.length > 0 && notice(`No progress: ${stalled.map(describeStall).join("; ")}. Run \`hive doctor\`.`),
      absent.length > 0 && notice(`No contact with: ${absent.map((each) => `${each.org_name}/${each.label}`).join(", ")}.`),
      stats({
        "Known peers": known.length,
        Connected: known.filter((peer) => peer.stream).length,
        "Out of contact": absent.length,
        "Proven forks": forks,
      }),
      el("div.stack.aligned", regions.map(regionCard)),
      known.length
        ? muted("Invalid data lowers a peer's reputation, and with it the peer's rate limit.")
        : empty("No peers are known. Add a machine with ", code("hive invite")),
    ];
  });
}

const describeStall = ({ what, peers }) => `${what} (waiting for ${peers.join(", ")})`;

export function writesNotice({ accepted_in: accepted, refused }, freshness) {
  if (!refused.length) {
    return !freshness.is_fresh && notice("This node may have missed revocations: run `hive doctor`.");
  }
  const where = refused.map((each) => each.namespace).join(", ");
  const rest = accepted.length ? ` They still work in ${accepted.join(", ")}.` : "";
  return notice(`The default agent's writes are refused in ${where}.${rest} \`hive status\` says why.`);
}

/** A member that the node has not met since its start has no address and no reputation. */
function peerRow(peer) {
  const percent = Math.floor(peer.health_permille / 10);
  return [
    peer.label,
    peer.org_name,
    [
      badge(peer.state, PEER_TONES[peer.state]),
      peer.state === "left" && muted(" (it was stopped)"),
      peer.is_shunned && badge("shunned", "bad"),
    ],
    peer.stream ? "connected" : muted("none"),
    peer.address && [el("progress", { max: 100, value: percent }), `${percent}%`],
    peer.address && code(peer.address),
  ];
}

export function refusals(page) {
  return page.live(async () => {
    const all = (await page.call("dashboard_summary")).refusals;
    const sum = (reasons) => reasons.reduce((total, each) => total + each.count, 0);
    const reason = ({ code: name, count, cause, remedy }) =>
      el("p.reason", code(name), ` × ${number(count)}: ${cause} `, muted(message(remedy)));
    const rows = STEPS.map((name, step) => {
      const reasons = all.filter((each) => each.step === step);
      const bar = el("progress", { max: sum(all), value: sum(reasons) });
      return [name, [bar, number(sum(reasons))], reasons.map(reason)];
    });
    const title = `${plural(sum(all), "refusal")} since the node started`;
    return card(title, table(["Check", "Refused", "Reasons"], rows));
  });
}
