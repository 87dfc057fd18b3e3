"""Findings about this node's own record: why it is not renewed, and what its expiry stops."""

from __future__ import annotations

from typing import Final

from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.credentials.tokens import CONFIRM_STEPS
from hive.node.issuer.service import UNCONFIRMED
from hive.node.monitoring.federation.fleet import is_removed
from hive.node.monitoring.resources import disk
from hive.node.reporting.findings import READS, WRITES, Code, Finding, stopping
from hive.protocol.refusals import Refusal
from hive.wire.clock import HLC_AHEAD_MS_MAX, iso_time

_EXPIRED_BY_DISK: Final = (
    "This node's record has expired, because its disk takes no writes. Other nodes refuse it, "
    "so its answers may lack later writes and include forgotten memories."
)
_RECOVERING: Final = Code.CATCHING_UP.finding(
    "This node's record expired while its disk took no writes. Until it has renewed the record "
    "and caught up, its answers may lack later writes and include forgotten memories.",
    "Wait a few seconds. If this lasts, start your organisation's issuer, or check its route.",
)
_READS_ENDED: Final = Code.OFFLINE_WINDOW_ENDED.finding(
    "This node's record is not valid, and `offline_recall_days` does not cover the present time. "
    "Its agents cannot read.",
    "Check the clock, and run `hive up` while your organisation's issuer is reachable.",
)


def is_valid(node: NodeParts) -> bool:
    """A renewal that cannot save its key leaves the node presenting its former record."""
    presented = node.networking.listener.presented_record
    return node.records.live_chain(presented or node.own.record) is not None


def outage_findings(node: NodeParts) -> list[Finding]:
    """The outages that follow from an expired record. Other nodes refuse such a record."""
    found = []
    if not is_valid(node) and not is_removed(node):
        found = _disk_findings(node) + _ended_read_findings(node)
    if found:
        return found
    is_recovering = node.networking.listener.catch_up.is_recovering_from_disk()
    return [stopping(_RECOVERING, READS)] if is_recovering else []


def _disk_findings(node: NodeParts) -> list[Finding]:
    failures = disk.failures(node)
    if not (failures and node.governance.has_other_nodes()):
        return []
    return [stopping({**found, "cause": _EXPIRED_BY_DISK}, READS, WRITES) for found in failures]


def _ended_read_findings(node: NodeParts) -> list[Finding]:
    agent = node.agents.find(node.settings.agent)
    record = (node.agents.record_of(agent) if agent else None) or node.own.record
    has_ended = isinstance(node.records.agent_chain(record, clocks.read(), reads=True), Refusal)
    if not has_ended:
        return []
    return [stopping(found, READS, WRITES) for found in clock_findings(node) or [_READS_ENDED]]


def clock_findings(node: NodeParts) -> list[Finding]:
    """Reports a clock that is behind the start of the node's own records."""
    now_ms = clocks.now_ms()
    chain = node.trust.chain_of(node.own.record)
    ahead_ms = chain.not_before_ms - now_ms if chain else 0
    if ahead_ms <= HLC_AHEAD_MS_MAX:
        return []
    return [
        Code.CLOCK_BEHIND.finding(
            cause="This node's records are not valid yet: this machine's clock is behind, or was "
            "ahead when they were signed.",
            remedy="Synchronise this machine's clock (NTP). If it is right, the home was made "
            "under a wrong clock: run `hive export -o all.jsonl`, then `hive import all.jsonl` in "
            "a new home.",
            detail=f"they become valid at {iso_time(now_ms + ahead_ms)}",
            severity="error",
        )
    ]


def renewal_obstacle(node: NodeParts) -> Finding | None:
    """What keeps this node from renewing its record, if the node knows that."""
    failures = [] if is_valid(node) else disk.failures(node)
    return next(iter(failures + declined_findings(node)), None)


def declined_findings(node: NodeParts) -> list[Finding]:
    """The issuer's reason comes from an unauthenticated stream, so only the detail quotes it."""
    if not (reason := node.renewer.declined_reason) or is_removed(node):
        return []
    cause = "This node reaches its organisation's issuer, which declines to renew its record."
    remedy = "The issuer declines to renew this node. See `hive doctor` on the issuer's node."
    if reason.startswith(UNCONFIRMED):
        remedy = (
            "The issuer's node was restored or reverted, and renews no other node until its "
            f"revocations are confirmed. On that node, {CONFIRM_STEPS}."
        )
    return [Code.RENEWAL_DECLINED.finding(cause, remedy, f"the issuer says: {reason}")]
