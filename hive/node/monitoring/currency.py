"""Says whether a node is current: whether its answers can be taken at face value.

The readiness probes, `hive doctor` and every answer ask `doubts`, so they cannot disagree. It runs
for each read, so a healthy node's checks must touch neither the disk nor the store.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hive.node.monitoring import backlog, pool
from hive.node.monitoring.federation import fleet, shared_state
from hive.node.monitoring.resources import disk, postgres, search
from hive.node.node import Node
from hive.node.reporting.findings import READS, WRITES, Code, Finding, stopping
from hive.node.retirement import gate

OVERFLOW: Final = (
    "This node has more forgets waiting for their logs than it can track, so its answers may "
    "include forgotten memories."
)
OLDER_SENDER: Final = (
    "This node is behind a node of an older release, so its answers may include forgotten memories."
)


def doubts(node: Node, may_read: Callable[[str], bool] = lambda namespace: True) -> list[Finding]:
    """Why the node is not current, for a reader of these namespaces; empty if it is.

    A finding with `stops` makes the node not ready for reads. Missing forgets do not, because a
    partner can cause them on all of an organisation's nodes at once.
    """
    found = [
        *fleet.outage_findings(node),
        *disk.read_outage_findings(node),
        *search.outage_findings(node),
        *postgres.outage_findings(node),
        *pool.outage_findings(node),
        *shared_state.outage_findings(node),
        *_missing_forget_findings(node, may_read),
    ]
    if node.write_gate.is_closed:
        found.append(stopping(Code.STOPPING.finding(gate.CAUSE, gate.REMEDY), READS, WRITES))
    elif node.stop.is_set():
        finding = Code.STOPPING.finding("This node is stopping.", "Use another node.")
        found.append(stopping(finding, READS, WRITES))
    return found


def is_ready_for_reads(node: Node) -> bool:
    return not any("stops" in doubt for doubt in doubts(node))


def _missing_forget_findings(node: Node, may_read: Callable[[str], bool]) -> list[Finding]:
    statistics = node.facades.statistics
    if any(map(may_read, statistics.overflowed_namespaces())):
        remedy = "Use another node until this one has caught up."
        return [Code.FORGETS_MISSING.finding(OVERFLOW, remedy)]
    if not statistics.has_neighbour_without_early_forgets():
        return []
    if node.store.write_failure:  # without health probes, nothing else would clear it
        node.nursery.start_soon(disk.retry_disk, node)
    is_behind = (
        node.store.write_failure is not None
        or backlog.measure(node).is_behind
        or any(map(may_read, statistics.over_quota_namespaces()))
    )
    remedy = "Upgrade that node, or use another one."
    return [Code.FORGETS_MISSING.finding(OLDER_SENDER, remedy)] if is_behind else []
