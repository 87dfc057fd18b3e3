// What follows from the admitted records: replaced roots, trust chains and revocations.

import { areWithin, covers, isSubset } from "./rights.mjs";

export const HOUR_MS = 3_600_000n;
export const DAY_MS = 24n * HOUR_MS;
export const CLOCK_SKEW_MS = 5_000n;

const MAY_REVOKE = {
  root: ["org"],
  org: ["org", "issuer", "node", "agent", "session"],
  issuer: ["node", "agent", "session"],
  node: ["agent", "session"],
};

const latestStart = (records) => records.map((record) => record.not_before_ms).reduce((a, b) => (a > b ? a : b));

export class Trust {
  #byId = new Map();
  #byLabel = new Map();

  constructor(federation, nowMs) {
    this.federation = federation;
    this.nowMs = nowMs;
  }

  admit(record) {
    this.#byId.set(record.id, record);
    this.all(record.label).push(record);
  }

  get(id) {
    return this.#byId.get(id);
  }

  all(label) {
    if (!this.#byLabel.has(label)) this.#byLabel.set(label, []);
    return this.#byLabel.get(label);
  }

  #successor(rootId) {
    const candidates = this.all("root").filter((root) => root.signerId === rootId);
    return candidates.sort((a, b) => (a.id < b.id ? -1 : 1))[0];
  }

  isVoid(org) {
    let rootId = this.federation;
    while (rootId && rootId !== org.signerId) rootId = this.#successor(rootId)?.id;
    return !rootId || org.not_before_ms >= (this.#successor(rootId)?.not_before_ms ?? Infinity);
  }

  /** An organisation's records, without the void ones unless it has no others. */
  #orgRecords(inception) {
    const records = this.all("org").filter((org) => org.inception === inception);
    const effective = records.filter((org) => !this.isVoid(org));
    return effective.length > 0 ? effective : records;
  }

  #coversOf(org) {
    return this.#orgRecords(org.inception).filter(
      (cover) =>
        !this.isVoid(cover) &&
        cover.name === org.name &&
        cover.generation >= org.generation &&
        cover.node_quota >= org.node_quota &&
        cover.threshold <= org.threshold &&
        cover.next_threshold <= org.next_threshold &&
        isSubset(org.namespaces, cover.namespaces) &&
        isSubset(org.assertions, cover.assertions) &&
        areWithin(org.regions, cover.regions),
    );
  }

  isSuperseded(org) {
    return this.isVoid(org) && this.#coversOf(org).length === 0;
  }

  /** The trust chain of a record, if it has one. Its `records` go from `leaf` up to the root. */
  chain(id) {
    const leaf = this.get(id);
    if (!leaf || ["root", "revocation", "seal-page"].includes(leaf.label)) return undefined;
    const records = [leaf];
    while (records.at(-1).label !== "root") records.push(this.get(records.at(-1).signerId));
    const org = records.at(-2);
    if (leaf === org ? this.isVoid(org) : this.isSuperseded(org)) return undefined;
    const { inception, generation } = leaf.label === "session" ? records[1] : leaf;
    return { records, leaf, org, identity: inception, generation };
  }

  isValidAt({ records, org }, namespace, atMs) {
    if (atMs < latestStart(records)) return false;
    const lasts = (record) => atMs <= record.not_after_ms;
    const pastGrace = this.#orgRecords(org.inception).filter((other) => atMs > other.not_before_ms + DAY_MS);
    const isCovered = () =>
      this.#coversOf(org).some(lasts) && !pastGrace.some((other) => other.generation > org.generation);
    if (records.every(lasts) && (!this.isVoid(org) || isCovered())) return true;
    const isBeforeOwnEnd =
      records.slice(0, -2).every(lasts) && !pastGrace.some((other) => other.generation === org.generation + 1n);
    return isBeforeOwnEnd && this.#isPrivate(org.inception, namespace, atMs);
  }

  /** The starts of an organisation's records that list a prefix which it owns and which covers `namespace`. */
  #ownershipDates(inception, namespace) {
    const records = this.#orgRecords(inception);
    const latestMs = latestStart(records);
    const owned = records.filter((org) => org.not_before_ms === latestMs).flatMap((org) => org.namespaces);
    const counts = (prefix) => owned.includes(prefix) && covers(prefix, namespace);
    return records.filter((org) => org.namespaces.some(counts)).map((org) => org.not_before_ms);
  }

  #isPrivate(inception, namespace, atMs) {
    if (covers("commons", namespace) || this.#ownershipDates(inception, namespace).length === 0) return false;
    const others = new Set(this.all("org").map((org) => org.inception));
    others.delete(inception);
    const dates = [...others].flatMap((other) => this.#ownershipDates(other, namespace));
    return dates.every((sinceMs) => atMs < sinceMs && atMs < latestStart(this.#orgRecords(inception)));
  }

  revocationsOf({ records, org }) {
    return this.all("revocation").filter((revocation) => {
      const signer = this.get(revocation.signerId);
      if (revocation.org !== org.inception) return false;
      if (signer.label === "node" && !records.some((record) => record.inception === signer.inception)) return false;
      return records.some(
        (record) =>
          MAY_REVOKE[signer.label].includes(record.label) &&
          revocation.subject === (record.inception ?? record.id) &&
          ((record.generation ?? 0n) <= revocation.generation || revocation.reason === "retired"),
      );
    });
  }
}
