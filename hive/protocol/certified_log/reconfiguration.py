"""Moves the voter set to what the newest charter names: learners first, then a joint change."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Final

from hive.errors import LocalError
from hive.protocol.certified_log.application import Application, Applied, Proposer, Validation
from hive.protocol.certified_log.charter import VOTERS, Charter, SignedCharter, verify_charter
from hive.protocol.certified_log.entries import CHARTER_BYTES_MAX, Command, Issuers, Voter, VoterSet
from hive.protocol.certified_log.ledger import CHARTER_KIND, Ledger
from hive.protocol.certified_log.quorum import VOTER_COUNT_MAX, Change
from hive.protocol.core import Core
from hive.protocol.fields import Number
from hive.protocol.settings.governance import GovernanceConfig
from hive.trust.records import DAY_MS, NodeRecord
from hive.wire.clock import Now
from hive.wire.ids import RecordId
from hive.wire.schema import Many, Record, record

VOTER_KEY: Final = "voter-key"
ROOT_NEWS_MS: Final = 30 * DAY_MS
"""The time allowed for a new root to be signed and to reach every node, counted from its date."""


@record("governance-target", 1, bytes_max=CHARTER_BYTES_MAX)
class Target(Record):
    """The voters and freshness issuers that the root's holders decided on at entry `index`."""

    index: Number = 0
    voters: Annotated[tuple[Voter, ...], Many(VOTER_COUNT_MAX)] = ()
    faults: Number = 0
    issuers: Issuers = ()


@record("governance-voter-key", 1, bytes_max=1_024)
class VoterKey(Record):
    """A voter's keys after it rotated them."""

    voter: Voter


class Reconfiguration(Application):
    """Stores the target voter set, from which every voter derives the same next step."""

    name = "voters"
    kinds = (CHARTER_KIND, VOTERS, VOTER_KEY)

    def __init__(
        self, core: Core, config: GovernanceConfig, ledger: Ledger, requests: Proposer
    ) -> None:
        self._core, self._config, self._ledger, self._requests = core, config, ledger, requests
        self.target = Target()

    def next_step(self, current: VoterSet) -> VoterSet | None:
        """The next voter set on the way to the target; None once it is reached."""
        target, before = self.target, current.configuration
        is_settled = not before.outgoing and not before.learners and before.faults == target.faults
        if is_settled and current.members == target.voters:
            return None
        wanted = {each.peer: each for each in target.voters}
        newcomers = tuple(sorted(peer for peer in wanted if peer not in before.voters))
        leaving = [(Change.REMOVE, peer) for peer in before.voters if peer not in wanted]
        if before.outgoing:
            after = before.leave_joint()
        elif newcomers != before.learners:
            dropped = [(Change.REMOVE, peer) for peer in before.learners]
            after = before.simple([*dropped, *((Change.LEARNER, peer) for peer in newcomers)])
        elif newcomers or leaving or before.faults != target.faults:
            promoted = [(Change.VOTER, peer) for peer in newcomers]
            after = before.enter_joint([*leaving, *promoted], target.faults)
        else:
            after = before
        known = (*target.voters, *(each for each in current.members if each.peer not in wanted))
        return VoterSet(after, tuple(each for each in known if each.peer in after.members))

    def validate(self, command: Command, check: Validation) -> str:
        if command.kind == VOTER_KEY:
            signed, claimed = check.record(command.record), _claimed(command)
            is_own = signed and isinstance(signed.record, NodeRecord) and Voter.of(signed.record)
            return "" if is_own == claimed else "the keys are not those of the proposing node"
        if command.kind != VOTERS:
            return "a generation starts only with the root's signatures"
        proposal = SignedCharter.from_body_untrusted(command.payload)
        charter = proposal.charter
        check.record(charter.root)
        try:
            verify_charter(proposal, check.trust)
        except LocalError as error:
            return str(error)
        if check.trust.reign_ends_ms(RecordId(charter.root)) <= self._judged_at_ms(check):
            return "the charter was signed by retired root keys"
        return self._staleness(charter, self._ledger.generation, self._ledger.index + 1)

    def _judged_at_ms(self, check: Validation) -> int:
        """The time at which a charter's root must still be in force. Followers use an earlier time,
        because the leader may not have heard of a new root yet."""
        return check.at_ms if check.is_leader else check.at_ms - ROOT_NEWS_MS

    def _staleness(self, charter: Charter, generation: int, index: int) -> str:
        is_current = charter.generation == generation and self.target.index <= charter.index < index
        if charter.action == VOTERS and is_current:
            return ""
        return "the charter is stale: the voters were changed after it was made"

    def apply(self, command: Command, at: Applied) -> str:
        if command.kind == VOTER_KEY:
            return self._rotate(_claimed(command))
        if command.kind == CHARTER_KIND:
            charter = Charter.from_body_untrusted(command.payload)
        else:
            charter = SignedCharter.from_body_untrusted(command.payload).charter
            if refusal := self._staleness(charter, at.generation, at.index):
                return refusal
        self.target = Target(at.index, charter.voters, charter.faults, charter.issuers)
        return ""

    def _rotate(self, claimed: Voter) -> str:
        voters = tuple(
            replace(claimed, since_ms=each.since_ms) if _is_rotation(each, claimed) else each
            for each in self.target.voters
        )
        if voters == self.target.voters:
            return "no voter committed to this key"
        self.target = replace(self.target, voters=voters)
        return ""

    def snapshot(self) -> bytes:
        return self.target.to_body()

    def restore(self, state: bytes) -> None:
        self.target = Target.from_body_untrusted(state) if state else Target()

    def poll(self, now: Now) -> None:
        """Puts the charter's issuers in force, and reports this voter's key once it is rotated."""
        self._core.trust.appoint_issuers(self.target.issuers)
        if now.monotonic_us < (self.deadline or 0):
            return
        self.deadline = now.monotonic_us + self._config.anchor_us
        signed = self._core.trust.signed(self._core.own.record)
        if signed is not None and isinstance(signed.record, NodeRecord):
            own = Voter.of(signed.record)
            if any(_is_rotation(each, own) for each in self.target.voters):
                self._requests.propose(VOTER_KEY, VoterKey(own).to_body(), now)


def _claimed(command: Command) -> Voter:
    return VoterKey.from_body_untrusted(command.payload).voter


def _is_rotation(listed: Voter, claimed: Voter) -> bool:
    return listed.peer == claimed.peer and listed.next_key_digest == claimed.key.digest
