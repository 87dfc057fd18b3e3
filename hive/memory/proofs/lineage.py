"""Lineage bundles: a delta with everything that informed it, verifiable offline.

The file is the line `HIVE LINEAGE 1`, the delta's id and an ordinary bundle. The id needs no
signature: it is the hash of a header, which holds the hashes of its parents, and so on. Nothing can
be left out or replaced without breaking that chain.
"""

from __future__ import annotations

import hashlib
from collections import deque
from collections.abc import Sequence

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Delta
from hive.memory.proofs.bundle import (
    LINEAGE_MAGIC,
    MAGIC,
    BundleReport,
    parse_bundle_untrusted,
    verify_bundle,
)
from hive.memory.reissue import cited_parents
from hive.wire.ids import DIGEST_BYTES, Digest


@dataclass(frozen=True, slots=True)
class BrokenItem:
    """An item that does not verify; `cited_by` is the delta that names it as a parent."""

    kind: str
    id: str
    reason: str
    cited_by: str = ""


@dataclass(frozen=True, slots=True)
class LineageReport:
    """`count` deltas were reached from `id`. The lineage is whole if nothing is broken."""

    id: str
    count: int
    first_broken: BrokenItem | None


def write_lineage(id: bytes, bundle: bytes) -> bytes:
    return LINEAGE_MAGIC + id + bundle


def verify_lineage(
    untrusted: bytes, trusted_root: Digest | None, now_ms: int, known: Sequence[bytes]
) -> tuple[BundleReport, LineageReport]:
    """Like `verify_bundle`, and checks that every ancestor is present and valid.

    A wrong checksum does not end the check, so that the report can name the damaged item.
    """
    rest = untrusted.removeprefix(LINEAGE_MAGIC)
    id, given = rest[:DIGEST_BYTES], rest[DIGEST_BYTES:]
    body = given[len(MAGIC) + DIGEST_BYTES :]
    bundle = given[: len(MAGIC)] + hashlib.sha256(body).digest() + body
    try:
        deltas = parse_bundle_untrusted(bundle).deltas
    except MalformedFrame as error:
        raise MalformedFrame(
            f"the lineage bundle is truncated or damaged: {error}", hint="fetch or export it again"
        ) from None
    report = verify_bundle(bundle, trusted_root, now_ms, known)
    count, broken_deltas = _walk(id, deltas, report)
    broken = [BrokenItem("record", each.id, each.reason) for each in report.refused_records]
    broken += broken_deltas
    if bundle != given:
        broken.append(BrokenItem("file", "", "checksum_mismatch"))
    return report, LineageReport(id.hex(), count, broken[0] if broken else None)


def _walk(id: bytes, deltas: Sequence[Delta], report: BundleReport) -> tuple[int, list[BrokenItem]]:
    """Counts the lineage, and lists its broken deltas, nearest first."""
    cited_as: dict[bytes, Delta] = {
        name: delta for delta in deltas for name in (delta.id, delta.blinded_id)
    }
    unvisited = {each.id: each for each in report.deltas}
    pending, broken = deque([(id, "")]), []
    while pending:
        cited, child = pending.popleft()
        delta = cited_as.get(cited)
        if delta is None:
            broken.append(BrokenItem("delta", cited.hex(), "not_in_bundle", child))
        elif judged := unvisited.pop(delta.id.hex(), None):
            if judged.verdict not in ("valid", "forgotten"):
                broken.append(BrokenItem("delta", judged.id, judged.reason or "no_body", child))
            pending += [(parent, judged.id) for parent in cited_parents(delta.header)]
    broken += [
        BrokenItem("delta", each.id, each.reason or "not_in_lineage")
        for each in unvisited.values()
        if (each.kind, each.verdict) != ("forget", "valid")
    ]
    return len(report.deltas) - len(unvisited), broken
