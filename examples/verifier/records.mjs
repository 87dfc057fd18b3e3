// The rules for a trust record, in the order of the specification.

import { digest, recordWithId } from "./digests.mjs";
import { decode, expect, isAscending } from "./encoding.mjs";
import { Inception, PublicKey, SignedRecord, TRUST_RECORDS } from "./layouts.mjs";
import { areWithin, delegable, narrows } from "./rights.mjs";
import { hasValidSeal, isValidPage } from "./seals.mjs";
import { isSigned, isSound } from "./signatures.mjs";
import { CLOCK_SKEW_MS, DAY_MS, HOUR_MS, Trust } from "./trust.mjs";

const KINDS = {
  root: { signerField: "previous", signers: ["root"], lifeMs: 400n * DAY_MS },
  org: { signerField: "root_record", signers: ["root"], lifeMs: 90n * DAY_MS },
  issuer: { signerField: "org_record", signers: ["org"], lifeMs: 30n * DAY_MS },
  node: { signerField: "issuer_record", signers: ["issuer"], lifeMs: DAY_MS },
  agent: { signerField: "parent_record", signers: ["issuer", "node"], lifeMs: DAY_MS },
  session: { signerField: "parent_record", signers: ["agent", "node"], lifeMs: HOUR_MS },
  revocation: { signerField: "signer_record", signers: ["root", "org", "issuer", "node"] },
};

const isFirstRoot = (record) => record.label === "root" && record.number === 0n;
const hasRepeats = (values) => new Set(values).size < values.length;
const keyDigests = (record) => record.keys.map((key) => key.digest);
// Only a root's keys have named holders. Any other key counts as its own holder.
const holderCount = (keys) => new Set(keys.map((key) => key.holder ?? key.digest)).size;

/** Decodes a SignedRecord, and gives every label the same names for its signer, keys and commitments. */
export function readRecord(data) {
  const { body, signatures } = decode(SignedRecord, data);
  expect(isAscending(signatures.map((signature) => signature.key_digest)), "signatures are out of order");
  const record = { ...recordWithId(TRUST_RECORDS, body), signatures };
  if (record.label === "seal-page") return record;
  let keys = record.key ? [record.key] : (record.keys ?? []);
  if (record.label === "root") keys = keys.map(({ holder, key }) => ({ holder, ...key }));
  return {
    threshold: 1n,
    next_threshold: 1n,
    capabilities: [],
    ...record,
    signerId: isFirstRoot(record) ? undefined : record[KINDS[record.label].signerField],
    organisation: record.label === "org" ? record.inception : record.org,
    keys: keys.map((key) => ({ ...key, digest: digest("hive/key", PublicKey.write(key)) })),
    commitments: record.next_key_digest ? [record.next_key_digest] : (record.next_digests ?? []),
  };
}

/** Returns the admitted records as `trust`, and the sorted reasons of the others as `refusals`. */
export function judgeRecords(records, federation, nowMs) {
  const trust = new Trust(federation, nowMs);
  const refusals = [];
  let waiting = records;
  let pass;
  do {
    [pass, waiting] = [waiting, []];
    for (const record of pass) {
      if (trust.get(record.id)) continue;
      const reason = record.label === "seal-page" ? pageRefusal(record, trust) : refusal(record, trust);
      if (reason === "signer_unknown") waiting.push(record);
      else if (reason) refusals.push(reason);
      else trust.admit(record);
    }
  } while (waiting.length < pass.length);
  return { trust, refusals: [...refusals, ...waiting.map(() => "signer_unknown")].sort() };
}

// Each ...Refusal function returns the reason of the first broken rule, or undefined.

function pageRefusal(record, trust) {
  const revocation = trust.get(record.revocation);
  if (!revocation) return "signer_unknown";
  if (!isValidPage(record, revocation)) return "wrong_seal";
}

function refusal(record, trust) {
  const { lifeMs } = KINDS[record.label];
  if ((isFirstRoot(record) ? record.id : record.federation) !== trust.federation) return "foreign_federation";
  if (lifeMs) {
    if (record.not_before_ms >= record.not_after_ms) return "empty_life";
    if (record.not_after_ms - record.not_before_ms > lifeMs) return "life_too_long";
    if (record.not_before_ms > trust.nowMs + CLOCK_SKEW_MS) return "not_yet_valid";
  }
  if (record.label === "root" && !isFirstRoot(record) && record.previous.length < 64) {
    return keysRefusal(record) ?? (record.signatures.length > 0 ? "foreign_signature" : "threshold_not_met");
  }
  const signer = isFirstRoot(record) ? record : trust.get(record.signerId);
  const previous = trust.get(record.previous);
  if (!signer || (record.inception && record.previous.length === 64 && !previous)) return "signer_unknown";
  const signers = group(record, signer.keys, signer.threshold);
  const committed = committedGroup(record, previous);
  return (
    signerRefusal(record, signer, trust) ??
    keysRefusal(record) ??
    quorumRefusal(record, signers, committed) ??
    rightsRefusal(record, signer) ??
    successionRefusal(record, previous, committed) ??
    integrityRefusal(record, [...signers.signed, ...committed.signed])
  );
}

