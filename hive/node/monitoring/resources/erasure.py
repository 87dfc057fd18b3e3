"""What `hive status` and `hive doctor` report about erasure."""

from __future__ import annotations

from hive.node.assembly.parts import NodeParts
from hive.node.presentation.views import View
from hive.node.reporting.findings import Code, Finding


def status(node: NodeParts) -> View:
    """How many erased deltas may still be on disk, the erasure deadline, and the size of the
    cut-off deltas."""
    return {
        "pending": node.storage.eraser.pending_count,
        "within_s": node.settings.erase_within_s,
        "cut_off_bytes": sum(node.store.cut_off_bytes().values()),
    }


def findings(node: NodeParts) -> list[Finding]:
    return [*_failed_pass_findings(node), *_outside_interest_findings(node)]


def _outside_interest_findings(node: NodeParts) -> list[Finding]:
    """A forget erases without its log only under a lease, and if its signer is not revoked."""
    if not (names := node.facades.statistics.unerased_namespaces()):
        return []
    return [
        Code.ERASURE_FAILED.finding(
            cause=f"Forgotten text in {names[0]} is hidden but still on disk, because this node "
            "needs that namespace's logs to confirm the forget.",
            remedy=f"Add {names[0]} to `interest`, and restart the node.",
        )
    ]


def _failed_pass_findings(node: NodeParts) -> list[Finding]:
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
