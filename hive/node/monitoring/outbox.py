"""What `hive doctor` reports about the outbox."""

from __future__ import annotations

from hive.node.node import Node
from hive.node.presentation.views import View


def findings(node: Node) -> list[View]:
    """A warning for the refused writes, and one for those that wait. Call it on the event loop."""
    writes = node.outbox.entries.values()
    refused_count = sum(bool(each.write.refusal) for each in writes)
    refused = {
        "code": "outbox_refused",
        "cause": "Queued writes were refused. Their text is kept on this node only.",
        "remedy": "See `hive outbox list`, then `hive outbox retry` or `hive outbox discard`.",
    }
    waiting = {
        "code": "outbox_waiting",
        "cause": "Queued writes are on this node only.",
        "remedy": "They are sent while the node runs and reaches its peers: `hive outbox list`.",
    }
    return [
        {**finding, "step": 13, "severity": "warning", "detail": f"writes: {count}"}
        for finding, count in ((refused, refused_count), (waiting, len(writes) - refused_count))
        if count
    ]
