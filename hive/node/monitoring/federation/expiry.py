"""Findings about the records of this node's trust chain that expire soon."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from hive.federation.renewal import ending
from hive.node.assembly.parts import NodeParts
from hive.node.monitoring.federation import (
    fleet,
    renewals,
)
from hive.node.reporting.findings import Code, Finding
from hive.trust.records import (
    DAY_MS,
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RootRecord,
)
from hive.wire.clock import iso_time
from hive.wire.ids import RecordId

OVERDUE_LEFT_PERCENT: Final = 45
"""Renewal begins when half of a record's life is left. For a day's record, this is 72 min later."""
REMEDIES: Final[Mapping[str, str]] = {
    RootRecord.LABEL: (
        "The root holders must sign a successor: `hive org holders HOLDERS --threshold N --renew`. "
        "Offline, each starts with `hive found succeed --dir DIR --federation FILE -o CARD`."
    ),
    OrgRecord.LABEL: (
        "Ask the root holders to renew it: `hive org extend NAME`, or offline "
        "`hive org propose --renew NAME --federation FILE -o "
        "PROPOSAL`. A running node fetches the renewal; otherwise use `hive org admit FILE`."
    ),
    IssuerRecord.LABEL: (
        "Renew it with the founder's keys: `hive org renew --dir DIR`. If it was renewed while "
        "this node was offline, run `hive up` to receive the renewal."
    ),
}
_CODES: Final = {
    RootRecord.LABEL: Code.ROOT_ENDING,
    OrgRecord.LABEL: Code.ORG_ENDING,
    IssuerRecord.LABEL: Code.ISSUER_ENDING,
}
_LAPSE: Final = (
    "Without this record, shared namespaces cannot be written or replicated, and leave recall "
    "results after the offline window. Private namespaces do not need it."
)
_LAPSE_REMEDY: Final = (
    "Check this machine's clock first. Root holders whose keys are online renew it once their "
    "nodes are reachable. {renewal} If they are gone for good, run `hive init --move`."
)


def ending_findings(node: NodeParts, now_ms: int) -> list[Finding]:
    """Reports the records in this node's trust chain that expire soon."""
    found = []
    chain = node.trust.chain_of(node.own.record)
    works_privately = chain is not None and chain.is_valid_within_org_at(now_ms)
    for record, end_ms in ending(node.trust, node.own.record, now_ms):
        remedy = renewals.filled_in(REMEDIES[record.LABEL], record)
        days = (end_ms - now_ms) // DAY_MS
        has_ended = days < 0
        is_issuer = isinstance(record, IssuerRecord)
        is_error = has_ended and (is_issuer or not works_privately)
        cause = "Everything issued under this record expires with it." if is_issuer else _LAPSE
        if has_ended and not is_issuer:
            remedy = _LAPSE_REMEDY.format(renewal=remedy)
        found.append(
            _CODES[record.LABEL].finding(
                cause=cause + renewals.why_not_automatic(node),
                remedy=remedy,
                detail="expired" if has_ended else f"{days} days left",
                severity="error" if is_error else "warning",
            )
        )
    return found


def _is_overdue(record: NodeRecord | AgentRecord, now_ms: int) -> bool:
    life_ms = record.not_after_ms - record.not_before_ms
    return 100 * (record.not_after_ms - now_ms) < OVERDUE_LEFT_PERCENT * life_ms


def watched_agents(node: NodeParts, now_ms: int) -> list[RecordId]:
    """The agent records for `hive_trust_left_seconds`, whose alert assumes a day's lifetime.

    A shorter record counts only once it is overdue.
    """
    return [
        signed.id
        for signed in map(node.trust.signed, tuple(node.records.local_agents.values()))
        if signed and isinstance(record := signed.record, AgentRecord)
        if record.not_after_ms - record.not_before_ms >= DAY_MS or _is_overdue(record, now_ms)
    ]


def overdue_findings(node: NodeParts, now_ms: int) -> list[Finding]:
    """Reports that this node's record, or its default agent's, is not being renewed."""
    if not fleet.has_looked(node) or node.is_copy:
        return []
    agent = node.agents.find(node.settings.agent)
    for record_id in (node.own.record, node.agents.record_of(agent) if agent else None):
        if record_id is None or node.records.is_revoked(record_id):
            continue
        signed = node.trust.signed(record_id)
        if not (signed and isinstance(record := signed.record, NodeRecord | AgentRecord)):
            continue
        if now_ms < record.not_after_ms and _is_overdue(record, now_ms):
            return [
                Code.RENEWAL_OVERDUE.finding(
                    "A record has not been renewed in time. Its writes stop when it expires.",
                    "Check your organisation's issuer node and its key device, and look for "
                    "`renewal_unanswered` in this node's log.",
                    f"the {record.LABEL} {record.name} expires at {iso_time(record.not_after_ms)}",
                )
            ]
    return []
