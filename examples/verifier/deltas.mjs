// The rules for a delta, in the order of the specification.

import { digest, recordId, recordWithId, rootFrom } from "./digests.mjs";
import { decode, unlessMalformed } from "./encoding.mjs";
import { Batch, Delta, Header, Log, Receipt, ReceiptProof } from "./layouts.mjs";
import { ACTION_OF_KIND, areWithin, covers } from "./rights.mjs";
import { placeInSeal } from "./seals.mjs";
import { isSigned } from "./signatures.mjs";
import { CLOCK_SKEW_MS } from "./trust.mjs";

export const FORGET = 6n;
const READS = 7n;
const SEGMENT = /^[a-z0-9]([a-z0-9._-]{0,62}[a-z0-9])?$/;
const NO_PREVIOUS = "00".repeat(32);

/** The header's fields with the rest of the delta. `receipt` is undefined if it is empty or malformed. */
export function readDelta(data, trust) {
  const parts = decode(Delta, data);
  const header = recordWithId([Header], parts.header);
  const receipt = unlessMalformed(() => {
    const proof = decode(ReceiptProof, parts.receipt);
    return { ...recordWithId([Receipt], proof.body), proof };
  });
  return {
    ...header,
    log: digest("hive/chain", Log.write(header)),
    proof: parts.proof,
    body: parts.body,
    hasReceipt: parts.receipt !== "",
    receipt,
    authorChain: trust.chain(header.leaf),
    writerChain: trust.chain(receipt?.node_record),
  };
}

export const isVoid = ({ epochs, lease, receipt }) => epochs.join() !== receipt.epochs.join() || lease !== receipt.lease;

export const permits = ({ authorChain, writerChain, namespace, receipt }, action) =>
  authorChain.leaf.capabilities.some(
    ({ actions, prefix, regions, not_after_ms }) =>
      (actions & action) !== 0n &&
      covers(prefix, namespace) &&
      areWithin([writerChain.leaf.region], regions) &&
      not_after_ms >= receipt.admitted_at_ms,
  );

export function isSignedByAuthor({ id, federation, log, sequence, proof, authorChain }) {
  const [key] = authorChain.leaf.keys;
  const { signature, first_sequence, count, path } = proof;
  if (count === 1n) return false;
  if (count === 0n) return isSigned(key, "delta", id, signature);
  const root = rootFrom(id, sequence - first_sequence, count, path);
  if (!root) return false;
  return isSigned(key, "batch", recordId(Batch, { federation, chain: log, first_sequence, count, root }), signature);
}

function isCovered(delta) {
  const { leaf, identity } = delta.authorChain;
  if (identity !== delta.author) return false;
  if (delta.kind === READS) return leaf.label === "node" && identity === delta.writer;
  return ["agent", "session"].includes(leaf.label) && permits(delta, ACTION_OF_KIND[delta.kind]);
}

const hasOwnReceipt = ({ id, federation, writer, writerChain, receipt }) =>
  writerChain.leaf.label === "node" &&
  writerChain.identity === writer &&
  receipt.node === writer &&
  receipt.federation === federation &&
  receipt.root === rootFrom(id, receipt.proof.index, receipt.count, receipt.proof.path);

const isQuarantinedBy = (delta, fork) =>
  fork.log === delta.log && fork.sequence <= delta.sequence && fork.authorChain.generation >= delta.authorChain.generation;

/** The reason of the first broken rule, or undefined. `forks` has one delta of each proven fork. */
export function deltaRefusal(delta, preceding, forks, trust) {
  const { namespace, receipt, authorChain, writerChain } = delta;
  const segments = namespace.split("/");
  if (delta.hasReceipt && !receipt) return "malformed";
  if (delta.federation !== trust.federation) return "wrong_federation";
  if (segments.length > 8 || !segments.every((segment) => SEGMENT.test(segment))) return "bad_namespace";
  if (!receipt) return "receipt_missing";
  if (!authorChain || !writerChain) return "chain_unknown";
  if (!isCovered(delta)) return "not_covered";
  if (!hasOwnReceipt(delta)) return "receipt_foreign";

  const timestampMs = delta.hlc / 65_536n;
  const times = [timestampMs, receipt.admitted_at_ms];
  if (!times.every((atMs) => trust.isValidAt(authorChain, namespace, atMs))) return "leaf_not_valid";
  if (!trust.isValidAt(writerChain, namespace, receipt.admitted_at_ms)) return "writer_not_valid";
  if (timestampMs > receipt.admitted_at_ms + CLOCK_SKEW_MS) return "stamp_ahead";
  if (times.some((atMs) => atMs > trust.nowMs + CLOCK_SKEW_MS)) return "from_the_future";

  const revocations = [...trust.revocationsOf(authorChain), ...trust.revocationsOf(writerChain)];
  const places = revocations.map((revocation) => placeInSeal(delta, revocation, trust.all("seal-page")));
  if (places.includes("outside")) return "revoked";
  if (places.includes("unknown")) return "seal_unknown";
  if (forks.some((fork) => isQuarantinedBy(delta, fork))) return "quarantined";

  if (!isSignedByAuthor(delta)) return "forged_signature";
  if (!isSigned(writerChain.leaf.key, "receipt", receipt.id, receipt.proof.signature)) return "forged_receipt";
  if (delta.body && digest("hive/body", delta.body) !== delta.commitment) return "body_mismatch";
  if (!delta.body && delta.kind === FORGET && !isVoid(delta)) return "body_mismatch";
  if (delta.sequence === 1n && delta.previous !== NO_PREVIOUS) return "broken_chain";
  if (preceding && (delta.previous !== preceding.id || delta.hlc <= preceding.hlc)) return "broken_chain";
}
