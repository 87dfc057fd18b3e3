"""An exported read log: a bundle of its deltas, and a manifest that the exporting node signed.

Hash links show a gap inside a log, but not a missing end or a missing log. The manifest therefore
lists every log with the positions that the file must have.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from typing import Annotated, Any, Final

from hive.errors import MalformedFrame
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.own_authority import is_valid_in
from hive.memory.proofs.bundle import (
    DELTA_COUNT_MAX,
    FILE_BYTES_MAX,
    RECORD_COUNT_MAX,
    Bundle,
    admit_all,
    parse_bundle_untrusted,
    verify_bundle,
)
from hive.trust.crypto.keys import SIGNATURE_BYTES, verify
from hive.trust.envelope import parse_untrusted
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.codec import Fields, Flag, Integer, Octets, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, Digest, FederationId, RecordId
from hive.wire.schema import Many, Part, Record, part, record

MAGIC: Final = b"HIVE READ LOG 1\n"
MANIFEST_BYTES_MAX: Final = 32 * 2**20
_SHAPE: Final = Fields(
    (
        Octets(1, MANIFEST_BYTES_MAX),
        Octets(SIGNATURE_BYTES, SIGNATURE_BYTES),
        Octets(1, FILE_BYTES_MAX),
    )
)
_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Namespace = Annotated[str, Text(NAMESPACE_BYTES_MAX)]


@part
class Span(Part):
    """The positions of one log that a file has, both ends included."""

    namespace: _Namespace
    chain: _Id
    first: Annotated[int, Integer(1)]
    last: Annotated[int, Integer(1)]


@record("read-log-manifest", 1, bytes_max=MANIFEST_BYTES_MAX, kw_only=True)
class Manifest(Record):
    """What a node exported. A long export has several files, numbered from 1."""

    node_record: _Id
    at_ms: Annotated[int, Integer()]
    prefix: _Namespace
    part: Annotated[int, Integer(1)]
    is_last: Annotated[bool, Flag()]
    spans: Annotated[tuple[Span, ...], Many(DELTA_COUNT_MAX)]
    bundle_sha256: _Id


def write_read_log(manifest: Manifest, signature: bytes, bundle: bytes) -> bytes:
    """The file's bytes. `signature` is over the manifest's id."""
    return MAGIC + encode((manifest.to_body(), signature, bundle))


def verify_read_log(
    untrusted: bytes, trusted_root: Digest | None, now_ms: int, known: Sequence[bytes]
) -> dict[str, Any]:
    """Checks a file offline and returns a report. The arguments are those of `verify_bundle`."""
    try:
        body, signature, content = decode_untrusted(
            untrusted.removeprefix(MAGIC), _SHAPE, bytes_max=FILE_BYTES_MAX
        )
        manifest = Manifest.from_body_untrusted(body)
    except MalformedFrame as error:
        problem = f"the read log is truncated or damaged: {error}"
        raise MalformedFrame(problem, hint="export it again with `hive audit log -o`") from None
    report = verify_bundle(content, trusted_root, now_ms, known)
    bundle = parse_bundle_untrusted(content)
    federation = FederationId(bytes.fromhex(report.federation))
    node = _exporter(federation, bundle, known, manifest, now_ms)
    problems = [f"record {x.id[:12]} is refused: {x.reason}" for x in report.refused_records]
    problems += _gaps(manifest.spans, bundle.deltas)
    problems += [
        f"{each.namespace}: record {each.sequence} of {each.writer or 'a log'}: {each.reason}"
        for each in report.deltas
        if each.verdict == "refused"
    ]
    if node is None or not verify(node.key, Manifest.LABEL, Manifest.id_of(body), signature):
        problems.append("the manifest is not signed by a valid node")
    if hashlib.sha256(content).digest() != manifest.bundle_sha256:
        problems.append("the records were changed after the export")
    if trusted_root is not None and not report.is_root_trusted:
        problems.append("the file belongs to another federation")
    return {
        "is_valid": not problems,
        "is_root_trusted": report.is_root_trusted,
        "federation": report.federation,
        "namespace": manifest.prefix,
        "exported_by": f"{node.org_name}/{node.name}" if node else "",
        "exported_at_ms": manifest.at_ms,
        "part": manifest.part,
        "is_last_part": manifest.is_last,
        "log_count": len(manifest.spans),
        "record_count": len(bundle.deltas),
        "read_count": sum(map(_read_count, (each.fields for each in report.deltas))),
        "without_body_count": sum(not each.body for each in bundle.deltas),
        "problems": problems,
        "records": [
            {"namespace": x.namespace, "node": x.writer, "org": x.writer_org, **x.fields}
            for x in report.deltas
            if x.fields and x.kind == Kind.READS.name.lower()
        ],
    }


def _read_count(fields: dict[str, object]) -> int:
    reads = fields.get("reads")
    return len(reads) if isinstance(reads, list) else 0


def _exporter(
    federation: FederationId,
    bundle: Bundle,
    known: Sequence[bytes],
    manifest: Manifest,
    now_ms: int,
) -> Chain | None:
    """The trust chain of the exporting node, if it was valid then and is not revoked."""
    trust = TrustState(federation, TrustConfig(leaf_count_max=RECORD_COUNT_MAX))
    admit_all(trust, [*bundle.records, *map(parse_untrusted, known)], now_ms)
    node = trust.chain_of(RecordId(manifest.node_record))
    if node is None or node.kind != "node" or trust.is_revoked(node):
        return None
    return node if is_valid_in(trust, node, manifest.prefix, manifest.at_ms) else None


def _gaps(spans: Sequence[Span], deltas: Sequence[Delta]) -> Iterator[str]:
    """The runs of positions that the manifest lists and the bundle lacks."""
    present: dict[bytes, list[int]] = {}
    for delta in deltas:  # a bundle is sorted by position
        present.setdefault(delta.header.chain, []).append(delta.header.sequence)
    for span in spans:
        expected = span.first
        inside = [at for at in present.pop(span.chain, ()) if span.first <= at <= span.last]
        for at in (*inside, span.last + 1):
            if at > expected:
                log = span.chain.hex()[:12]
                yield f"{span.namespace}: gap in log {log}: records {expected} to {at - 1} missing"
            expected = at + 1
