// Element builders. Strings always become text nodes; nothing in the dashboard parses HTML.

import { keyed } from "./patch.js";

/** A table cell with a longer word may break it, instead of widening the table. */
const LONG_WORD = /\S{24}/;

/** The nodes among nested children. Conditions that were false are left out. */
export const present = (children) =>
  children
    .flat(Infinity)
    .filter((child) => child || child === 0)
    .map((child) => (child instanceof Node ? child : new Text(child)));

/** `el("p.muted", {title: "…"}, child, …)`. The properties are optional. */
export function el(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag);
  element.classList.add(...classes);
  if (children[0]?.constructor === Object) Object.assign(element, children.shift());
  return fill(element, children);
}

export function fill(element, ...children) {
  element.replaceChildren(...present(children));
  return element;
}

export function href(view, params = {}) {
  const query = String(new URLSearchParams(Object.entries(params).filter(([, value]) => value)));
  return `#/${view}${query && "?"}${query}`;
}

export const link = (text, view, params) => el("a", { href: href(view, params) }, text);
export const badge = (text, tone = "plain") => el(`span.badge.${tone}`, text);
export const muted = (...text) => el("span.muted", text);
export const code = (text) => el("code", text);
export const empty = (...text) => el("p.empty", text);
/** Users' text within a line. It has its own direction, so it cannot reorder what is around it. */
export const isolated = (...text) => el("bdi", { dir: "auto" }, text);
export const quoted = (text) => ["“", isolated(text), "”"];
export const isRightToLeft = (text) => isolated(text).matches(":dir(rtl)");
export const card = (title, ...body) => el("section.card", el("h2", title), body);
export const number = (value) => value.toLocaleString("en");
export const plural = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`;
export const shortId = (id) => id.slice(0, 12);

/** One of hive's own messages. They put commands in backticks, and a user's input in quotes. */
export function message(text) {
  const parts = text.split(/(`[^`]+`|(?<!\w)(?:'[^']*'|"[^"]*"))/);
  return parts.map((part, at) => (at % 2 && part.startsWith("`") ? code(part.slice(1, -1)) : part));
}

/** An author may sign a time that `Date` cannot represent. */
export function time(value) {
  const date = new Date(value);
  return isNaN(date) ? String(value) : `${date.toISOString().slice(0, -5).replace("T", " ")} UTC`;
}

/** A length of time in its largest unit, such as "3 days". */
export function duration(ms) {
  const units = [[86400e3, "day"], [3600e3, "hour"], [60e3, "minute"], [1e3, "second"]];
  const [size, name] = units.find(([each]) => ms >= 2 * each) ?? units.at(-1);
  return plural(Math.round(ms / size), name);
}

/** A narrow window shows each row as a list, with its headings. `keys` identify the rows. */
export function table(headings, rows, keys = []) {
  function cell(content, column) {
    const element = el("td", el("div", content));
    element.dataset.heading = headings[column];
    element.classList.toggle("long", LONG_WORD.test(element.textContent));
    return element;
  }
  function row(cells, at) {
    const element = el("tr", cells.map(cell));
    return keys[at] ? keyed(keys[at], element) : element;
  }
  const head = el("thead", el("tr", headings.map((heading) => el("th", heading))));
  return el("div.scroll", el("table", head, el("tbody", rows.map(row))));
}

/** A definition list without the empty values. */
export function facts(values) {
  const given = Object.entries(values).filter(([, value]) => present([value]).length);
  return el("dl", given.map(([name, value]) => [el("dt", name), el("dd", value)]));
}

/** Links to the first and the next page of a list whose cursor is the parameter `name`. */
export function pager({ view, params }, name, next, [firstLabel, nextLabel]) {
  const links = [
    params[name] && link(firstLabel, view, { ...params, [name]: "" }),
    next && link(nextLabel, view, { ...params, [name]: next }),
  ];
  return links.some(Boolean) && el("div.row.pager", links);
}

export function stats(values) {
  const stat = ([name, value]) => el("div.card", muted(name), el("strong", value));
  return el("div.stats", Object.entries(values).map(stat));
}

/**
 * A form that puts its fields, given as `[name, label, input properties]`, in the address.
 * A field with `rows` has several lines.
 */
export function filters(page, action, fields, kept = page.params) {
  function onsubmit(event) {
    event.preventDefault();
    const values = [...new FormData(event.target)].map(([name, value]) => [name, value.trim()]);
    page.go({ ...kept, ...Object.fromEntries(values) });
  }
  function field([name, label, properties]) {
    const value = page.params[name] ?? "";
    const tag = properties?.rows ? "textarea" : "input";
    return el("label", label, el(tag, { name, value, dir: "auto", ...properties }));
  }
  const button = el("button.primary", action);
  return el("form", { onsubmit, autocomplete: "off" }, fields.map(field), button);
}
