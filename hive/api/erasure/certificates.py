"""The erasure certificate: its format, and its offline verification.

A certificate is JSON. It lists delta ids, each holder's signed receipt for each, the holders that
gave none, and the trust records of all signers. The issuing node signs the whole document, so
nobody else can drop an entry or a holder. It has no content, term or agent name, and names only
the namespaces that the node could not search.

Format 2 adds `retired_nodes`. It is used only if there are any: a verifier that does not know them
must refuse the file, because it would report a complete erasure without showing them.
"""

from __future__ import annotations

import base64
import json
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Annotated, Any, Final, NotRequired, TypedDict, cast

from hive.api.calls.schema import Invalid, compile_type
from hive.errors import MalformedFrame
from hive.memory.proofs.bundle import RECORD_COUNT_MAX, admit_all
from hive.protocol.erasure.receipts import ErasureReceipt
from hive.trust.crypto.keys import SIGNATURE_BYTES, verify
from hive.trust.envelope import parse_untrusted
from hive.trust.records import RootRecord
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.ids import Digest, FederationId, RecordId, digest

FORMAT: Final = "hive-erasure-certificate/1"
FORMAT_WITH_RETIRED: Final = "hive-erasure-certificate/2"
ONLY_ON_RETIRED: Final = "only_on_retired_node"
"""The state of a pending write that no remaining node has held."""
SCOPE_GAP: Final = "not_searched:"
"""Begins the state of an entry that stands for a prefix. Verifiers would refuse a new key."""
HEADERS_KEEP: Final = (
    "Signed headers keep each erased entry's author, time and namespace, which includes any scope "
    "id. They stay in every holder's store and backups."
)
"""Each of `nodes` has it as `headers_keep`, because verifiers would refuse a new key above."""
LABEL: Final = "erasure-certificate"
PROBLEM_COUNT_MAX: Final = 20
_HINT: Final = "get the file again from `hive subject certificate` or `hive forget --status --json`"


class CertifiedReceipt(TypedDict):
    """With the federation and the entry's id, these fields make an `erasure-receipt` record."""

    node: str
    node_record: str
    at_ms: int
    signature: str


class CertifiedEntry(TypedDict):
    id: str
    state: Annotated[
        str,
        "At the issuing node: forgotten, not_forgotten, not_stored, not_searched or "
        "only_on_retired_node. For a whole prefix, not_searched:CAUSE:PREFIX.",
    ]
    receipts: list[CertifiedReceipt]
    unconfirmed: Annotated[dict[str, str], "The other holders, each with its answer."]
    orgs_without_known_nodes: list[str]


class CertifiedRequest(TypedDict):
    id: str
    to_org: str
    state: str


class RetiredNode(TypedDict):
    """A node that may have held entries and can no longer sign. The file does not cover it."""

    node: str
    name: str
    org_name: str
    reason: Annotated[str, "That of its first revocation, or `expired`."]
    retired_at_ms: int
    entry_count: Annotated[int, "The entries that it may have held."]
    confirmed_count: Annotated[int, "Of those, the erasures that it confirmed before it left."]


class Certificate(TypedDict):
    """Signed evidence of an erasure, for `hive verify`."""

    format: str
    case: str
    issued_at_ms: int
    issuer_record: str
    is_complete: Annotated[bool, "Whether every known holder has confirmed every entry."]
    from_roster: Annotated[bool, "Whether the governance log supplied the list of holders."]
    former_members: Annotated[list[str], "Holders that have left. The file does not cover them."]
    retired_nodes: NotRequired[list[RetiredNode]]
    requests: list[CertifiedRequest]
    nodes: dict[str, dict[str, str]]
    entries: list[CertifiedEntry]
    report_digest: Annotated[str, "Of the `forget_status` result that contains it, if any."]
    records: list[str]
    signature: str


def _digest(label: str, document: Mapping[str, Any], *without: str) -> Digest:
    covered = {name: value for name, value in document.items() if name not in without}
    return digest(label, json.dumps(covered, sort_keys=True, separators=(",", ":")).encode())


