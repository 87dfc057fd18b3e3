"""Raft elections and replication (Ongaro 2014), with pre-vote, check-quorum and transfer.

The machine holds only the uncertified tail of the log. `base` is the last certified entry and takes
the place of Raft's snapshot; `compact` advances it. The caller must make `hard_state` durable
before it sends anything from `outbox`.

Three things differ from the paper:

- Logs are matched by hash. The leader sends from the follower's match or from `base`, so it never
  probes backwards.
- Followers announce what they accepted to all voters, and each voter counts the quorum itself.
  That saves half a round trip. If voters may lie, the leader's commit index is ignored.
- A configuration takes effect when its entry is applied. That is safe because `is_valid` accepts
  a change only on top of `base`, so no log ever holds two pending changes.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import Annotated, Final

from hive.protocol.certified_log.entries import Entry
from hive.protocol.certified_log.quorum import Configuration
from hive.protocol.consensus.messages import (
    ENTRY_COUNT_MAX,
    Accepted,
    Append,
    RaftMessage,
    RequestVote,
    Slot,
    TimeoutNow,
    Vote,
)
from hive.protocol.fields import Number
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.codec import Octets
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import PEER_ID_BYTES, PeerId
from hive.wire.randomness import Stream
from hive.wire.schema import Many, Record, record

SLOT_COUNT_MAX: Final = 16_384
"""The most uncertified entries. At most one has content; each new leader adds an empty one."""
TERM_STEP_MAX: Final = 2**16
"""One message raises the term by at most this, so that a lying voter cannot exhaust the terms."""


class Role(Enum):
    """A member's Raft role in the current term."""

    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


@record("governance-raft", 1, bytes_max=2 * FRAME_BYTES_MAX)
class HardState(Record):
    """What a voter must remember across a crash."""

    generation: Number
    term: Number = 0
    vote: Annotated[bytes, Octets(0, PEER_ID_BYTES)] = b""
    commit: Number = 0
    slots: Annotated[tuple[Slot, ...], Many(SLOT_COUNT_MAX)] = ()


