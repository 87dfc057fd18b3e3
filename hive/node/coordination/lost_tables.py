"""Detects that a coordination table is damaged or was lost, so that no answer hides it."""

from __future__ import annotations

from typing import Final

from hive.node import clocks
from hive.node.coordination.outcomes import Outcome
from hive.node.coordination.requests import Coordinating
from hive.protocol.coordination.table import SOLO, Table, stored_pages, unpack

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


def clear_false_outcomes(node: Coordinating) -> None:
    """Release 0.5 served a damaged table as an empty one, and saved that its values had ended.

    Call it before the node is online, where a new orderer replaces the damaged pages.
    """
    policies = node.access.policies
    for prefix in policies.prefixes:
        if policies.of(prefix).coordination and is_damaged(node, prefix):
            pages = stored_pages(node.store, prefix).values()
            values = (entry.value for page in pages for entry in unpack(page))
            node.key_outcomes.update(prefix, dict.fromkeys(values, Outcome.NONE))
