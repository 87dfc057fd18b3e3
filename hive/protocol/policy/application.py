"""The policy commands of the governance log: what voters check, and what every node applies."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from hive.errors import LocalError, NotPermitted
from hive.memory.deltas.delta import ACTION_OF, Kind
from hive.memory.namespaces import is_namespace
from hive.policy import actions as a
from hive.policy.actions import Action, Party, Proposal, Vote, approver_of
from hive.policy.approvals import Approvals
from hive.protocol.certified_log.application import RETRY, Application, Applied, Validation
from hive.protocol.certified_log.entries import Command
from hive.protocol.policy.activation import Activation
from hive.protocol.policy.proposals import binding, live_orgs, newest_orgs, require_authority
from hive.trust.crypto.keys import verify
from hive.trust.identity.departures import departures
from hive.trust.verification.chain import Chain
from hive.wire.clock import Now
from hive.wire.ids import DIGEST_BYTES, Inception
from hive.wire.version import NEW_FORMATS

_TRANSITIONS: Final = {
    a.WITHDRAW: ("pending", "withdrawn"),
    a.CONFIRM: ("prepared", "prepared"),
    a.ACTIVATE: ("prepared", "active"),
    a.COMPLETE: ("approved", "done"),
}
"""The commands whose payload is an action's id, with its state before and after."""


