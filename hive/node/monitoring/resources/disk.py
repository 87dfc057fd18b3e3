"""Findings about the home's volume: failed commits, and too little free space."""

from __future__ import annotations

from typing import Final

import trio

from hive.memory.deltas.delta import DELTA_BYTES_MAX
from hive.node.assembly.parts import NodeParts
from hive.node.config import MIB
from hive.node.reporting.findings import (
    WRITES,
    Code,
    Finding,
    from_reason,
    sentence,
    stopping,
)
from hive.node.storage.trial_write import try_write
from hive.protocol import refusals
from hive.store.lmdb.erasure.rewrite import spare_bytes
from hive.wire.clock import SECOND_US

LOW_PERCENT: Final = 5
LOW_BYTES_MAX: Final = 1_024 * MIB
"""On a large volume, `LOW_PERCENT` would be far more than a small store needs."""
TRIAL_US: Final = SECOND_US
_REMEDY: Final = "Free space on the home's volume, or enlarge it."
_HUNG: Final = Code.DISK_HUNG.finding(
    "The disk has finished no commit for ten seconds, so writes wait.",
    "Check the home's volume and its load. The node recovers by itself.",
    severity="error",
)


def write_findings(node: NodeParts) -> list[Finding]:
    """A pool's own watchdog reports a late commit."""
    found = failures(node)
    if not found and node.pool is None and node.driver.is_commit_late:
        found = [_HUNG]
    return [stopping(finding, WRITES) for finding in found]


async def retry_disk(node: NodeParts) -> None:
    """Tries a failed disk again. A node that is not ready may get no write that would do so."""
    if node.store.write_failure and node.metrics.take_trial("disk", TRIAL_US):
        await trio.to_thread.run_sync(try_write, node.store)


def failures(node: NodeParts) -> list[Finding]:
    """A full volume counts even while some commits still fit into the store's free pages."""
    if error := node.store.write_failure:
        found = from_reason("error", refusals.STORE_FAILED, str(error))
        return [{**found, "remedy": sentence(error.hint)}]
    free_bytes = node.store.volume_space().free_bytes
    if free_bytes >= DELTA_BYTES_MAX:
        return []
    cause = "The disk is full, so writes fail as soon as the store has to grow."
    return [Code.DISK_FULL.finding(cause, _REMEDY, f"{free_bytes} bytes free", "error")]


def space_findings(node: NodeParts) -> list[Finding]:
    """Warns before an erasure pass fails. A pass copies the store and the indexes."""
    size_bytes, free_bytes = node.store.volume_space()
    store_bytes = node.store.usage().bytes_used
    index_bytes = node.indexer.size_bytes + node.graph.size_bytes
    pass_bytes = store_bytes + spare_bytes(store_bytes) + index_bytes
    wanted_bytes = max(pass_bytes, min(LOW_BYTES_MAX, size_bytes * LOW_PERCENT // 100))
    if free_bytes >= wanted_bytes or failures(node):
        return []
    cause = "The disk is nearly full. Erasure passes fail first, and then writes."
    detail = f"{free_bytes / MIB:,.1f} MiB free; keep at least {wanted_bytes / MIB:,.1f} MiB free"
    return [Code.DISK_LOW.finding(cause, _REMEDY, detail)]
