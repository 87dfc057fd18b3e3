"""What `hive doctor` reports about the outbox."""

from __future__ import annotations

from hive.node.assembly.parts import NodeParts
from hive.node.reporting.findings import Code, Finding


def findings(node: NodeParts) -> list[Finding]:
    """A warning for the refused writes, and one for those that wait. Call it on the event loop."""
    writes = node.outbox.entries.values()
    refused_count = sum(bool(each.write.refusal) for each in writes)
    found = []
    if refused_count:
        cause = "Queued writes were refused. Their text is kept on this node only."
        remedy = "See `hive outbox list`, then `hive outbox retry` or `hive outbox discard`."
        found.append(Code.OUTBOX_REFUSED.finding(cause, remedy, f"writes: {refused_count}"))
    if waiting_count := len(writes) - refused_count:
        cause = "Queued writes are on this node only."
        remedy = "They are sent while the node runs and reaches its peers: `hive outbox list`."
        found.append(Code.OUTBOX_WAITING.finding(cause, remedy, f"writes: {waiting_count}"))
    return found
