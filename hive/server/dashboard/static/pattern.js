// A pattern query: its rows, and the signed links that prove the selected row.

import {
  card, code, el, empty, filters, isolated, muted, number, plural, quoted, shortId, table,
} from "./dom.js";
import { entityButton } from "./entities.js";
import { linkTable } from "./entry.js";
import { idLink, isId } from "./evidence.js";
import { SCOPE_FIELDS, scopeOf } from "./graph_form.js";
import { LinkDiagram } from "./link_diagram.js";
import { cutNotice, notice } from "./notices.js";
import { author } from "./provenance.js";

const EXAMPLE = "?who works_at ?firm\n?firm part_of+ Acme";

const lines = (text = "") => text.split("\n").map((line) => line.trim()).filter(Boolean);

/** As in `hive kg match`, a pattern with options of its own, or a list of patterns, is JSON. */
function parsed(line) {
  try {
    return /^[{[].*[}\]]$/.test(line) ? JSON.parse(line) : line;
  } catch {
    const hint = "put a name with brackets in double quotes";
    throw Object.assign(new Error(`'${line}' is not valid JSON`), { hint });
  }
}

export function pattern(page) {
  const lined = { rows: 3, spellcheck: false };
  const form = filters(page, "Run", [
    ["match", "Patterns, one on each line", { ...lined, placeholder: EXAMPLE, autofocus: true }],
    ["optional", "Optional", lined],
    ["without", "Without", lined],
    ...SCOPE_FIELDS,
  ]);
  page.add(form);
  if (!lines(page.params.match).length) {
    const advice = ["Enter a subject, a relation and an object, such as ", code('?svc depends_on+ "Acme SDK"')];
    return page.liveStored(() => empty(advice));
  }
  const diagram = new LinkDiagram(page);
  return page.liveStored(() => results(page, diagram));
}

async function results(page, diagram) {
  const { params } = page;
  const patterns = ["match", "optional", "without"].map((name) => [name, lines(params[name]).map(parsed)]);
  const { matches, links, warnings = [] } = await page.call("dashboard_match", {
    ...Object.fromEntries(patterns),
    ...scopeOf(params),
  });
  const { rows, row_count: total } = matches;
  if (!rows.length) return [notices(matches, warnings), deadEnd(page, matches)];
  const keys = rowKeys(matches.proofs);
  const selected = Math.max(0, keys.indexOf(page.place.state.row));
  const title = [plural(total, "row"), muted(matches.final && " · final", " · digest ", code(shortId(matches.digest)))];
  return [
    notices(matches, warnings),
    matches.truncated && cutNotice(`first ${rows.length} of ${number(total)} rows`, "See `hive kg match`."),
    el("section.card.rows", el("h2", title), rowTable(page, matches, keys, selected)),
    await proof(page, diagram, matches, links, selected, keys[selected]),
  ];
}

/** A row's cells are stored text, so it is known by the ids of its proof. Rows can share a proof. */
function rowKeys(proofs) {
  const keys = proofs.map((ids) => ids.map(shortId).join("-"));
  return keys.map((key, at) => `${key} ${keys.slice(0, at).filter((other) => other === key).length}`);
}

/** The page already shows the causes that are among the answer's `warnings`. */
function notices({ complete, incomplete_because: causes = [], evidence_incomplete: gap }, warnings) {
  const others = causes.filter((cause) => !warnings.includes(cause));
  return [
    !complete && notice(["Incomplete: this node lacks some of the links.", ...others].join(" ")),
    gap && notice(`Disputes may be missing: ${gap}`),
  ];
}

function deadEnd(page, { unmatched, other_relations: relations = [], suggestions }) {
  const { prefix } = page.params;
  const name = (each) => entityButton(page, isolated(each.name), { entity: each.name }, { prefix });
  const cause = unmatched && [
    ` ${unmatched.place}`,
    unmatched.pattern && [" (", code(isolated(unmatched.pattern)), ")"],
    `: ${unmatched.cause}.`,
  ];
  return [
    empty("No rows found.", cause),
    relations.length > 0 &&
      el("div.row", muted("Relations to try:"), relations.map((each) => code(isolated(each.relation)))),
    suggestions.length > 0 && el("div.row", muted("Similar names:"), suggestions.map(name)),
  ];
}

function rowTable(page, { columns, rows }, keys, selected) {
  function cell(value) {
    if (value === null) return muted("none");
    return isId(value) ? idLink(value) : isolated(value);
  }
  function button(at) {
    function onclick() {
      page.place.state.row = keys[at];
      page.refresh();
    }
    return el("button.link", { onclick, ariaPressed: String(at === selected) }, `Row ${at + 1}`);
  }
  return table(["Proof", ...columns], rows.map((cells, at) => [button(at), ...cells.map(cell)]), keys);
}

async function proof(page, diagram, { columns, rows, proofs, aliases = [] }, allLinks, selected, scene) {
  const title = `Proof of row ${selected + 1}`;
  const links = proofs[selected].map((id) => allLinks.find((each) => each.id === id));
  if (!links.length) return card(title, muted("It holds without any link."));
  const highlighted = new Map();
  for (const [at, name] of rows[selected].entries()) {
    highlighted.set(name, [highlighted.get(name), columns[at]].filter(Boolean).join(" "));
  }
  const { prefix, valid_at, as_of } = page.params;
  const params = { prefix, valid_at, as_of };
  const onSelect = (link) => diagram.select(link);
  return [
    await diagram.showing({ links, highlighted, params, scene }),
    card(title, linkTable(links, { params, onSelect }), aliases.map((alias) => aliasNote(alias, links))),
  ];
}

/** An alias belongs to a proof if it gave one of the links' ends its canonical name. */
function aliasNote(alias, links) {
  const ends = links.filter(({ org }) => org === alias.org).flatMap((link) => [link.subject, link.object]);
  const used = alias.aliases.filter((name) => ends.includes(name));
  return used.map((name) =>
    el("p.alias", quoted(name), " means ", quoted(alias.entity), ", says ", author(alias), " in ", idLink(alias.id)),
  );
}
