"""What `hive status` and `hive doctor` report about the connections of clients."""

from __future__ import annotations

from hive.node.assembly.parts import NodeParts
from hive.node.presentation.views import View
from hive.node.reporting.findings import Code, Finding


def status(node: NodeParts) -> View:
    """The slots in use, their limit, the refusals since the start, and the limit of open files."""
    slots = node.connections
    return {
        "count": slots.count,
        "limit": slots.limit,
        "refused": slots.refused_count,
        "open_files_limit": slots.file_count,
    }


def findings(node: NodeParts) -> list[Finding]:
    """A warning while most slots are taken."""
    slots = node.connections
    if not slots.is_scarce:
        return []
    limit = "the hard limit of open files (`ulimit -Hn`, or LimitNOFILE in a systemd unit)"
    if slots.limit == node.settings.connections_max:
        limit = "`connections_max`"
    finding = Code.CONNECTIONS_NEAR_LIMIT.finding(
        cause="Clients hold most of the connections that this node allows.",
        remedy=f"Raise {limit} and restart the node, or move agents to another node.",
        detail=f"connections: {slots.count} of {slots.limit}",
    )
    return [finding]
