"""What `hive status` and `hive doctor` report about erasure."""

from __future__ import annotations

from hive.node.node import Node
from hive.node.presentation.views import View
from hive.node.reporting.findings import Code, Finding


def status(node: Node) -> View:
    """How many erased deltas may still be on disk, the erasure deadline, and the size of the
    cut-off deltas."""
    return {
        "pending": node.storage.eraser.pending_count,
        "within_s": node.settings.erase_within_s,
        "cut_off_bytes": sum(node.store.cut_off_bytes().values()),
    }


def findings(node: Node) -> list[Finding]:
    """A warning while automatic erasure passes fail."""
    if (failure := node.storage.eraser.failure) is None:
        return []
    return [
        Code.ERASURE_FAILED.finding(
            cause="Forgotten text is still on disk, because the last erasure pass failed.",
            remedy="Remove the cause, then run `hive compact`.",
            detail=str(failure),
        )
    ]
