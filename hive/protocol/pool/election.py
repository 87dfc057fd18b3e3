"""Runs Raft among the nodes of a pool, and derives the leader's lease from it.

The log holds only changes of membership. An entry is applied as soon as it is committed, and every
`Hello` carries the newest one, which serves as Raft's snapshot.

The leader stamps its hellos with its clock, and a follower in the same term echoes the stamp. The
lease ends `LEASE_US` after the newest stamp that a majority has echoed. Each echo is a *promise*:
a later leader hears from one of that majority, and waits until its promise has run out. Only the
rates of the clocks matter.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.protocol.certified_log.entries import Entry, Voter, VoterSet
from hive.protocol.certified_log.quorum import Change, Configuration
from hive.protocol.consensus.messages import Slot
from hive.protocol.consensus.raft import HardState, Raft, Role
from hive.protocol.fields import Name
from hive.protocol.pool.messages import Committed, Hello
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import SECOND_US
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import ZERO_DIGEST, PeerId
from hive.wire.randomness import Stream
from hive.wire.schema import Record, record

HEARTBEAT_US: Final = SECOND_US // 2
LEASE_US: Final = 3 * SECOND_US
DRIFT_US: Final = SECOND_US // 10
"""A node that waits for a lease to end adds this, because clocks run at different rates."""
_TIMERS: Final = GovernanceConfig(heartbeat_us=HEARTBEAT_US, election_us=9 * SECOND_US // 4)


@record("pool-state", 1, bytes_max=FRAME_BYTES_MAX)
class PoolState(Record):
    """What a node stores before it sends anything that depends on it."""

    pool: Name
    committed: Committed
    raft: HardState

    @classmethod
    def joining(cls, pool: str, committed: Committed) -> PoolState:
        return cls(pool, committed, HardState(committed.entry.generation))

    @classmethod
    def founding(cls, pool: str, founder: Voter, wall_us: int) -> PoolState:
        members = VoterSet(Configuration((founder.peer,)), (founder,))
        return cls.joining(pool, Committed(Entry(wall_us, 0, 0, ZERO_DIGEST, 0, 0), members))


class Election:
    """One node's part in one pool. Call `advance` after each input, also one given to `raft`."""

    def __init__(self, own: PeerId, state: PoolState, stream: Stream, now_us: int) -> None:
        self._pool = state.pool
        self.committed = state.committed
        self.changed_at_us = now_us
        base = state.committed.entry
        self.raft = Raft(
            own, _TIMERS, stream, base, self.configuration, state.raft, self._is_valid, now_us
        )
        self._term = self.raft.term
        self._stamps_us: dict[PeerId, int] = {}
        """In this term: each follower's echo, or on a follower the leader's stamp."""
        self._promised_until_us = 0
        self.earlier_promise_us = now_us + LEASE_US + DRIFT_US
        """The end of this node's promises in earlier terms, or before it started."""

    @property
    def configuration(self) -> Configuration:
        return self.committed.members.configuration

    @property
    def state(self) -> PoolState:
        return PoolState(self._pool, self.committed, self.raft.hard_state)

    @property
    def is_leader(self) -> bool:
        return self.raft.role is Role.LEADER

    @property
    def is_settled(self) -> bool:
        """Whether this node leads, and its whole log is committed."""
        return self.is_leader and not self.raft.slots

    def lease_end_us(self, now_us: int) -> int:
        """Until then, no other node can act as the primary."""
        if not self.is_leader:
            return 0
        stamp_us = self.configuration.committed(self._stamps_us | {self.raft.own: now_us})
        return stamp_us + LEASE_US if stamp_us else 0

    def stamp_us(self, now_us: int) -> int:
        """For this node's next `Hello`."""
        if self.is_leader:
            return now_us
        return self._stamps_us.get(self.raft.leader, 0) if self.raft.leader else 0

    def greeted(self, sender: PeerId, hello: Hello, now_us: int) -> None:
        """Takes a `Hello` of the same generation."""
        self._apply(hello.committed[0], now_us)
        self.advance(now_us)
        if hello.term == self._term and hello.is_leader != self.is_leader and hello.stamp_us:
            self._stamps_us[sender] = hello.stamp_us
            self._promised_until_us = now_us + LEASE_US + DRIFT_US

    def advance(self, now_us: int) -> None:
        raft = self.raft
        for slot in raft.slots[: raft.commit - raft.base.index]:
            members = next(iter(slot.entry.voters), self.committed.members)
            self._apply(Committed(slot.entry, members), now_us)
        if raft.term != self._term:
            self._term = raft.term
            self._stamps_us = {}
            self.earlier_promise_us = max(self.earlier_promise_us, self._promised_until_us)
        if self.is_leader:
            self._promised_until_us = now_us + LEASE_US + DRIFT_US

    def propose(self, change: Change, node: Voter, now_us: int) -> None:
        """Changes one node's role."""
        assert self.is_settled
        configuration = self.configuration.simple([(change, node.peer)])
        known = {member.peer: member for member in (*self.committed.members.members, node)}
        members = VoterSet(configuration, tuple(known[peer] for peer in configuration.members))
        entry = replace(self.raft.last.successor(self.raft.term), voters=(members,))
        self.raft.append(Slot(entry), now_us)

    def _apply(self, committed: Committed, now_us: int) -> None:
        if committed.entry.index > self.committed.entry.index:
            self.committed = committed
            self.changed_at_us = now_us
            self.raft.compact(committed.entry, self.configuration, now_us)

    def _is_valid(self, slot: Slot, previous: Entry) -> bool:
        return not slot.entry.voters or previous.index == self.committed.entry.index
