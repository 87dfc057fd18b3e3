"""Policy changes and writes that need approval."""

from __future__ import annotations

from hive.node import clocks
from hive.policy.actions import Action, Proposal, Vote
from hive.protocol.peer import Peer
from hive.protocol.policy.held_outcomes import HeldOutcome
from hive.protocol.policy.held_writes import HeldWrites
from hive.protocol.policy.proposals import policy_proposal
from hive.protocol.roster.members import Member


class Approvals:
    def __init__(self, peer: Peer) -> None:
        self._core = peer.core
        self._peer = peer

    def actions(self) -> list[Action]:
        """The open actions, every approved policy and the recent other actions."""
        return list(self._peer.approvals.actions.values())

    def action(self, id: bytes) -> Action | None:
        return self._peer.approvals.actions.get(id)

    @property
    def drafts(self) -> HeldWrites:
        """This node's held writes, for queries only."""
        return self._peer.held_writes

    def held_writes(self) -> list[tuple[bytes, str, list[bytes]]]:
        """The action id, namespace and bodies of each write of this node that awaits approval."""
        return [
            (id, each.write.proposal.namespace, [draft.body for draft in each.write.drafts])
            for id, each in self._peer.held_writes.held.items()
        ]

    def unlisted_writes(self) -> list[Action]:
        """The held writes that the log lacks, as after a crash during their proposal."""
        return [
            Action(id, each.write.proposal, (), each.write.proposal.at_ms)
            for id, each in self._peer.held_writes.held.items()
            if id not in self._peer.approvals.actions
        ]

    def outcome(self, action: bytes) -> HeldOutcome:
        """What this node noted when it dropped one of its writes, or followed up a forget."""
        return HeldOutcome.load(self._core.reader, action) or HeldOutcome()

    def refreshed(self, action: Action) -> Action:
        """The latest state of an action."""
        return self._peer.approvals.actions.get(action.id, action)

    def draft_policy(self, source: str) -> Proposal:
        """This node's proposal of a policy text. Raises `PolicyError`."""
        return policy_proposal(self._core, source, clocks.read())

    def check_proposal(self, proposal: Proposal) -> Action:
        """The action that a proposal creates. Raises if the governance log would refuse it."""
        return self._peer.approvals.check_proposal(proposal, proposal.at_ms)

    def check_vote(self, vote: Vote, now_ms: int) -> None:
        """Raises if the governance log would refuse the vote."""
        self._peer.approvals.check_vote(vote, now_ms)

    def awaited(self, action: Action) -> list[Member]:
        """The nodes that must confirm a prepared policy before it takes effect."""
        if action.state != "prepared":
            return []
        activation = self._peer.policy.activation
        now = clocks.read()
        listed = activation.awaited(action, activation.local_check(now))
        return [*listed, *activation.unlisted_standbys(action, now)]
