"""Marks a node as a further machine of one person, which gets all that their first machine has.

The mark is a capability to recall in `PERSONAL/hive.projects`, without `issue_agent`. It grants
nothing, because a node can pass on only capabilities with that action.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hive.federation.file import issuers_of
from hive.memory.projects import ANNOUNCEMENTS
from hive.trust.capability import (
    CAPABILITY_COUNT_MAX,
    ISSUE_AGENT,
    RECALL,
    Capability,
    covers_namespace,
)
from hive.trust.identity.standbys import has_standby_mark
from hive.trust.records import IssuerRecord, NodeRecord
from hive.trust.verification.state import TrustState
from hive.wire.ids import RecordId


def marked(rights: Sequence[Capability], personal: str) -> tuple[Capability, ...]:
    """A writer's rights with the mark, if there is room for it."""
    prefix = f"{personal}/{ANNOUNCEMENTS}"
    above = [right for right in rights if covers_namespace(right.prefix, personal)]
    mark = [replace(right, prefix=prefix, actions=RECALL) for right in above[:1]]
    return (*rights, *mark)[:CAPABILITY_COUNT_MAX]


def personal_namespace(rights: Sequence[Capability]) -> str:
    """Of a marked invite or node record; empty for any other."""
    for right in rights:
        personal, _, segment = right.prefix.rpartition("/")
        if (segment, right.actions) == (ANNOUNCEMENTS, RECALL) and _can_issue(rights, personal):
            return personal
    return ""


def renewed_rights(node: NodeRecord, issuer: IssuerRecord) -> tuple[Capability, ...]:
    """A marked node gains the namespaces that its issuer has gained."""
    if not (personal := personal_namespace(node.capabilities)):
        return node.capabilities
    held = [right for right in node.capabilities if right.actions & ISSUE_AGENT]
    gained = [
        replace(right, assertions=())
        for right in issuer.capabilities
        if right.actions & ISSUE_AGENT and not _can_issue(held, right.prefix)
    ]
    return marked([*held, *gained], personal)


def gains_by_renewal(trust: TrustState, record: RecordId) -> bool:
    """True once for each new issuer record, so that a renewal that adds nothing is not repeated."""
    signed = trust.signed(record)
    node = signed.record if signed else None
    if not (isinstance(node, NodeRecord) and personal_namespace(node.capabilities)):
        return False
    return not has_standby_mark(node.capabilities) and any(
        renewed_rights(node, issuer.record) != node.capabilities
        for issuer in issuers_of(trust)
        if issuer.record.org == node.org and issuer.id != node.issuer_record
        if node.not_before_ms <= issuer.record.not_before_ms <= trust.now_ms
    )


def _can_issue(rights: Sequence[Capability], namespace: str) -> bool:
    return any(
        right.actions & ISSUE_AGENT and covers_namespace(right.prefix, namespace)
        for right in rights
    )
