"""Findings about writes that this node would refuse. Call these on the event loop."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from hive.federation.renewal import ENROL_ANEW, ROTATED_AWAY, revoked_issuers
from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.identity import removal
from hive.node.monitoring import own_record, writes
from hive.node.monitoring.federation.fleet import is_removed
from hive.node.reporting.findings import (
    READS,
    WRITES,
    Code,
    Finding,
    Severity,
    from_reason,
    sentence,
    stopping,
)
from hive.protocol import refusals
from hive.protocol.authoring import log_ahead
from hive.protocol.refusals import Fault, Reason, Refusal
from hive.trust.records import (
    AgentRecord,
    RevocationRecord,
)
from hive.trust.revocation import ROTATED
from hive.wire.ids import Inception, RecordId

NO_AGENT: Final = "This node has no agent, so it cannot write or recall memories."


def write_findings(
    node: NodeParts, namespaces: Sequence[str] = (), *, all_agents: bool = True
) -> list[Finding]:
    """The findings about refused writes, by default to each of the default agent's prefixes.

    A finding is an error if the default agent cannot write to the default namespace, and a warning
    if only other writes are refused. An error stops writes unless it concerns that agent alone.
    """
    now = clocks.read()
    found = own_record.clock_findings(node)
    if found:
        return [stopping(found[0], WRITES)]  # the other findings would be its consequences
    if node.network.is_clock_ahead():
        found.append(from_reason("error", refusals.CLOCK_AHEAD, ""))
    outcomes = writes.default_writes(node, namespaces=namespaces)
    if not node.network.is_fresh():
        stale = Refusal(refusals.NOT_FRESH, node.network.describe_freshness())
        stale = writes.with_nodes(node, stale, node.settings.namespace)
        detail = stale.detail
        if working := [name for name, refusal in outcomes.items() if refusal is None]:
            detail += f"; writes still work in {', '.join(working)}"
        severity: Severity = "warning" if node.settings.namespace in working else "error"
        found.append(from_reason(severity, stale.reason, detail))
    expired_agent = refusals.LEAF_NOT_VALID
    if node.records.live_chain(node.own.record, now) is None:
        expired_agent = replace(expired_agent, remedy=refusals.RENEW_NODE_FIRST)
        reason = _ended_by(node, node.own.record, refusals.WRITER_NOT_VALID)
        if node.identity.removal.is_retired:  # no new key brings it back
            reason = replace(reason, remedy=f"This node was retired. {removal.REMEDY}")
        finding = from_reason("error", reason, f"the node {node.own.name}")
        found.append(stopping(finding, READS) if is_removed(node) else finding)
    if node.is_copy and not node.store.is_read_only:
        found.append(from_reason("error", writes.COPIED_STORE, ""))
    found = [
        stopping(finding, WRITES) if finding["severity"] == "error" else finding
        for finding in found
    ]

    agents = node.records.local_agents
    if not all_agents:
        default = node.agents.find(node.settings.agent)
        agents = {default: agents[default]} if default and default in agents else {}
    found += _unusable_agents(node, agents, expired_agent)
    found += _agent_findings(node)
    return found + _namespace_findings(node, outcomes, found)


def _unusable_agents(
    node: NodeParts, agents: Mapping[Inception, RecordId], expired_agent: Reason
) -> list[Finding]:
    now = clocks.read()
    found = []
    for inception, record in agents.items():
        signed, chain = node.trust.signed(record), node.records.live_chain(record, now)
        name = signed.record.name if signed and isinstance(signed.record, AgentRecord) else ""
        is_default = node.settings.agent in (name, inception.hex())
        severity: Severity = "error" if is_default else "warning"
        if chain is None:
            reason = _ended_by(node, record, expired_agent)
            if reason is refusals.REVOKED and not is_default:
                severity = "info"  # the operator meant it to stop
            found.append(from_reason(severity, reason, f"the agent {name}"))
        elif node.history.is_quarantined(chain):
            found.append(from_reason(severity, refusals.QUARANTINED, f"the agent {name}"))
    return found


def _namespace_findings(
    node: NodeParts, outcomes: Mapping[str, Refusal | None], reported: Sequence[Finding]
) -> list[Finding]:
    """The refusals that no finding about the whole node explains.

    An intended refusal counts only in the default namespace, or in the only one that was tried.
    """
    codes = [each["code"] for each in reported if each["severity"] == "error"]
    codes += [refusals.NOT_FRESH.code, refusals.STORE_FULL.code]
    severities: dict[Refusal, Severity]
    severities = dict.fromkeys(map(log_ahead, writes.logs_ahead(node)), "warning")
    for name, refusal in outcomes.items():
        if refusal is None or refusal.reason.code in codes:
            continue
        if name == node.settings.namespace:
            severities[refusal] = "error"
        elif refusal.reason not in writes.INTENDED or len(outcomes) == 1:
            severities.setdefault(refusal, "warning")
    found = []
    for refusal, severity in severities.items():
        finding = from_reason(severity, refusal.reason, refusal.detail)
        is_outage = severity == "error" and refusal.reason.fault is Fault.OURSELVES
        found.append(stopping(finding, WRITES) if is_outage else finding)
    return found


def _agent_findings(node: NodeParts) -> list[Finding]:
    """Reports that the node has no agent, or lacks the one that its settings name."""
    wanted = node.settings.agent
    if node.agents.find(wanted) if wanted else node.records.local_agents:
        return []
    remedy = agent_remedy(node)
    cause = NO_AGENT
    if wanted:
        cause = f"The configured agent {wanted!r} does not exist on this node."
        remedy = f"set `agent` in config.toml to a name from `hive agent list`, or {remedy}"
    return [
        Code.NO_AGENT.finding(
            cause=cause,
            remedy=sentence(remedy),
            severity="error" if wanted else "info",
        )
    ]


def agent_remedy(node: NodeParts) -> str:
    """The hint for getting an agent, which depends on whether this node may issue one."""
    if node.identity.issuer_service.agent_parent() is not None:
        return "issue one: `hive agent issue NAME`"
    return (
        "invite one: run `hive invite NAME --kind agent --allow PREFIX=remember,recall -o FILE` on "
        "the node that holds your organisation's issuer key, then `hive agent join FILE` on this "
        "node"
    )


def _ended_by(node: NodeParts, record: RecordId, otherwise: Reason) -> Reason:
    """Why a record is invalid: a revocation, which renewal cannot fix, or else `otherwise`."""
    chain = node.trust.chain_of(record)
    if chain is None or not node.trust.is_locally_revoked(chain):
        return otherwise
    if chain.issuer in revoked_issuers(node.trust):
        remedy = f"Its issuer or organisation was revoked, and {ENROL_ANEW}."
        return replace(refusals.REVOKED, remedy=remedy)
    ids = set(node.trust.revocations_of(chain)).difference(node.trust.own_exits())
    records = (signed.record for signed in map(node.trust.signed, ids) if signed)
    if all(isinstance(record, RevocationRecord) and record.reason == ROTATED for record in records):
        return replace(refusals.REVOKED, remedy=sentence(ROTATED_AWAY))
    return refusals.REVOKED
