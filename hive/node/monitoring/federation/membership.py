"""What `status` and `doctor` say about departures and about rights that were granted."""

from __future__ import annotations

from typing import Final

from hive.node.assembly.parts import NodeParts
from hive.node.presentation.views import View
from hive.node.reporting.findings import Code, Finding
from hive.protocol import refusals
from hive.protocol.state.access_policy import MEMBERSHIP_ENDED
from hive.trust.identity.departures import Departure
from hive.wire.clock import iso_time

_CONSEQUENCES: Final = (
    refusals.NOT_FRESH.code,
    refusals.NO_LEASE.code,
    refusals.SEAL_UNKNOWN.code,
    Code.ALONE.label,
    Code.NODE_REMOVED.label,
    Code.ORG_ENDING.label,
    Code.ROOT_ENDING.label,
)
"""Findings that would blame the network, or suggest a renewal, after a departure."""
_UNISSUED: Final = Code.RIGHTS_NOT_ISSUED.finding(
    cause="This organisation was granted rights that its issuer cannot use yet.",
    remedy="Start the node that holds the organisation's key. If that key is offline, run "
    "`hive org renew --dir DIR`, again with `--unattended` if you use it.",
)


def departure_view(departure: Departure | None) -> View | None:
    """Whether an organisation left or was expelled, and when."""
    if departure is None:
        return None
    return {
        "kind": "expelled" if departure.is_expelled else "left",
        "at_ms": departure.at_ms,
        "revocation": departure.revocation.id.hex(),
    }


def status(node: NodeParts) -> View:
    """The `departure` entry of `hive status`; empty on a member's node."""
    view = departure_view(node.identity.departure.own)
    if view is None:
        return {}
    view |= {
        "announced": node.identity.departure.is_announced,
        "to_erase": node.facades.departure.held_count(),
    }
    return {"departure": view}


def with_findings(node: NodeParts, others: list[Finding]) -> list[Finding]:
    """Adds the findings about membership, and drops the ones that a departure explains."""
    own = node.identity.departure.own
    if own is None:
        return [*others, _UNISSUED] if node.identity.renewal.has_unissued_rights() else others
    count = node.facades.departure.held_count()
    erasure = f"{count} entries of other organisations are still to be erased"
    detail = f"{iso_time(own.at_ms)}; {erasure if count else 'it holds nothing for others'}"
    if not node.identity.departure.is_announced:
        detail += "; no member has confirmed the revocation yet, so keep this node running"
    found = Code.DEPARTED.finding(
        cause=f"This node's organisation is revoked: {own}. Its own memories are still here, "
        "and its private namespaces still work.",
        remedy="Run `hive init --move` to make this home independent again, with its memories, "
        "agents and projects. Delete earlier backups, which hold other organisations' data. To "
        "return, ask for an invite under another name.",
        detail=detail,
        severity="error",
    )
    return [found, *(finding for finding in others if not _is_consequence(finding))]


def _is_consequence(finding: Finding) -> bool:
    return finding["code"] in _CONSEQUENCES or finding["detail"].startswith(MEMBERSHIP_ENDED)
