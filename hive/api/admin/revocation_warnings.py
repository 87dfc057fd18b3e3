"""Finds the ways in which a machine can keep its access although a revocation succeeds."""

from __future__ import annotations

import re

from hive.errors import StateError
from hive.node.issuer.use_tags import invite_tag_of, joined_with, use_of
from hive.node.monitoring.federation import stolen_keys
from hive.node.node import Node
from hive.node.presentation.labels import full_label
from hive.trust.records import AgentRecord, NodeRecord
from hive.trust.revocation import COMPROMISED, RETIRED
from hive.wire.ids import Inception, RecordId


def require_current_name(
    node: Node, name: str, subject: AgentRecord | NodeRecord, reason: str
) -> None:
    """Raises `StateError` if `name` means a retired node that a numbered one may have replaced."""
    entry = node.roster.find(Inception(subject.inception))
    if name != subject.name or reason == RETIRED or not (entry and entry.is_retired):
        return
    if replacements := _numbered_namesakes(node, subject):
        raise StateError(
            f"{name} was already retired, and {replacements} may have replaced it; "
            "nothing was revoked",
            hint="revoke the replacement by its own name, or the retired node as "
            + full_label(subject.name, subject.inception),
        )


def remaining_access(
    node: Node, subject: AgentRecord | NodeRecord, reason: str, now_ms: int
) -> list[str]:
    """The warnings for a revocation. Call it before the revocation is admitted."""
    warnings = []
    chain = node.trust.chain_of(RecordId(subject.id_of(subject.to_body())))
    if chain and node.trust.is_revoked(chain):
        label = full_label(subject.name, subject.inception)
        warnings.append(f"{label} was already revoked or retired")
    if isinstance(subject, NodeRecord):
        if replacements := _numbered_namesakes(node, subject):
            warnings.append(
                f"not revoked: {replacements}. A machine that joins again as {subject.name} "
                "gets such a numbered name"
            )
        warnings += _invite_warnings(node, subject, reason, now_ms)
        if reason == COMPROMISED and subject.inception != node.own.inception:
            warnings += _unlisted_invite_warnings(node, subject, now_ms)
            warnings += stolen_keys.revocation_warnings(node, subject, now_ms)
    return warnings


def _unlisted_invite_warnings(node: Node, subject: NodeRecord, now_ms: int) -> list[str]:
    """For a reusable invite that has closed, or that another issuer node made."""
    tag = invite_tag_of(subject)
    open_here = node.identity.issuer_service.invites.open(now_ms)
    if not tag or any(use_of(subject, issued.invite.id) for issued in open_here):
        return []
    warning = (
        f"{subject.name} has a reusable invite. If that is open on another issuer node, it works "
        "until this revocation arrives there"
    )
    others = {record.name for record in joined_with(node.trust, subject.org, tag)} - {subject.name}
    if others:
        warning += f". Check the nodes that joined with it, including {', '.join(sorted(others))}"
    return [warning]


def _numbered_namesakes(node: Node, subject: AgentRecord | NodeRecord) -> str:
    """The unrevoked nodes with a name that a reusable invite gives if the subject's is taken."""
    numbered = re.compile(re.escape(subject.name) + "-[0-9]+")
    names = (member.name for member in node.roster.local_members() if member.org == subject.org)
    return ", ".join(sorted(filter(numbered.fullmatch, names)))


def _invite_warnings(node: Node, subject: NodeRecord, reason: str, now_ms: int) -> list[str]:
    warnings = []
    for issued in node.identity.issuer_service.invites.open(now_ms):
        invite = issued.invite
        if reason == COMPROMISED and use_of(subject, invite.id):
            joined = ", ".join(use.name for use in issued.uses.values())
            warnings.append(
                f"this cancels the invite for {invite.name}, which {subject.name} has. "
                f"Check the nodes that joined with it: {joined or subject.name}"
            )
        elif issued.uses_max > 1 or invite.name == subject.name:
            warnings.append(
                f"the invite for {invite.name} is still open. If {subject.name} has it and must "
                f"stay out, run `hive invite {invite.name} --cancel`"
            )
    return warnings