function signerRefusal(record, signer, trust) {
  if (!KINDS[record.label].signers.includes(signer.label)) return "signer_of_wrong_kind";
  if (record.organisation && signer.organisation && record.organisation !== signer.organisation) {
    return "signer_of_other_org";
  }
  if (record.label === "org" && trust.isSuperseded(record)) return "signer_superseded";
  if (record.label === "revocation" && (record.at_ms < signer.not_before_ms || record.at_ms > signer.not_after_ms)) {
    return "signed_outside_life";
  }
}

function keysRefusal(record) {
  if (!record.keys.every(isSound)) return "unsound_key";
  if (hasRepeats(keyDigests(record)) || hasRepeats(record.commitments)) return "repeated_key";
  const isReachable = record.threshold <= holderCount(record.keys) && record.next_threshold <= record.commitments.length;
  if (["root", "org"].includes(record.label) && !isReachable) return "unreachable_threshold";
}

function quorumRefusal(record, signers, committed) {
  const known = [...signers.signed, ...committed.signed].map((key) => key.digest);
  if (!record.signatures.every(({ key_digest }) => known.includes(key_digest))) return "foreign_signature";
  if (signers.signed.length < signers.threshold) return "threshold_not_met";
  for (const { signed, threshold } of [signers, committed]) {
    if (holderCount(signed) < Math.min(threshold, signed.length)) return "holders_not_distinct";
  }
}

function rightsRefusal(record, signer) {
  const { label, capabilities, regions } = record;
  const rights = delegable(signer);
  if (signer.label === "node" && label !== "session" && rights.length === 0) return "may_not_issue";
  if (!capabilities.every((own) => rights.some((right) => narrows(own, right)))) return "rights_amplified";
  if (label === "issuer") {
    if (!areWithin(regions, signer.regions)) return "region_outside";
    if (!capabilities.every((own) => areWithin(own.regions, regions))) return "region_outside";
  }
  if (label === "node" && !areWithin([record.region], signer.regions)) return "region_outside";
  if (label === "revocation") {
    const mayRevokeItself = signer.label === "org" && signer.generation >= record.generation;
    if (record.subject === signer.inception && !mayRevokeItself) return "revokes_beyond";
    if (signer.label === "root" && record.subject !== record.org) return "revokes_beyond";
  }
}

function successionRefusal(record, previous, committed) {
  if (!previous) return record.inception ? inceptionRefusal(record) : undefined;
  const isRenewal = record.generation > 0n && record.generation === previous.generation;
  const follows = record.label === "root" ? record.number === previous.number + 1n : isRenewal || rotates(record, previous);
  if (record.label !== previous.label || !follows) return "wrong_generation";
  if (committed.signed.length < committed.threshold) return "broken_commitment";
  const keyState = (of) => `${keyDigests(of)} ${of.commitments} ${of.next_threshold}`;
  if (isRenewal && keyState(record) !== keyState(previous)) return "broken_commitment";
  if (record.inception !== previous.inception || record.organisation !== previous.organisation) return "wrong_inception";
}

function inceptionRefusal(record) {
  if (record.generation !== 0n || record.previous !== "") return "wrong_generation";
  if (record.inception !== digest("hive/inception", Inception.write({ org: "", ...record }))) return "wrong_inception";
}

function integrityRefusal(record, keys) {
  if (record.label === "revocation" && !hasValidSeal(record)) return "wrong_seal";
  for (const { key_digest, octets } of record.signatures) {
    const key = keys.find((key) => key.digest === key_digest);
    if (!isSigned(key, record.label, record.id, octets)) return "forged_signature";
  }
}

// The groups of keys that must sign. `signed` has those with a signature, which is verified last.

const rotates = (record, previous) => record.generation - 1n === previous.generation;

function group(record, keys, threshold) {
  const signed = keys.filter((key) => record.signatures.some(({ key_digest }) => key_digest === key.digest));
  return { signed, threshold: Number(threshold) };
}

function committedGroup(record, previous) {
  const applies = previous && (record.label === "root" ? previous.label === "root" : rotates(record, previous));
  if (!applies) return group(record, [], 0);
  const keys = record.keys.filter((key) => previous.commitments.includes(key.digest));
  return group(record, keys, previous.next_threshold);
}
