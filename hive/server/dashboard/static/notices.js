// What the node says about a result. `Page` shows these for every answer of every view.

import { el, message, number, quoted } from "./dom.js";
import { entityButton } from "./entities.js";

/** As for `hive recall`: a node that has been out of contact for longer says so. */
const DISCONNECTED_MS = 900_000;

export const notice = (text, ...more) => el("p.notice", message(text), more);

/** `shown` is like "nearest 200 links". */
export const cutNotice = (shown, advice = "") => notice(`Only the ${shown} are shown. ${advice}`);

export function noticesOf(page, answers) {
  const results = answers.flatMap((answer) => [answer, answer.recall ?? {}]);
  const texts = new Set(results.flatMap(sentencesOf).filter(Boolean));
  return [[...texts].map((text) => notice(text)), results.map((each) => linksLeftOut(page, each))];
}

function sentencesOf({ warnings = [], match, links, evidence_incomplete, freshness_age_ms: ageMs }) {
  const advice = links?.length ? "see the links" : "hive may not know the answer";
  return [
    ...warnings,
    match === "weak" && `No memory is a strong match: ${advice}.`,
    evidence_incomplete && `Disputes and links may be missing: ${evidence_incomplete}`,
    ageMs > DISCONNECTED_MS &&
      `This node has been disconnected for ${number(Math.floor(ageMs / 60e3))} min and may be ` +
        "missing recent writes, forgets and revocations. See `hive doctor`.",
  ];
}

function linksLeftOut(page, { links_truncated: isCut, more_links: more = [] }) {
  const list = ({ entity, relation }) => {
    const all = entityButton(page, "more", { entity, relation }, { depth: 1, same_relation: 1 });
    return [" ", quoted(entity), " has ", all, " ", quoted(relation), " links."];
  };
  return isCut && notice("Related links were left out. Graph lists all of an entity.", more.map(list));
}
