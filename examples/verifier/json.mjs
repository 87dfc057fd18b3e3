// Strict and canonical JSON. JSON.parse alone would hide repeated keys and round large integers.

import { Malformed, expect } from "./encoding.mjs";

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]|[\w.+-]+/g;
const MAX_DEPTH = 64;

export const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** JSON starts with a byte order mark or with ASCII, so the first bytes show its encoding. */
function decodeText(file) {
  const start = file.toString("hex", 0, 4);
  if (/^0000|^....0000/.test(start)) {
    let text = "";
    for (let at = 0; at < file.length; at += 4) {
      text += String.fromCodePoint(start.startsWith("0000") ? file.readUInt32BE(at) : file.readUInt32LE(at));
    }
    return text.replace(/^\ufeff/, "");
  }
  let encoding = "utf-8";
  if (/^feff|^00/.test(start)) encoding = "utf-16be";
  if (/^fffe|^..00/.test(start)) encoding = "utf-16le";
  return new TextDecoder(encoding, { fatal: true }).decode(file);
}

/** Integers become BigInts, and other numbers stay Numbers. */
export function parseJson(file) {
  let text;
  try {
    text = decodeText(file);
    JSON.parse(text); // Checks the syntax, so that readValue can ignore commas and colons.
  } catch (error) {
    throw new Malformed(`neither a version 1 bundle nor JSON: ${error.message}`);
  }
  return readValue(text.match(TOKEN).reverse(), 0);
}

function readValue(tokens, depth) {
  expect(depth <= MAX_DEPTH, "the JSON is nested too deeply");
  const token = tokens.pop();
  if (token !== "[" && token !== "{") return /^-?\d+$/.test(token) ? BigInt(token) : JSON.parse(token);
  const value = token === "[" ? [] : Object.create(null);
  while (!["]", "}"].includes(tokens.at(-1))) {
    const key = token === "[" ? value.length : JSON.parse(tokens.pop());
    expect(!(key in value), `the key '${key}' is repeated`);
    value[key] = readValue(tokens, depth + 1);
  }
  tokens.pop();
  return value;
}

export const escapeNonAscii = (json) =>
  json.replace(/[\u007f-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);

const codePoints = (key) => Array.from(key, (char) => char.codePointAt(0).toString(16).padStart(6, "0")).join("");

export function canonicalJson(value) {
  expect(typeof value !== "number", "a number with a fraction or an exponent has no canonical form");
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(",")}]`;
  if (!isObject(value)) return escapeNonAscii(JSON.stringify(value));
  const keys = Object.keys(value).sort((a, b) => (codePoints(a) < codePoints(b) ? -1 : 1));
  return `{${keys.map((key) => `${canonicalJson(key)}:${canonicalJson(value[key])}`).join(",")}}`;
}
