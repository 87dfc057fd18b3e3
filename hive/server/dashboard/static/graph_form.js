// What the two modes of the graph view share: the switch between them, and the scope of a query.

import { el, link } from "./dom.js";

export const SCOPE_FIELDS = [
  ["prefix", "Namespace", { placeholder: "all" }],
  ["valid_at", "True at", { placeholder: "any time (ISO 8601)" }],
  ["as_of", "Known as of", { placeholder: "now (ISO 8601)" }],
];

/** Reads the page's own format too. It drops milliseconds, so it means the end of its second. */
const isoTime = (text) => text?.replace(/(:\d\d:\d\d) *UTC$/i, "$1.999").replace(/ *UTC$/i, "") || undefined;

/** The values of `SCOPE_FIELDS`, as arguments of a query. */
export const scopeOf = ({ prefix, valid_at, as_of }) => ({
  prefix,
  valid_at: isoTime(valid_at),
  as_of: isoTime(as_of),
});

export function modeSwitch({ params }) {
  function tab(label, mode) {
    const element = link(label, "graph", { mode, prefix: params.prefix });
    element.ariaCurrent = mode === params.mode ? "true" : null;
    return element;
  }
  return el("div.row.modes", tab("Explore"), tab("Match a pattern", "pattern"));
}
