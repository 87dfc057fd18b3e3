// Labelled digests and Merkle trees.

import { createHash } from "node:crypto";
import { decodeRecord, hex } from "./encoding.mjs";

export const sha256 = (data) => createHash("sha256").update(data, "hex").digest("hex");
export const digest = (label, data) => sha256(hex(`${label}\0`) + data);
export const recordId = (type, fields) => digest(type.label, type.write(fields));

export function recordWithId(types, body) {
  const record = decodeRecord(types, body);
  return { ...record, id: digest(record.label, body) };
}

const leafHash = (leaf) => sha256(`00${leaf}`);
const innerHash = (left, right) => sha256(`01${left}${right}`);

export function merkleRoot(leaves) {
  if (leaves.length === 0) return sha256("");
  if (leaves.length === 1) return leafHash(leaves[0]);
  let split = 1;
  while (2 * split < leaves.length) split *= 2;
  return innerHash(merkleRoot(leaves.slice(0, split)), merkleRoot(leaves.slice(split)));
}

/** The side of each sibling on the path from a leaf to the root. */
export function siblingSides(index, count) {
  const sides = [];
  for (let last = count - 1n; last > 0n; index /= 2n, last /= 2n) {
    if (index % 2n === 1n) sides.push("left");
    else if (index < last) sides.push("right");
  }
  return sides;
}

/** The root that `path` leads to, or undefined if the path does not fit the position. */
export function rootFrom(leaf, index, count, path) {
  const sides = siblingSides(index, count);
  if (index < 0n || index >= count || sides.length !== path.length) return undefined;
  const climb = (hash, sibling, i) => (sides[i] === "left" ? innerHash(sibling, hash) : innerHash(hash, sibling));
  return path.reduce(climb, leafHash(leaf));
}
