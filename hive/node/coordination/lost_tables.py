"""Detects that a coordination table is damaged or was lost, so that no answer hides it."""

from __future__ import annotations

from typing import Final

from hive.node import clocks
from hive.node.coordination.requests import Coordinating
from hive.protocol.coordination.table import SOLO, Table

REPORTED_MS: Final = 86_400_000
"""The longest that a claim from the lost table could have lasted."""


def is_damaged(node: Coordinating, prefix: str) -> bool:
    """Whether this node is a replica whose stored table fails its checksum."""
    is_replica = prefix == SOLO or node.own.peer in node.governance.orderer_lease(prefix).peers
    # The pages are not read in one transaction, so a concurrent write can fail one attempt.
    return is_replica and all(Table(node.store, prefix).is_damaged for _ in range(3))


def was_lost_recently(node: Coordinating, prefix: str) -> bool:
    emptied_ms = node.governance.orderer_lease(prefix).emptied_ms
    return emptied_ms > clocks.read().wall_us // 1_000 - REPORTED_MS