class Raft:
    """The Raft state of one member in one generation of the log. Times are monotonic µs."""

    def __init__(
        self,
        own: PeerId,
        config: GovernanceConfig,
        stream: Stream,
        base: Entry,
        configuration: Configuration,
        state: HardState,
        is_valid: Callable[[Slot, Entry], bool],
        now_us: int,
    ) -> None:
        """`is_valid(slot, previous)` decides whether a follower accepts an entry."""
        self.own, self._config, self._stream, self._is_valid = own, config, stream, is_valid
        self.generation = base.generation
        self.base, self.configuration = base, configuration
        self.term, self.vote, self.commit = state.term, state.vote, state.commit
        self.slots = list(state.slots)
        self.role = Role.FOLLOWER
        self.leader: PeerId | None = None
        self.leader_since_us = now_us
        self.led_since_us = now_us
        """Since when the log has had a leader, ignoring gaps of up to `stall_us`."""
        self._led_us: int | None = None
        self.transferee: PeerId | None = None
        self.outbox: list[tuple[PeerId, RaftMessage]] = []
        self.is_dirty = False
        self.heard_us: dict[PeerId, int] = {}
        self._votes: dict[PeerId, bool] = {}
        self._accepted: dict[PeerId, tuple[int, bytes]] = {}
        self._sent_us = self._transfer_ends_us = self._due_us = 0
        self._wait(now_us)
        self.compact(base, configuration, now_us)

    @property
    def hard_state(self) -> HardState:
        """To be stored whenever `is_dirty`."""
        return HardState(self.generation, self.term, self.vote, self.commit, tuple(self.slots))

    @property
    def last(self) -> Entry:
        """The end of the log."""
        return self.slots[-1].entry if self.slots else self.base

    @property
    def is_alone(self) -> bool:
        """Whether this node is the only voter."""
        return self.configuration.electorate == (self.own,)

    @property
    def deadline(self) -> int | None:
        """The next heartbeat or election."""
        if self.role is Role.LEADER:
            return self._due_us if len(self.configuration.members) > 1 else None
        if self.own not in self.configuration.electorate:
            return None
        return 0 if self.is_alone else self._due_us

    def entry(self, index: int) -> Entry | None:
        """The entry at an index from `base` on."""
        offset = index - self.base.index
        if not 0 <= offset <= len(self.slots):
            return None
        return self.slots[offset - 1].entry if offset else self.base

    def match(self, peer: PeerId) -> int:
        """The highest index of this node's log that a member has confirmed in this term."""
        index, entry_hash = self._accepted.get(peer, (0, b""))
        return index if index < self.base.index or self._holds(index, entry_hash) else 0

    def _holds(self, index: int, entry_hash: bytes) -> bool:
        entry = self.entry(index)
        return entry is not None and entry.hash == entry_hash

    def _others(self, peers: tuple[PeerId, ...]) -> list[PeerId]:
        return [peer for peer in peers if peer != self.own]

    # Inputs.

    def tick(self, now_us: int) -> None:
        """Campaigns, or as leader checks the quorum and sends heartbeats."""
        deadline = self.deadline
        if deadline is None or now_us < deadline:
            return
        if self.role is not Role.LEADER:
            self._campaign(Role.PRE_CANDIDATE, now_us)
            return
        since_us = now_us - 2 * self._config.election_us
        active = [peer for peer, at_us in self.heard_us.items() if at_us >= since_us]
        if not self.configuration.is_quorum([self.own, *active]):
            self._follow(self.term, now_us)
            return
        if now_us >= self._transfer_ends_us:
            self.transferee = None
        self._replicate(now_us, with_entries=now_us - self._sent_us >= self._config.retry_us)

    def step(self, sender: PeerId, message: RaftMessage, now_us: int) -> None:
        """Takes one message."""
        configuration = self.configuration
        if message.generation != self.generation or sender not in configuration.members:
            return
        if sender in configuration.learners and not isinstance(message, Accepted):
            return
        self.heard_us[sender] = now_us
        if not self._agree_on_term(sender, message, now_us):
            return
        match message:
            case RequestVote():
                self._vote(sender, message, now_us)
            case Vote():
                self._count(sender, message, now_us)
            case Append() if self.leader in (None, sender):
                self._accept(sender, message, now_us)
            case Accepted():
                self._accepted[sender] = message.index, message.hash
                self._advance_commit()
                self._hand_over()
            case TimeoutNow() if sender == self.leader and self.own in configuration.electorate:
                self._campaign(Role.CANDIDATE, now_us, is_transfer=True)

    def append(self, slot: Slot, now_us: int) -> None:
        """Adds an entry as leader."""
        assert self.role is Role.LEADER
        self.slots.append(slot)
        self.is_dirty = True
        self._accepted[self.own] = slot.entry.index, slot.entry.hash
        self._advance_commit()
        self._replicate(now_us, with_entries=True)

    def compact(self, base: Entry, configuration: Configuration, now_us: int) -> None:
        """Moves to a certified entry, and keeps only what follows it."""
        rest = [slot for slot in self.slots if slot.entry.index > base.index]
        if self.role is Role.LEADER and not self._holds(base.index, base.hash):
            self._follow(self.term, now_us)
        if rest and rest[0].entry.previous != base.hash:
            rest = []
        self.is_dirty |= len(rest) != len(self.slots)
        self.base, self.configuration, self.slots = base, configuration, rest
        self.commit = max(base.index, min(self.commit, self.last.index))
        if base.term > self.term:
            self._follow(base.term, now_us)
        if self.role is not Role.FOLLOWER and self.own not in configuration.electorate:
            self.transfer(None, now_us)
            self._follow(self.term, now_us)
        self._advance_commit()

    def transfer(self, target: PeerId | None, now_us: int) -> None:
        """Transfers leadership to `target` once it has the whole log. The default target is the
        most up-to-date voter."""
        voters = self._others(self.configuration.voters)
        if self.role is not Role.LEADER or not voters or target not in (None, *voters):
            return
        furthest = max(voters, key=lambda peer: (self.match(peer), self.heard_us.get(peer, 0)))
        self.transferee = target or furthest
        self._transfer_ends_us = now_us + self._config.election_us
        self._hand_over()

    def excuse_silence(self, now_us: int) -> None:
        """Restarts the timeouts that would end the current leadership."""
        if self.role is Role.LEADER:
            self.heard_us = dict.fromkeys(self.heard_us, now_us)
        elif self.leader:
            self._due_us = max(self._due_us, now_us + self._timeout_us)

    def resign(self, now_us: int) -> None:
        """Steps down, and lets the other voters campaign first."""
        self._follow(self.term, now_us)
        self._due_us += 3 * self._config.election_us

    # Elections.

    def _wait(self, now_us: int) -> None:
        timeout_us = self._config.election_us
        self._timeout_us = timeout_us + self._stream.below(timeout_us)
        self._due_us = now_us + self._timeout_us
        self._leader_ends_us = 0

    def _follow(self, term: int, now_us: int) -> None:
        if term > self.term:
            self.term, self.vote, self._accepted, self.is_dirty = term, b"", {}, True
        self.role, self.leader, self.transferee = Role.FOLLOWER, None, None
        self._wait(now_us)

    def _agree_on_term(self, sender: PeerId, message: RaftMessage, now_us: int) -> bool:
        """Adopts a newer term or rejects an older one. Returns whether to process the message."""
        if message.term < self.term:
            if isinstance(message, Append | RequestVote):
                self.outbox.append((sender, Vote(self.generation, self.term, False, False)))
            return False
        has_leader = self.role is Role.LEADER or now_us < self._leader_ends_us
        match message:
            case RequestVote(is_transfer=False) if has_leader:
                return False
            case RequestVote(is_prevote=True) | Vote(is_prevote=True, is_granted=True):
                return True
        if message.term > self.term:
            self._follow(min(message.term, self.term + TERM_STEP_MAX), now_us)
        return message.term == self.term

    def _campaign(self, role: Role, now_us: int, *, is_transfer: bool = False) -> None:
        is_prevote, term, last = role is Role.PRE_CANDIDATE, self.term + 1, self.last
        self._follow(self.term if is_prevote else term, now_us)
        if not is_prevote:
            self.vote = self.own
        self.role, self._votes = role, {}
        request = RequestVote(self.generation, term, last.term, last.index, is_prevote, is_transfer)
        self.outbox += [(peer, request) for peer in self._others(self.configuration.electorate)]
        self._count(self.own, Vote(self.generation, term, is_prevote, True), now_us)

    def _vote(self, candidate: PeerId, request: RequestVote, now_us: int) -> None:
        is_free = request.term > self.term or self.vote in (b"", candidate)
        is_current = (request.last_term, request.last_index) >= (self.last.term, self.last.index)
        is_granted = is_free and is_current
        if is_granted and not request.is_prevote:
            self.vote, self.is_dirty = candidate, True
            self._wait(now_us)
        term = request.term if is_granted else self.term
        self.outbox.append((candidate, Vote(self.generation, term, request.is_prevote, is_granted)))

    def _count(self, voter: PeerId, vote: Vote, now_us: int) -> None:
        if self.role is not (Role.PRE_CANDIDATE if vote.is_prevote else Role.CANDIDATE):
            return
        if vote.is_prevote and vote.is_granted and vote.term != self.term + 1:
            return
        self._votes.setdefault(voter, vote.is_granted)
        is_won = self.configuration.tally(self._votes)
        if is_won is False:
            self._follow(self.term, now_us)
        elif is_won and vote.is_prevote:
            self._campaign(Role.CANDIDATE, now_us)
        elif is_won:
            self.role, self.leader, self.leader_since_us = Role.LEADER, self.own, now_us
            # The empty entry commits earlier terms. A sole voter rarely has any to commit.
            if (self.slots or not self.is_alone) and len(self.slots) < SLOT_COUNT_MAX:
                self.append(Slot(self.last.successor(self.term)), now_us)

    def _hand_over(self) -> None:
        if self.transferee is not None and self.match(self.transferee) == self.last.index:
            self.outbox.append((self.transferee, TimeoutNow(self.generation, self.term)))

    # Replication.

    def _note_led(self, now_us: int) -> None:
        is_gap = self._led_us is None or now_us - self._led_us > self._config.stall_us
        if is_gap and not self.is_alone:
            self.led_since_us = now_us
        self._led_us = now_us

    def _replicate(self, now_us: int, *, with_entries: bool) -> None:
        self._note_led(now_us)
        self._due_us = now_us + self._config.heartbeat_us
        if with_entries:
            self._sent_us = now_us
        for peer in self._others(self.configuration.members):
            held = self.entry(self.match(peer)) or self.base
            slots = self.slots[held.index - self.base.index :] if with_entries else []
            position = self.generation, self.term, held.index, held.hash, self.commit
            self.outbox.append((peer, Append(*position, tuple(slots[:ENTRY_COUNT_MAX]))))

    def _accept(self, leader: PeerId, append: Append, now_us: int) -> None:
        self._note_led(now_us)
        if self.leader is None:
            self.role, self.leader, self.leader_since_us = Role.FOLLOWER, leader, now_us
        self._due_us = now_us + self._timeout_us
        self._leader_ends_us = now_us + self._config.election_us
        held = self.entry(self.match(self.own)) or self.base
        if append.index > held.index and self._holds(append.index, append.hash):
            held = self.entry(append.index) or held
        for slot in append.slots:
            if slot.entry.index <= held.index:
                continue
            if not self._take(slot, held):
                break
            held = slot.entry
        self._accepted[self.own] = self._accepted[leader] = held.index, held.hash
        if not self.configuration.liars:
            self._commit(min(append.commit, held.index))
        self._advance_commit()
        accepted = Accepted(self.generation, self.term, held.index, held.hash)
        receivers = self._others(self.configuration.electorate) if self.slots else [leader]
        self.outbox += [(peer, accepted) for peer in receivers]

    def _take(self, slot: Slot, previous: Entry) -> bool:
        entry = slot.entry
        if (entry.index, entry.previous) != (previous.index + 1, previous.hash):
            return False
        if self._holds(entry.index, entry.hash):
            return True
        offset = previous.index - self.base.index
        if entry.index <= self.commit or offset >= SLOT_COUNT_MAX:
            return False
        if not previous.term <= entry.term <= self.term or not self._is_valid(slot, previous):
            return False
        self.slots[offset:] = [slot]
        self.is_dirty = True
        return True

    def _advance_commit(self) -> None:
        """Only an entry of the current term commits by counting (figure 8 of the paper)."""
        if self.commit < self.last.index:
            matched = {peer: self.match(peer) for peer in self._accepted}
            entry = self.entry(self.configuration.committed(matched))
            if entry is not None and entry.term == self.term:
                self._commit(entry.index)

    def _commit(self, index: int) -> None:
        if index > self.commit:
            self.commit = index
            # The commit index must survive a restart only if a Byzantine leader could try to
            # overwrite a committed entry.
            self.is_dirty |= self.configuration.liars > 0