def signed_digest(certificate: Certificate) -> Digest:
    """What the issuing node signs. It does not depend on the file's layout."""
    return _digest(LABEL, certificate, "signature")


def report_digest(report: Mapping[str, Any]) -> str:
    return _digest("hive/erasure-report", report, "certificate", "warnings").hex()


def is_complete(entries: Sequence[CertifiedEntry]) -> bool:
    return bool(entries) and all(
        (each["receipts"] or each["state"] == ONLY_ON_RETIRED)
        and not (each["unconfirmed"] or each["orgs_without_known_nodes"])
        for each in entries
    )


def outstanding(certificate: Certificate) -> list[str]:
    """What keeps a certificate from being complete, with the number of entries affected."""
    counts: Counter[str] = Counter()
    gaps = []
    for entry in certificate["entries"]:
        if entry["state"].startswith(SCOPE_GAP):
            cause, _, prefix = entry["state"].removeprefix(SCOPE_GAP).partition(":")
            gaps.append(f"not searched: {prefix or 'the store'}, {cause}")
        elif entry["state"] not in ("forgotten", ONLY_ON_RETIRED):
            counts[entry["state"].replace("_", " ")] += 1
        answers = []
        for holder, state in entry["unconfirmed"].items():
            node = certificate["nodes"].get(holder, {})
            answers.append(f"{node.get('name', holder)} of {node.get('org_name', '?')}: {state}")
        counts.update(dict.fromkeys(answers, 1))  # a replacement node may have the same name
        counts.update(f"no node of {org} is known" for org in entry["orgs_without_known_nodes"])
    total = len(certificate["entries"]) - len(gaps)
    return gaps + [f"{what} ({count:,} of {total:,} entries)" for what, count in counts.items()]


def parse_certificate(untrusted: bytes) -> dict[str, Any] | None:
    """A JSON file that claims to be a certificate or a `forget_status` result; else None.

    Raises `MalformedFrame` if it looks like one and is not JSON.
    """
    if not untrusted[:1_024].lstrip(b"\xef\xbb\xbf\xff\xfe\0 \t\r\n").startswith(b"{"):
        return None
    text = untrusted.decode(json.detect_encoding(untrusted), "replace")
    if '"hive-erasure-certificate' not in text and '"orgs_without_known_nodes"' not in text:
        return None
    try:
        document: dict[str, Any] = json.loads(text, object_pairs_hook=_unique_keys)
    except (ValueError, RecursionError) as error:
        raise MalformedFrame(f"the certificate is damaged: {error}", hint=_HINT) from None
    return document if {"entries", "issuer_record", "confirmed"} & document.keys() else None


def _unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """A repeated key would show a reader another value than the one that is verified."""
    if len(found := dict(pairs)) < len(pairs):
        raise ValueError("a key is repeated")
    return found


def verify_certificate(
    document: Mapping[str, Any],
    trusted_root: Digest | None,
    now_ms: int,
    known: Sequence[bytes] = (),
) -> dict[str, Any]:
    """Checks the result of `parse_certificate`. The other arguments are `verify_bundle`'s.

    Raises `MalformedFrame` if it is not well formed.
    """
    is_report = "confirmed" in document
    if is_report and "certificate" not in document:
        raise MalformedFrame("this report has no certificate", hint=_HINT)
    certificate = cast("Certificate", document["certificate"] if is_report else document)
    try:
        compile_type(Certificate).check(certificate)
        _check_format(certificate)
        envelopes = [base64.b64decode(each, validate=True) for each in certificate["records"]]
        records = [parse_untrusted(each) for each in dict.fromkeys([*envelopes, *known])]
        roots = [
            r.subject for r in records if isinstance(r.record, RootRecord) and not r.record.number
        ]
        federation = FederationId(trusted_root or next(iter(roots), b""))
        trust = TrustState(federation, TrustConfig(leaf_count_max=RECORD_COUNT_MAX))
        if trusted_root and roots and trusted_root not in roots:
            problems = ["the certificate belongs to another federation"]
        else:
            problems = [f"{r.label} record: {r.reason}" for r in admit_all(trust, records, now_ms)]
            problems += _problems(certificate, trust)
        if is_report and report_digest(document) != certificate["report_digest"]:
            problems.append("the report was changed after it was signed")
        issuer = _node(trust, certificate["issuer_record"])
    except (Invalid, MalformedFrame, ValueError, OverflowError, RecursionError) as error:
        raise MalformedFrame(f"the certificate is damaged: {error}", hint=_HINT) from None
    report = {
        "federation": federation.hex(),
        "is_root_trusted": trusted_root in roots,
        "is_valid": not problems,
        "is_complete": not problems and certificate["is_complete"],
        "problems": problems[:PROBLEM_COUNT_MAX],
    }
    return report if problems or issuer is None else report | _summary(certificate, issuer, trust)