class PolicyApplication(Application):
    """Applies log commands to `Approvals`. Trust records are checked earlier, in `validate`."""

    name = "policy"
    kinds = (a.PROPOSE, a.VOTE, a.DISCOUNT, a.RELEASE, *_TRANSITIONS)
    idempotent_kinds = (a.DISCOUNT, a.RELEASE, *_TRANSITIONS)

    def __init__(
        self,
        approvals: Approvals,
        activation: Activation,
        changed: Callable[[], None],
        activating: Callable[[int, Applied], None],
    ) -> None:
        self._activating = activating
        self._approvals, self._activation, self._changed = approvals, activation, changed

    def validate(self, command: Command, check: Validation) -> str:
        try:
            match command.kind:
                case a.PROPOSE:
                    return self._validate_proposal(command, check)
                case a.VOTE:
                    return self._validate_vote(Vote.from_body_untrusted(command.payload), check)
                case a.DISCOUNT:
                    return self._validate_discount(Vote.from_body_untrusted(command.payload), check)
                case a.RELEASE:
                    id, org = command.payload[:DIGEST_BYTES], command.payload[DIGEST_BYTES:]
                    if not self._approvals.require(id, "pending", check.at_ms).involves(org):
                        return "the action does not involve this organisation"
                    return self._validate_departure(org, check)
                case _:
                    action = self._subject(command, check.at_ms)
                    is_ready = command.kind != a.ACTIVATE or self._activation.is_safe(action, check)
                    return "" if is_ready else RETRY
        except LocalError as error:
            return _refusal(error)

    def _validate_proposal(self, command: Command, check: Validation) -> str:
        proposal = Proposal.from_body_untrusted(command.payload)
        chain, node = check.chain(proposal.record), check.chain(command.record)
        if chain is None or node is None or (chain.org, proposal.node) != (node.org, node.identity):
            return "the proposer's record is expired, revoked or not this node's"
        if bool(proposal.source) == bool(proposal.writes) or not is_namespace(proposal.namespace):
            return "a proposal holds either a policy or writes, for one namespace"
        agent = chain.name if proposal.writes else ""
        if proposal.proposer != Party(chain.org, chain.org_name, agent):
            return "the proposer does not match its record"
        for write in proposal.writes:
            may = chain.allows(ACTION_OF[write.kind], proposal.namespace, node.region, check.at_ms)
            if not may or (chain.kind, chain.identity) != ("agent", proposal.author):
                return "no capability of the agent covers the write"
        if proposal.source and (refusal := self._validate_policy(proposal, check)):
            return refusal
        if (
            proposal.writes
            and proposal.orgs
            and (refusal := self._validate_forget(proposal, check))
        ):
            return refusal
        self._approvals.check_proposal(proposal, check.at_ms)
        return ""

    def _validate_departure(self, org: bytes, check: Validation) -> str:
        """The leader waits until the log lists the revocation, so that a quorum has it."""
        if self._approvals.table.protocol < NEW_FORMATS:
            return f"the log must first be upgraded to protocol {NEW_FORMATS}"
        departure = departures(check.trust).get(Inception(org))
        if departure is None:
            return "the organisation is still a member" if check.is_leader else RETRY
        return RETRY if check.is_leader and departure.revocation.id not in check.revocations else ""

    def _validate_forget(self, proposal: Proposal, check: Validation) -> str:
        """Checks a forget of a departed organisation's deltas."""
        *owners, departed = proposal.orgs
        if departed.is_owner or any(each.kind != Kind.FORGET for each in proposal.writes):
            return "only a forget can name a departed organisation"
        if refusal := self._validate_departure(departed.party.org, check):
            return refusal
        chains = [check.chain(each.record) for each in owners]
        described = [binding(c, proposal.namespace) for c in chains if c and c.kind == "org"]
        is_distinct = len(newest_orgs(chains)) == len(chains)
        if described != owners or not is_distinct or not all(each.is_owner for each in owners):
            return "a listed owner does not match a valid record"
        if departures(check.trust)[departed.party.org].name != departed.party.org_name:
            return "the departed organisation has another name"
        return self._validate_owners(proposal, chains, check)

    def _validate_policy(self, proposal: Proposal, check: Validation) -> str:
        from hive.policy import document

        name = proposal.namespace
        chains = [check.chain(each.record) for each in proposal.orgs]
        listed = newest_orgs(chains)
        described = tuple(binding(each, name) for each in chains if each and each.kind == "org")
        if described != proposal.orgs or len(listed) != len(chains):
            return "a listed organisation does not match a valid record"
        # A follower must accept what an older leader has already put in the log.
        policy = (document.check_new if check.is_leader else document.check)(proposal.source)
        if policy.namespace != name:
            return "the proposal and its policy name different namespaces"
        if policy.protocol > self._approvals.table.protocol:
            return f"the log must first be upgraded to protocol {policy.protocol}"
        require_authority(policy, proposal.proposer.org, listed)
        return self._validate_owners(proposal, chains, check)

    def _validate_owners(
        self, proposal: Proposal, chains: Sequence[Chain | None], check: Validation
    ) -> str:
        """Raft followers find the owners in the replicated roster, so a leader cannot omit one."""
        known = list(self._activation.roster_orgs(check).values())
        known += live_orgs(check.trust, check.at_ms).values() if check.is_leader else ()
        for org in newest_orgs((*known, *chains)).values():
            is_listed = any(each.is_owner and each.party.org == org.org for each in proposal.orgs)
            if binding(org, proposal.namespace).is_owner != is_listed:
                return f"the proposal misstates whether {org.org_name} owns the namespace"
        return ""

    def _validate_vote(self, vote: Vote, check: Validation) -> str:
        action, chain = self._approvals.check_vote(vote, check.at_ms), check.chain(vote.record)
        if chain is None:
            return "the approver's record is expired or revoked"
        is_signed = verify(chain.key, Vote.LABEL, vote.subject, vote.signature)
        if not is_signed or approver_of(chain) != vote.party:
            return "the vote is not signed by the approver"
        earlier = [check.trust.chain_of(v.record) for v in action.votes if check.record(v.record)]
        # Retry until the leader has removed a revoked approver's vote, so that it never counts.
        return RETRY if any(each and check.is_revoked(each) for each in earlier) else ""

    def _validate_discount(self, vote: Vote, check: Validation) -> str:
        if vote not in self._approvals.require(vote.action, "pending", check.at_ms).votes:
            return "the action has no such vote"
        chain = check.trust.chain_of(vote.record) if check.record(vote.record) else None
        return "" if chain and check.trust.is_revoked(chain) else RETRY

    def _subject(self, command: Command, at_ms: int) -> Action:
        action = self._approvals.require(command.payload, _TRANSITIONS[command.kind][0], at_ms)
        if command.kind in (a.WITHDRAW, a.COMPLETE) and command.node != action.proposal.node:
            raise NotPermitted("only the node that proposed an action can withdraw or complete it")
        return action

    def apply(self, command: Command, at: Applied) -> str:
        state, payload = self._approvals, command.payload
        try:
            match command.kind:
                case a.PROPOSE:
                    state.propose(Proposal.from_body_untrusted(payload), at.at_ms)
                case a.VOTE:
                    state.vote(Vote.from_body_untrusted(payload), at.at_ms, at.generation)
                case a.DISCOUNT:
                    state.discount(Vote.from_body_untrusted(payload), at.at_ms)
                case a.RELEASE:
                    id, org = payload[:DIGEST_BYTES], payload[DIGEST_BYTES:]
                    state.release(id, org, at.at_ms, at.generation)
                case a.CONFIRM:
                    state.adopt(payload, at.at_ms, at.generation)
                    state.confirm(self._subject(command, at.at_ms), command.node)
                case kind:
                    if kind == a.ACTIVATE:
                        state.adopt(payload, at.at_ms, at.generation)
                    action = self._subject(command, at.at_ms)
                    if kind == a.ACTIVATE:
                        self._activating(action.epoch, at)
                    state.move(action, _TRANSITIONS[kind][1], at.at_ms)
        except LocalError as error:
            return _refusal(error)
        return ""

    def snapshot(self) -> bytes:
        return self._approvals.snapshot()

    def restore(self, state: bytes) -> None:
        self._approvals.restore(state)

    def poll(self, now: Now) -> None:
        self._changed()


def _refusal(error: LocalError) -> str:
    """The error as short ASCII text that fits a frame, whatever the policy file contained."""
    return str(error).encode("ascii", "replace")[:200].decode()
