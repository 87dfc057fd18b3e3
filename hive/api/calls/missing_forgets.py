"""Warns a reader when this node knows that it may lack forgets."""

from __future__ import annotations

from typing import Final

from hive.api.calls.call import Call
from hive.node.monitoring import backlog

OVERFLOW: Final = (
    "This node has more forgets waiting for their logs than it can track, so the answer may "
    "include forgotten memories. Use another node until this one has caught up."
)
OLDER_SENDER: Final = (
    "This node is behind a node of an older release, so the answer may include forgotten "
    "memories. Upgrade that node, or use another one."
)


def missing_forget_warnings(call: Call) -> list[str]:
    """It costs two comparisons unless the table has overflowed or a neighbour is older."""
    node = call.node
    statistics = node.facades.statistics
    if any(map(call.may_read, statistics.overflowed_namespaces())):
        return [OVERFLOW]
    if not statistics.has_neighbour_without_early_forgets():
        return []
    if node.store.write_failure:  # without health probes, nothing else would clear it
        from hive.node.monitoring.health import retry_disk  # slow to import

        node.nursery.start_soon(retry_disk, node)
    is_behind = (
        node.store.write_failure is not None
        or backlog.measure(node).is_behind
        or any(map(call.may_read, statistics.over_quota_namespaces()))
    )
    return [OLDER_SENDER] if is_behind else []
