"""Findings about the home's volume: failed commits, and too little free space."""

from __future__ import annotations

from typing import Final

from hive.memory.deltas.delta import DELTA_BYTES_MAX
from hive.node import clocks
from hive.node.config import MIB
from hive.node.node import Node
from hive.node.reporting.findings import (
    READS,
    WRITES,
    Calls,
    Code,
    Finding,
    from_reason,
    sentence,
    stopping,
)
from hive.protocol import refusals
from hive.store.lmdb.erasure.rewrite import spare_bytes
from hive.trust.records import NodeRecord

LOW_PERCENT: Final = 5
LOW_BYTES_MAX: Final = 1_024 * MIB
"""On a large volume, `LOW_PERCENT` would be far more than a small store needs."""
_REMEDY: Final = "Free space on the home's volume, or enlarge it."


def outage_findings(node: Node) -> list[Finding]:
    """A full volume counts even while some commits still fit into the store's free pages."""
    if error := node.store.write_failure:
        found = from_reason("error", refusals.STORE_FAILED, str(error))
        return [stopping({**found, "remedy": sentence(error.hint)}, *_stopped(node))]
    free_bytes = node.store.volume_space().free_bytes
    if free_bytes >= DELTA_BYTES_MAX:
        return []
    cause = "The disk is full, so writes fail as soon as the store has to grow."
    found = Code.DISK_FULL.finding(cause, _REMEDY, f"{free_bytes} bytes free", "error")
    return [stopping(found, *_stopped(node))]


def _stopped(node: Node) -> tuple[Calls, ...]:
    """What a failing disk stops.

    The node cannot renew its record without the disk. Once the record has expired, its peers refuse
    it, so it would serve memories that were forgotten since.
    """
    signed = node.trust.signed(node.networking.listener.presented_record or node.own.record)
    record = signed.record if signed else None
    is_valid = isinstance(record, NodeRecord) and clocks.now_ms() <= record.not_after_ms
    return (WRITES,) if is_valid or not node.governance.has_other_nodes() else (READS, WRITES)


def space_findings(node: Node) -> list[Finding]:
    """Warns before an erasure pass fails. A pass copies the store and the indexes."""
    size_bytes, free_bytes = node.store.volume_space()
    store_bytes = node.store.usage().bytes_used
    index_bytes = node.indexer.size_bytes + node.graph.size_bytes
    pass_bytes = store_bytes + spare_bytes(store_bytes) + index_bytes
    wanted_bytes = max(pass_bytes, min(LOW_BYTES_MAX, size_bytes * LOW_PERCENT // 100))
    if free_bytes >= wanted_bytes or outage_findings(node):
        return []
    cause = "The disk is nearly full. Erasure passes fail first, and then writes."
    detail = f"{free_bytes / MIB:,.1f} MiB free; keep at least {wanted_bytes / MIB:,.1f} MiB free"
    return [Code.DISK_LOW.finding(cause, _REMEDY, detail)]
