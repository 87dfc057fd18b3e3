"""What `hive doctor` reports about the tables of coordinated namespaces."""

from __future__ import annotations

from hive.node.coordination.lost_tables import is_damaged, was_lost_recently
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.protocol.coordination.replica import SOLO


def findings(node: Node) -> list[View]:
    """Warnings for damaged tables and for recently lost ones. Call it on the event loop."""
    prefixes = [SOLO, *node.governance.orderers()]
    damaged = {
        "code": "coordination_table_damaged",
        "cause": "This node's table of claims and coordinated keys fails its checksum.",
        "remedy": "Check the disk, and start the other replicas or revoke those that are lost. "
        "An intact copy, or else the next claim or keyed write, replaces the table.",
    }
    lost = {
        "code": "coordination_table_lost",
        "cause": "No replica had the table, so a new one was started within the last day. Earlier "
        "claims have ended, and each key has its latest stored version.",
        "remedy": "Stop the workers that hold earlier claims, and check the keys with `hive list`.",
    }
    return [
        {**finding, "step": 13, "severity": "warning", "detail": ", ".join(names)}
        for finding, applies in ((damaged, is_damaged), (lost, was_lost_recently))
        if (names := [each or "this node's claims" for each in prefixes if applies(node, each)])
    ]
