// Addresses of entities in the graph view.
//
// A name is stored text, and no erasure can reach the browser's history. So the address of an
// entity that the user follows has no name, but the id of a link and one of its ends:
// `#/graph?link=ID&end=object`. The view reads the name from that link at each refresh.

import { el, isolated, link } from "./dom.js";
import { idLink, isId } from "./evidence.js";

const DIRECTIONS = { subject: "out", object: "in" };
/** How many links are searched for the canonical name at the end of one of them. */
const SEARCHED_COUNT_MAX = 1000;

/** The canonical name at the `subject` or `object` end of a link, if the answer has it. */
export const nameAt = (item, end) => item[`${end}_entity`] ?? item[end];

/** The graph's parameters for the entity at one end of a link. */
export function around(item, end, params = {}) {
  const canonical = nameAt(item, end) !== item[end] ? "1" : "";
  return { ...params, entity: "", link: item.id, end, canonical };
}

/** A link that awaits approval has no id, so its names lead nowhere. */
export function entityName(item, end, params) {
  const name = nameAt(item, end);
  if (isId(name)) return idLink(name);
  return item.id ? link(isolated(name), "graph", around(item, end, params)) : isolated(name);
}

/** Follows a name that came without a link, such as a suggestion, by finding a link that has it. */
export function entityButton(page, label, { entity, relation }, params) {
  async function follow() {
    for (const [end, direction] of Object.entries(DIRECTIONS)) {
      const asked = { entity, relation, direction, prefix: params.prefix, include_invalidated: true };
      const [found] = (await page.ask("kg_query", { ...asked, count: 1 })).links;
      if (found) return page.go(around(found, end, params), "graph");
    }
    throw new Error("That name has no links.");
  }
  return el("button.link", { onclick: () => page.act(follow) }, label);
}

/** The entity and relation that the graph's address selects, or null if its link is erased. */
export async function readCentre(page) {
  const { entity, relation, link: id, end, canonical, same_relation: isSame } = page.params;
  if (entity || !id || !Object.hasOwn(DIRECTIONS, end)) return { entity, relation };
  const delta = await page.call("show", { id });
  if (delta.state !== "live" || !delta.body.relation) return null;
  return {
    entity: canonical ? await canonicalName(page, delta, end) : delta.body[end],
    relation: relation || (isSame && delta.body.relation),
  };
}

async function canonicalName(page, { id, namespace, body }, end) {
  const { links } = await page.call("kg_query", {
    entity: body[end],
    relation: body.relation,
    direction: DIRECTIONS[end],
    prefix: namespace,
    include_invalidated: true,
    count: SEARCHED_COUNT_MAX,
  });
  return nameAt(links.find((each) => each.id === id) ?? body, end);
}
