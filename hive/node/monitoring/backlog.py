"""Reports that writes reach this node faster than it takes them. Call these on the event loop.

A backlog waits in three places. Flow control keeps most of it at the neighbours. What they have
sent waits in the inbox. What has left their caches is fetched by reconciliation.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.presentation.views import View
from hive.node.reporting.findings import Code, Finding
from hive.wire.clock import MILLISECOND_US

WAIT_MS_MAX: Final = 5_000
UNFETCHED_COUNT_MAX: Final = 100
"""A shorter catch-up is over within a second."""


class Backlog(NamedTuple):
    wait_ms: int
    """How long the oldest frame in the inbox has waited."""
    held_count: int
    """The pushes that neighbours say they hold, because their window to this node is full."""
    unfetched_count: int
    """The deltas that reconciliation has found missing."""

    @property
    def is_behind(self) -> bool:
        is_catching_up = self.unfetched_count > UNFETCHED_COUNT_MAX
        return self.wait_ms > WAIT_MS_MAX or self.held_count > 0 or is_catching_up

    @property
    def waiting_count(self) -> int:
        """The writes that wait at peers. Reconciliation may have found the held ones too."""
        return max(self.held_count, self.unfetched_count)


def measure(node: NodeParts) -> Backlog:
    wait_us = node.driver.inbox.oldest_wait_us(clocks.read().monotonic_us)
    _, remaining = node.network.catch_up()
    held_count = node.network.held_push_count()
    return Backlog(wait_us // MILLISECOND_US, held_count, sum(remaining.values()))


def status(node: NodeParts) -> View:
    backlog = measure(node)
    return {
        "is_behind": backlog.is_behind,
        "at_peers": backlog.waiting_count,
        "wait_ms": backlog.wait_ms,
    }


def findings(node: NodeParts) -> list[Finding]:
    backlog = measure(node)
    if not backlog.is_behind:
        return []
    return [
        Code.BEHIND.finding(
            cause="This node has a backlog of other nodes' writes. Reads here may lack recent "
            "memories.",
            remedy="It catches up by itself once the load falls. If this lasts, check its CPU, "
            "disk and network, narrow its `interest`, or have writers use `remember_many`.",
            detail=f"{backlog.waiting_count:,} writes or batches wait at peers; the oldest "
            f"message here has waited {backlog.wait_ms / 1_000:.1f} s",
        )
    ]
