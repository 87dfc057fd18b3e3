"""Repeats the retirements of namespaces that a reset of the governance log has dropped.

Each node keeps its organisation's signed vote (`hive.node.standbys.kinds.retirements`). After a
reset, a node with the issuer key proposes the retirement again, and repeats that vote. Other owners
do the same, so it takes effect under the usual quorums. What was written there since the reset is
deleted too, like the writes of any node that learns of a retirement late.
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
    votes, policies = node.kinds.retirement_votes, node.access.policies
    failures = Failures()
    checked: object = None
    while True:
        reset = policies.last_reset()
        actions = node.approvals.actions() if reset else ()
        pending = [each.id for each in actions if each.state == "pending"]
        state = policies.revision, reset, votes.merge_count, pending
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
    votes = node.kinds.retirement_votes
    if node.access.policies.retired and (writes := votes.unsaved(node.approvals.actions())):
        await trio.to_thread.run_sync(node.store.apply, writes)
    if not (reset := node.access.policies.last_reset()):
        return
    dropped = votes.dropped()
    if keys := [(votes.prefix + proposal.namespace).encode() for proposal in dropped]:
        node.standbys.digests.changed(votes.name, keys)
    for proposal in dropped if node.identity.issuer_service.issuer() else ():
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
