"""What `hive doctor` reports about the tables of coordinated namespaces."""

from __future__ import annotations

from collections.abc import Iterable

from hive.node.assembly.parts import NodeParts
from hive.node.coordination.lost_tables import is_damaged, was_lost_recently
from hive.node.reporting.findings import Code, Finding
from hive.protocol.coordination.table import SOLO


def findings(node: NodeParts) -> list[Finding]:
    """Warnings for damaged tables and for recently lost ones. Call it on the event loop."""
    prefixes = [SOLO, *node.governance.orderers()]
    found = []
    if names := _names(prefix for prefix in prefixes if is_damaged(node, prefix)):
        cause = "This node's table of claims and coordinated keys fails its checksum."
        remedy = (
            "Check the disk, and start the other replicas or revoke those that are lost. "
            "An intact copy, or else the next claim or keyed write, replaces the table."
        )
        found.append(Code.COORDINATION_TABLE_DAMAGED.finding(cause, remedy, names))
    if names := _names(prefix for prefix in prefixes if was_lost_recently(node, prefix)):
        cause = (
            "No replica had the table, so a new one was started within the last day. Earlier "
            "claims have ended, and each key has its latest stored version."
        )
        remedy = "Stop the workers that hold earlier claims, and check the keys with `hive list`."
        found.append(Code.COORDINATION_TABLE_LOST.finding(cause, remedy, names))
    return found


def _names(prefixes: Iterable[str]) -> str:
    return ", ".join(prefix or "this node's claims" for prefix in prefixes)
