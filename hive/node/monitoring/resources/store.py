"""Findings about the store's size and contents."""

from __future__ import annotations

from hive.node.assembly.parts import NodeParts
from hive.node.reporting.findings import WRITES, Code, Finding, from_reason, stopping
from hive.protocol import refusals
from hive.protocol.persistence.damage import damaged_records
from hive.store.lmdb import consistency
from hive.store.lmdb.reindex import UNREADABLE


def size_findings(node: NodeParts) -> list[Finding]:
    usage = node.store.usage()
    if usage.is_full:
        found = from_reason("error", refusals.STORE_FULL, f"{usage.bytes_used} bytes used")
        return [stopping(found, WRITES)]
    if usage.is_warning:
        detail = f"{usage.bytes_used * 100 // usage.bytes_max} % used"
        return [from_reason("warning", refusals.STORE_FULL, detail)]
    return []


def known_damage_findings(node: NodeParts) -> list[Finding]:
    """Reports the corrupt entries that reads and background scrubbing have met."""
    count = node.store.damaged_count
    return [_damage_finding(f"{count} found")] if count else []


def scan_findings(node: NodeParts) -> list[Finding]:
    """Reads the whole store. Call it in a worker thread."""
    found = _residency_findings(node) + _replaced_store_findings(node)
    try:
        disagreeing = consistency.check(node.store)
        records = damaged_records(node.store, node.federation)
    except UNREADABLE as error:
        disagreeing = (consistency.Finding("index", f"it does not decode: {error}"),)
        records = {}
    if disagreeing or records:
        node.storage.scrubber.request()
    faults = [each.text for each in disagreeing if each.table == "log"]
    faults += [f"trust record {id.hex()}" for id in records]
    if faults:
        found.append(_damage_finding(f"{len(faults)} found, the first: {faults[0]}"))
    found += [
        Code.INCONSISTENT.finding(
            cause=f"The table {each.table} is inconsistent with the log.",
            remedy="Run `hive repair`.",
            detail=each.text,
            severity="error",
        )
        for each in disagreeing[:10]
        if each.table != "log"
    ]
    return found


def _damage_finding(detail: str) -> Finding:
    """Corrupt entries are skipped, while the rest of the store stays usable."""
    return Code.DAMAGED_ENTRIES.finding(
        cause="Some log entries are corrupted on disk and are being skipped.",
        remedy="Run `hive repair`, and check the disk.",
        detail=detail,
    )


def _residency_findings(node: NodeParts) -> list[Finding]:
    """Reports stored namespaces that a later residency rule forbids on this node."""
    outside = [n for n in node.store.namespaces() if not node.access.may_reside(node.own.peer, n)]
    if not outside:
        return []
    return [
        Code.HELD_OUTSIDE_RESIDENCY.finding(
            cause="This store holds data that is restricted to other regions; recall excludes it.",
            remedy="It is erased once a node in those regions has all of it: see `hive status`. "
            "Start or upgrade such a node, or correct the rule.",
            detail=", ".join(outside[:8]),
        )
    ]


def _replaced_store_findings(node: NodeParts) -> list[Finding]:
    """Reports stores that a restore set aside, since only the operator deletes them."""
    replaced = node.home.replaced_stores
    if not replaced:
        return []
    return [
        Code.REPLACED_STORES.finding(
            cause="A restore, a move or an interrupted backup left data in this home. Forgets "
            "reach a previous store that still opens, but nothing else of it.",
            remedy="A previous store may have the last copy of a write: run `hive repair --from "
            "PATH` with it. If it is too damaged to open, wait until every peer has connected "
            "and nothing is missing. Then remove these paths.",
            detail=", ".join(map(str, replaced)),
        )
    ]
