// An erasure certificate, alone or inside the report of `hive forget --status --json`.

import { digest, recordId } from "./digests.mjs";
import { expect, hex } from "./encoding.mjs";
import { canonicalJson, isObject, parseJson } from "./json.mjs";
import { ErasureReceipt } from "./layouts.mjs";
import { judgeRecords, readRecord } from "./records.mjs";
import { isSigned } from "./signatures.mjs";

const NOT_CHECKED = [
  "that every holder is listed, which is the issuing node's word",
  "that a node erased its copy, which is that node's word",
  "the periods of the signers' records, and that no revocation was left out",
];

// Each of these returns a function that throws unless a value has the type.
const primitive = (type) => (value, path) => expect(typeof value === type, `${path} is missing or has the wrong type`);
const optional = (check) => (value, path) => value === undefined || check(value, path);
const arrayOf = (check) => (value, path) => {
  expect(Array.isArray(value), `${path} is not an array`);
  value.forEach((item, i) => check(item, `${path}[${i}]`));
};
const objectOf = (check) => (value, path) => {
  expect(isObject(value), `${path} is not an object`);
  for (const key in value) check(value[key], `${path}.${key}`);
};
const object = (checks) => (value, path) => {
  expect(isObject(value), `${path} is not an object`);
  for (const key in value) expect(Object.hasOwn(checks, key), `${path} has the unknown key '${key}'`);
  for (const key in checks) checks[key](value[key], `${path}.${key}`);
};
const [string, integer, boolean] = ["string", "bigint", "boolean"].map(primitive);

const checkRetiredNode = object({
  node: string,
  name: string,
  org_name: string,
  reason: string,
  retired_at_ms: integer,
  entry_count: integer,
  confirmed_count: integer,
});

const checkEntry = object({
  id: string,
  state: string,
  receipts: arrayOf(object({ node: string, node_record: string, at_ms: integer, signature: string })),
  unconfirmed: objectOf(string),
  orgs_without_known_nodes: arrayOf(string),
});

const checkCertificate = object({
  format: string,
  case: string,
  issued_at_ms: integer,
  issuer_record: string,
  is_complete: boolean,
  from_roster: boolean,
  former_members: arrayOf(string),
  retired_nodes: optional(arrayOf(checkRetiredNode)),
  requests: arrayOf(object({ id: string, to_org: string, state: string })),
  nodes: objectOf(objectOf(string)),
  entries: arrayOf(checkEntry),
  report_digest: string,
  records: arrayOf(string),
  signature: string,
});

const isOnlyOnRetired = (entry) => entry.state === "only_on_retired_node";
const isConfirmed = (entry) =>
  Object.keys(entry.unconfirmed).length === 0 &&
  entry.orgs_without_known_nodes.length === 0 &&
  (entry.receipts.length > 0 || isOnlyOnRetired(entry));

function checkFormat({ format, retired_nodes, entries }) {
  if (format === "hive-erasure-certificate/1") {
    expect(!retired_nodes && !entries.some(isOnlyOnRetired), "format 1 cannot name retired nodes");
  } else {
    expect(format === "hive-erasure-certificate/2", `unknown format '${format}'`);
    expect(retired_nodes?.length > 0, "format 2 must name retired nodes");
  }
}

function readBase64Record(text) {
  expect(text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text), "a record is not in base64");
  return readRecord(hex(Buffer.from(text, "base64")));
}

function digestWithout(label, value, omitted) {
  const rest = Object.entries(value).filter(([key]) => !omitted.includes(key));
  return digest(label, hex(canonicalJson(Object.fromEntries(rest))));
}

/** The trust chain of the record `id`, if that is a good node and has made the signature. */
function signingNode(trust, id, label, signed, signature) {
  const chain = trust.chain(id);
  const isGood = chain?.leaf.label === "node" && trust.revocationsOf(chain).length === 0;
  return isGood && isSigned(chain.leaf.key, label, signed, signature) ? chain : undefined;
}

function confirmingNode(trust, target, { node, node_record, at_ms, signature }) {
  const fitsLayout = /^[0-9a-f]{64}$/.test(target) && BigInt.asUintN(64, at_ms) === at_ms;
  if (!fitsLayout || trust.get(node_record)?.inception !== node) return undefined;
  const id = recordId(ErasureReceipt, { federation: trust.federation, node, target, at_ms });
  return signingNode(trust, node_record, ErasureReceipt.label, id, signature);
}

export function verifyCertificate(file, federation, nowMs) {
  const outer = parseJson(file);
  const isReport = isObject(outer) && "confirmed" in outer;
  const certificate = isReport ? outer.certificate : outer;
  checkCertificate(certificate, "certificate");
  checkFormat(certificate);
  const { entries, is_complete, issuer_record, report_digest, signature } = certificate;

  const { trust, refusals } = judgeRecords(certificate.records.map(readBase64Record), federation, nowMs);
  const problems = refusals.map((reason) => `a record is refused: ${reason}`);
  const signed = digestWithout("erasure-certificate", certificate, ["signature"]);
  const issuer = signingNode(trust, issuer_record, "erasure-certificate", signed, signature);
  if (!issuer) problems.push("the certificate has no valid signature of a trusted node");
  const nodes = entries.flatMap((entry) => entry.receipts.map((receipt) => confirmingNode(trust, entry.id, receipt)));
  if (nodes.includes(undefined)) problems.push("a receipt has no valid signature of a trusted node");
  if (is_complete !== (entries.length > 0 && entries.every(isConfirmed))) {
    problems.push("is_complete contradicts the entries");
  }
  if (isReport && report_digest !== digestWithout("hive/erasure-report", outer, ["certificate", "warnings"])) {
    problems.push("the report does not match its certificate");
  }

  const nameOf = ({ org, leaf }) => `${org.name}/${leaf.name}`;
  return {
    is_valid: problems.length === 0,
    is_complete: problems.length === 0 && is_complete,
    problems,
    issued_by: issuer && nameOf(issuer),
    confirmed_by: [...new Set(nodes.filter(Boolean).map(nameOf))],
    outstanding: entries.filter((entry) => !isConfirmed(entry)).map(({ receipts, ...entry }) => entry),
    not_covered: {
      former_members: certificate.former_members,
      retired_nodes: (certificate.retired_nodes ?? []).map((node) => `${node.org_name}/${node.name}`),
    },
    not_checked: NOT_CHECKED,
  };
}
