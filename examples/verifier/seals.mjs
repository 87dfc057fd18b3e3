// The seals of revocations, inline and paged.

import { digest, merkleRoot, siblingSides } from "./digests.mjs";
import { isAscending } from "./encoding.mjs";
import { SealEntry } from "./layouts.mjs";

const PAGE_SIZE = 512n;

const rootOf = (entries) => merkleRoot(entries.map(SealEntry.write));
const areSorted = (entries) => isAscending(entries.map((entry) => entry.chain));
const sidesOf = (page) => siblingSides(page.number, (page.root.count + PAGE_SIZE - 1n) / PAGE_SIZE);
const isInRange = (page, log) =>
  sidesOf(page).every((side, i) => (side === "left" ? page.path[i].split <= log : log < page.path[i].split));

export function hasValidSeal({ version, seal, seal_root }) {
  if (!areSorted(seal)) return false;
  return version === 1n ? rootOf(seal) === seal_root : seal.every(({ head }) => head === digest("hive/kept-copy", ""));
}

export function isValidPage({ signatures, page }, revocation) {
  const sides = sidesOf(page);
  const remaining = page.root.count - PAGE_SIZE * page.number;
  const climb = (hash, { split, sibling }, i) =>
    digest("hive/head-split", split + (sides[i] === "left" ? sibling + hash : hash + sibling));
  return (
    signatures.length === 0 &&
    page.root.digest === revocation.seal_root &&
    page.root.count === revocation.seal_count && // Only a version 2 revocation has this field.
    remaining > 0n &&
    BigInt(page.entries.length) === (remaining < PAGE_SIZE ? remaining : PAGE_SIZE) &&
    areSorted(page.entries) &&
    page.path.length === sides.length &&
    page.path.reduce(climb, rootOf(page.entries)) === revocation.seal_root &&
    page.entries.every((entry) => isInRange(page, entry.chain))
  );
}

/** "inside", "outside" or "unknown", given the admitted `seal-page` records. */
export function placeInSeal(delta, revocation, pages) {
  const decides = (record) => record.revocation === revocation.id && isInRange(record.page, delta.log);
  const entries = revocation.version === 1n ? revocation.seal : pages.find(decides)?.page.entries;
  if (!entries) return "unknown";
  const entry = entries.find(({ chain }) => chain === delta.log);
  if (!entry || delta.sequence > entry.last_sequence) return "outside";
  return delta.sequence < entry.last_sequence || delta.id === entry.head ? "inside" : "outside";
}
