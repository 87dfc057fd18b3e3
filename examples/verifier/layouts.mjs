// The layouts of the specification. Of the bodies, only that of a forget affects a verdict.

import { array, bytes, record, structure, text, uint } from "./encoding.mjs";

export const PublicKey = structure({
  algorithm: uint(1, 2),
  octets: bytes(32, 33),
});

export const RootKey = structure({
  holder: text(64),
  key: PublicKey,
});

export const Capability = structure({
  prefix: text(255),
  actions: uint(0, 511),
  regions: array(text(64), 16),
  assertions: array(text(64), 16),
  not_after_ms: uint(),
});

export const SealEntry = structure({
  chain: bytes(32),
  last_sequence: uint(),
  head: bytes(32),
});

export const HeadRoot = structure({
  digest: bytes(32),
  count: uint(0, 16777216),
});

export const PathStep = structure({
  split: bytes(32),
  sibling: bytes(32),
});

export const HeadPage = structure({
  root: HeadRoot,
  number: uint(0, 32768),
  entries: array(SealEntry, 512),
  path: array(PathStep, 15),
});

export const Signature = structure({
  key_digest: bytes(32),
  octets: bytes(64),
});

export const SignedRecord = structure({
  body: bytes(1, 524288),
  signatures: array(Signature, 32),
});

export const Proof = structure({
  signature: bytes(64),
  first_sequence: uint(),
  count: uint(0, 64),
  path: array(bytes(32), 6),
});

export const Delta = structure({
  header: bytes(1, 4096),
  proof: Proof,
  body: bytes(0, 131072),
  receipt: bytes(0, 2048),
});

export const ReceiptProof = structure({
  body: bytes(1, 2048),
  signature: bytes(64),
  index: uint(0, 63),
  path: array(bytes(32), 6),
});

export const ForkProof = structure({
  first: bytes(1, 138240),
  second: bytes(1, 138240),
});

export const Bundle = structure({
  records: array(bytes(1, 532480), 65536),
  deltas: array(bytes(1, 138240), 65536),
  forks: array(bytes(1, 276496), 1024),
});

export const Root = record("root", 1, 8192, {
  federation: bytes(0, 32),
  name: text(64),
  number: uint(),
  previous: bytes(0, 32),
  threshold: uint(1, 16),
  keys: array(RootKey, 16),
  next_threshold: uint(1, 16),
  next_digests: array(bytes(32), 16),
  freshness_threshold: uint(1, 16),
  freshness_issuers: array(bytes(32), 16),
  voters: array(bytes(32), 16),
  rail_faults: uint(0, 16),
  rail_quorum: uint(0, 16),
  not_before_ms: uint(),
  not_after_ms: uint(),
});

export const Org = record("org", 1, 8192, {
  federation: bytes(32),
  root_record: bytes(32),
  inception: bytes(32),
  name: text(64),
  generation: uint(),
  previous: bytes(0, 32),
  threshold: uint(1, 16),
  keys: array(PublicKey, 16),
  next_threshold: uint(1, 16),
  next_digests: array(bytes(32), 16),
  namespaces: array(text(255), 16),
  regions: array(text(64), 16),
  assertions: array(text(64), 16),
  node_quota: uint(),
  not_before_ms: uint(),
  not_after_ms: uint(),
});

export const Issuer = record("issuer", 1, 8192, {
  federation: bytes(32),
  inception: bytes(32),
  org: bytes(32),
  org_record: bytes(32),
  key: PublicKey,
  next_key_digest: bytes(32),
  generation: uint(),
  previous: bytes(0, 32),
  regions: array(text(64), 16),
  capabilities: array(Capability, 16),
  not_before_ms: uint(),
  not_after_ms: uint(),
});

export const Node = record("node", 1, 8192, {
  federation: bytes(32),
  inception: bytes(32),
  org: bytes(32),
  issuer_record: bytes(32),
  name: text(64),
  key: PublicKey,
  datagram_key: bytes(32),
  next_key_digest: bytes(32),
  generation: uint(),
  previous: bytes(0, 32),
  region: text(64),
  zone: text(64),
  cell: text(64),
  storage_backends: array(text(64), 16),
  custody_class: text(64),
  capabilities: array(Capability, 16),
  not_before_ms: uint(),
  not_after_ms: uint(),
});

export const Agent = record("agent", 1, 8192, {
  federation: bytes(32),
  inception: bytes(32),
  org: bytes(32),
  parent_record: bytes(32),
  name: text(64),
  key: PublicKey,
  next_key_digest: bytes(32),
  generation: uint(),
  previous: bytes(0, 32),
  custody_class: text(64),
  capabilities: array(Capability, 16),
  not_before_ms: uint(),
  not_after_ms: uint(),
});

export const Session = record("session", 1, 8192, {
  federation: bytes(32),
  parent_record: bytes(32),
  key: PublicKey,
  capabilities: array(Capability, 16),
  not_before_ms: uint(),
  not_after_ms: uint(),
});

export const Revocation = record("revocation", 1, 524288, {
  federation: bytes(32),
  org: bytes(32),
  signer_record: bytes(32),
  subject: bytes(32),
  generation: uint(),
  reason: text(64),
  at_ms: uint(),
  seal_root: bytes(32),
  seal: array(SealEntry, 4096),
});

export const PagedRevocation = record("revocation", 2, 524288, {
  federation: bytes(32),
  org: bytes(32),
  signer_record: bytes(32),
  subject: bytes(32),
  generation: uint(),
  reason: text(64),
  at_ms: uint(),
  seal_root: bytes(32),
  seal: array(SealEntry, 4096),
  seal_count: uint(1, 16777216),
});

export const SealPage = record("seal-page", 1, 49152, {
  revocation: bytes(32),
  page: HeadPage,
});

export const Header = record("delta", 1, 4096, {
  federation: bytes(32),
  namespace: text(255),
  author: bytes(32),
  writer: bytes(32),
  leaf: bytes(32),
  sequence: uint(1),
  previous: bytes(32),
  hlc: uint(),
  epochs: array(uint(), 2),
  lease: uint(),
  residency: array(text(64), 16),
  kind: uint(1, 7),
  parents: array(bytes(32), 32),
  commitment: bytes(32),
});

export const Batch = record("batch", 1, 512, {
  federation: bytes(32),
  chain: bytes(32),
  first_sequence: uint(),
  count: uint(2, 64),
  root: bytes(32),
});

export const Receipt = record("receipt", 1, 2048, {
  federation: bytes(32),
  node: bytes(32),
  node_record: bytes(32),
  admitted_at_ms: uint(),
  epochs: array(uint(), 2),
  lease: uint(),
  freshness_index: uint(),
  count: uint(1, 64),
  root: bytes(32),
});

export const ErasureReceipt = record("erasure-receipt", 1, 256, {
  federation: bytes(32),
  node: bytes(32),
  target: bytes(32),
  at_ms: uint(),
});

export const ForgetBody = record("forget-body", 1, 131072, {
  salt: bytes(32),
  targets: array(bytes(32), 256),
  reason: text(1024),
});

export const TRUST_RECORDS = [Root, Org, Issuer, Node, Agent, Session, Revocation, PagedRevocation, SealPage];

// These two are only encoded, as the inputs of digests.
export const Log = structure({ author: bytes(32), writer: bytes(32), namespace: text(255) });

export const Inception = structure({
  label: text(64),
  org: bytes(0, 32),
  keys: array(PublicKey, 16),
  commitments: array(bytes(32), 16),
});
