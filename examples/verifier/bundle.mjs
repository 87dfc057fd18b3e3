// A bundle: its framing, its forks and forgets, and the result.

import { FORGET, deltaRefusal, isSignedByAuthor, isVoid, permits, readDelta } from "./deltas.mjs";
import { digest, sha256 } from "./digests.mjs";
import { bigEndian, decode, decodeRecord, expect, hex, isAscending, unlessMalformed } from "./encoding.mjs";
import { Bundle, ForgetBody, ForkProof } from "./layouts.mjs";
import { judgeRecords, readRecord } from "./records.mjs";
import { FORGET_ANY } from "./rights.mjs";

const MAGIC = "HIVE BUNDLE 1\n";
const MAX_SIZE = 255 * 2 ** 20; // In hexadecimal, a larger file would not fit in a string.
const NOT_CHECKED = [
  "that no later delta, log, forget, fork or revocation was left out",
  "that a policy allowed each write, and that parents, residency and expiry were obeyed",
  "the true time of a write, which is its writer node's word",
  "that a sealed delta is an ancestor of the seal's head, unless its log reaches the head without a gap",
  "the layout and meaning of bodies, other than the targets of a forget",
];

export const isBundle = (file) => file.toString("latin1", 0, MAGIC.length) === MAGIC;

/** A key that sorts by log id, then by sequence. */
const position = ({ log, sequence }) => log + bigEndian(sequence, 8);

export function verifyBundle(file, federation, nowMs) {
  expect(file.length <= MAX_SIZE, "this verifier reads bundles of at most 255 MiB");
  const checksum = hex(file.subarray(MAGIC.length, MAGIC.length + 32));
  const content = hex(file.subarray(MAGIC.length + 32));
  expect(sha256(content) === checksum, "the checksum does not match");
  const bundle = decode(Bundle, content);
  const records = bundle.records.map(readRecord);
  expect(new Set(records.map(({ id }) => id)).size === records.length, "a record is repeated");
  const { trust, refusals } = judgeRecords(records, federation, nowMs);
  const deltas = bundle.deltas.map((data) => readDelta(data, trust));
  expect(isAscending(deltas.map((delta) => position(delta) + delta.id)), "deltas are out of order");
  expect(isAscending(bundle.forks.map((data) => digest("fork", data))), "fork proofs are out of order");
  const pairs = [...bundle.forks.map((data) => readForkProof(data, trust)), ...collisions(deltas)];
  const forks = pairs.filter((pair) => provesFork(pair, federation)).map(([first]) => first);

  const { reasons, gapCount } = judgeDeltas(deltas, forks, trust);
  const forgotten = forgottenAmong(deltas.filter((delta) => !reasons.has(delta) && !isVoid(delta)));
  return {
    is_valid: deltas.length > 0 && refusals.length === 0 && reasons.size === 0,
    gap_count: gapCount,
    records: refusals,
    deltas: deltas.map((delta) => reasons.get(delta) ?? verdict(delta, forgotten)),
    not_checked: NOT_CHECKED,
  };
}

function readForkProof(data, trust) {
  const pair = Object.values(decode(ForkProof, data)).map((half) => readDelta(half, trust));
  const [first, second] = pair;
  expect(!pair.some((delta) => delta.body || delta.hasReceipt), "a fork proof has a body or a receipt");
  expect(first.federation === second.federation && position(first) === position(second), "a fork proof has unrelated deltas");
  expect(first.id < second.id, "a fork proof's deltas are out of order");
  return pair;
}

function* collisions(sortedDeltas) {
  let first;
  for (const delta of sortedDeltas) {
    if (first && position(first) === position(delta)) yield [first, delta];
    else first = delta;
  }
}

function provesFork([first, second], federation) {
  const isAuthentic = (delta) =>
    delta.federation === federation && delta.authorChain?.identity === delta.author && isSignedByAuthor(delta);
  return isAuthentic(first) && isAuthentic(second) && first.authorChain.generation === second.authorChain.generation;
}

function judgeDeltas(deltas, forks, trust) {
  const accepted = new Map();
  const reasons = new Map();
  let gapCount = 0;
  for (const delta of deltas) {
    const preceding = accepted.get(position({ log: delta.log, sequence: delta.sequence - 1n }));
    const reason = deltaRefusal(delta, preceding, forks, trust);
    if (reason) {
      reasons.set(delta, reason);
    } else {
      accepted.set(position(delta), delta);
      if (delta.sequence > 1n && !preceding) gapCount += 1;
    }
  }
  return { reasons, gapCount };
}

function forgottenAmong(deltas) {
  const byId = new Map(deltas.map((delta) => [delta.id, delta]));
  const forgotten = new Set();
  for (const forget of deltas.filter(({ kind }) => kind === FORGET)) {
    const body = unlessMalformed(() => decodeRecord([ForgetBody], forget.body));
    for (const id of body?.targets ?? []) {
      if (byId.has(id) && applies(forget, byId.get(id))) forgotten.add(id);
    }
  }
  return forgotten;
}

const applies = (forget, target) =>
  target.kind < FORGET &&
  forget.namespace === target.namespace &&
  (forget.author === target.author || permits(forget, FORGET_ANY)) &&
  (!target.body || forget.authorChain.org.inception === target.authorChain.org.inception);

function verdict(delta, forgotten) {
  if (isVoid(delta)) return "void";
  if (forgotten.has(delta.id)) return "forgotten";
  return delta.body ? "valid" : "missing";
}
