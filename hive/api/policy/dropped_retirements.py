"""Repeats the retirements of namespaces that a reset of the governance log has dropped.

When a retirement takes effect, each issuer that voted for it signs a proof, which its nodes keep
(`hive.node.standbys.kinds.retirements`). After a reset, a node with the issuer key proposes the
retirement again, and repeats its vote. Other owners do the same, so it takes effect under the usual
quorums. What was written there since the reset is deleted too, like the writes of any node that
learns of a retirement late.
"""

from __future__ import annotations

from typing import Final

import trio

from hive.api.late_writes import CallOperation
from hive.errors import HiveError
from hive.node import clocks
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.node import Node
from hive.policy.actions import Proposal
from hive.policy.approvals import policy_of
from hive.policy.table import overlaps

POLL_S: Final = 5
RETRIES: Final = delays_s(2, 600)


async def repeat_dropped_retirements(node: Node, call: CallOperation) -> None:
    """Runs until it is cancelled."""
    proofs = node.kinds.retirement_proofs
    policies = node.access.policies
    failures = Failures()
    checked: object = None
    while True:
        reset = policies.last_reset()
        actions = node.approvals.actions() if reset else ()
        pending = [each.id for each in actions if each.state == "pending"]
        state = policies.revision, reset, proofs.merge_count, pending
        try:
            if state != checked:
                await _check(node, call)
                checked = state
                failures.reset()
        except HiveError as error:
            node.log.write("warning", "retirement_not_repeated", reason=str(error), hint=error.hint)
            await failures.pause(RETRIES)
        await trio.sleep(POLL_S)


async def _check(node: Node, call: CallOperation) -> None:
    proofs = node.kinds.retirement_proofs
    policies = node.access.policies
    if not (policies.retired or policies.last_reset()):
        return
    if (issuer := node.identity.issuer_service.issuer()) is None:
        return
    await proofs.sign_new(node.approvals.actions(), issuer[1])
    if not (reset := policies.last_reset()):
        return
    for proposal in proofs.dropped():
        if proposal.at_ms <= reset.at_ms and _has_same_approvers(node, proposal):
            await _repeat(node, call, proposal)


def _has_same_approvers(node: Node, proposal: Proposal) -> bool:
    """False if a vote that was not enough at the time could be enough now."""
    current = node.approvals.draft_policy(proposal.source)
    versions = [
        version
        for version in node.access.policies.versions
        if overlaps(version.policy.namespace, proposal.namespace)
    ]
    has_changed = any(version.activated_at_ms > proposal.at_ms for version in versions)
    has_rules = any(each.policy.approval or each.policy.owner_threshold for each in versions)
    return _owners(proposal) <= _owners(current) and not (has_changed and has_rules)


def _owners(proposal: Proposal) -> set[bytes]:
    return {each.party.org for each in proposal.orgs if each.is_owner}


async def _repeat(node: Node, call: CallOperation, proposal: Proposal) -> None:
    """It joins an attempt that is pending, and does not overrule one that somebody has ended."""
    attempts = [
        action
        for action in node.approvals.actions()
        if action.proposal.namespace == proposal.namespace and action.proposal.source
        if action.proposal.at_ms >= proposal.at_ms and policy_of(action.proposal).retired
        if action.state != "stale" and action.state_at(clocks.now_ms()) != "expired"
    ]
    if not attempts:
        await call("policy_propose", {"source": proposal.source, "approve": True})
        node.log.write("info", "retirement_repeated", namespace=proposal.namespace)
    for action in attempts:
        voters = {vote.party.org for vote in action.votes if not vote.party.agent}
        if action.state == "pending" and node.own.org not in voters:
            await call("policy_approve", {"id": action.id.hex()})