def _check_format(certificate: Certificate) -> None:
    expected = FORMAT_WITH_RETIRED if "retired_nodes" in certificate else FORMAT
    if certificate["format"] != expected:
        raise ValueError(f"its format is not {expected}")
    states = (each["state"] for each in certificate["entries"])
    if not certificate.get("retired_nodes") and (expected != FORMAT or ONLY_ON_RETIRED in states):
        raise ValueError("its retired nodes are missing")


def _node(trust: TrustState, record: str) -> Chain | None:
    chain = trust.chain_of(RecordId(bytes.fromhex(record)))
    return chain if chain and chain.kind == "node" and not trust.is_revoked(chain) else None


def _is_signed(signer: Chain, label: str, subject: Digest, signature: str) -> bool:
    octets = bytes.fromhex(signature)
    return len(octets) == SIGNATURE_BYTES and verify(signer.key, label, subject, octets)


def _problems(certificate: Certificate, trust: TrustState) -> Iterator[str]:
    if (issuer := _node(trust, certificate["issuer_record"])) is None:
        yield "no valid, unrevoked node record matches the certificate's issuer"
    elif not _is_signed(issuer, LABEL, signed_digest(certificate), certificate["signature"]):
        yield "the certificate was changed after it was signed"
    if certificate["is_complete"] != is_complete(certificate["entries"]):
        yield "`is_complete` contradicts the entries"
    for entry in certificate["entries"]:
        for each in entry["receipts"]:
            which = f"the receipt of node {each['node'][:12]} for {entry['id'][:12]}"
            signer = _node(trust, each["node_record"])
            if signer is None or signer.identity.hex() != each["node"]:
                yield f"{which} matches no valid, unrevoked node record"
                continue
            target = bytes.fromhex(entry["id"])
            receipt = ErasureReceipt(trust.federation, signer.identity, target, each["at_ms"])
            if not _is_signed(signer, receipt.LABEL, receipt.id, each["signature"]):
                yield f"{which} has an invalid signature"


def _summary(certificate: Certificate, issuer: Chain, trust: TrustState) -> dict[str, Any]:
    """Names come from the verified records, not from the issuer's table of nodes."""
    receipts = [each for entry in certificate["entries"] for each in entry["receipts"]]
    records = {each["node"]: each["node_record"] for each in receipts}
    return {
        "case": certificate["case"],
        "issued_by": {"name": issuer.name, "org_name": issuer.org_name},
        "issued_at_ms": certificate["issued_at_ms"],
        "entry_count": len(certificate["entries"]),
        "from_roster": certificate["from_roster"],
        "confirmed": [
            {"name": chain.name, "org_name": chain.org_name, "receipt_count": count}
            for node, count in Counter(each["node"] for each in receipts).items()
            if (chain := _node(trust, records[node]))
        ],
        "requests": certificate["requests"],
        "former_members": certificate["former_members"],
        "retired_nodes": certificate.get("retired_nodes", []),
        "outstanding": outstanding(certificate),
        "headers_keep": HEADERS_KEEP,
    }
