"""The background tasks that call operations, and so belong to a layer above the node's own."""

from __future__ import annotations

from hive.api.erasure.late_edits import LateEdits
from hive.api.late_writes import LateWrites
from hive.api.moved_agents import apply_missed_revocations
from hive.api.policy.dropped_retirements import repeat_dropped_retirements
from hive.api.service import Api, ApiState
from hive.node.node import Node


def start_tasks(node: Node) -> None:
    """Call it once for a node that is online and serves calls. The tasks end with the node."""
    call = Api(node).call
    assert isinstance(node.api_state, ApiState)
    node.nursery.start_soon(LateWrites(node, call).run)
    node.nursery.start_soon(LateEdits(node, node.api_state.calls).run)
    node.nursery.start_soon(apply_missed_revocations, node, call)
    node.nursery.start_soon(repeat_dropped_retirements, node, call)
