"""Decides which pool a node belongs to, and which changes of membership the primary proposes.

- A node *joins* when it hears the leader of a pool that it fits. The primary adds it as a learner,
  and makes it a voter once it is ready.
- A node *founds* a pool if every other standby of its region has answered, and none is in one of
  that name. So a partition never yields a second pool.
- A member has *left* if it is revoked, or says that it is not in this pool. Silence never counts.
  The primary removes it. If the rest are no majority, they found the pool again.
- The primary also removes a silent member whose clone has joined, as after a restore. If it
  returns, it joins again.
- The second of two voters becomes a learner while it stops, so that the first can go on alone.
- A *sidelined* node, whose disk fails, gives up the leadership and does not campaign.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from hive.protocol.certified_log.entries import Voter
from hive.protocol.certified_log.quorum import VOTER_COUNT_MAX, Change
from hive.protocol.consensus.messages import RaftMessage, RequestVote, TimeoutNow
from hive.protocol.pool.election import HEARTBEAT_US, Election, PoolState
from hive.protocol.pool.messages import REQUIRED_TRAITS, DiskTrouble, Hello, Phase, Trait
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

HEARD_US: Final = 3 * SECOND_US
"""A node whose last answer is older counts as silent."""
FOUNDING_US: Final = SECOND_US
"""The conditions for founding must hold this long, so that hellos that crossed have arrived."""
OTHER_REGIONS_US: Final = 10 * SECOND_US
"""How long a founder waits for the standbys of other regions, or to learn of any."""
LEADERLESS_US: Final = 10 * SECOND_US
"""After this long without a leader, a node also votes for one that does not fit it."""
RESPONSIVE_US: Final = 5 * HEARTBEAT_US // 2


class Heard(NamedTuple):
    at_us: int
    hello: Hello | None
    """None if the node is in no pool of this name."""
    has_other_pool: bool = False


class HeardTrouble(NamedTuple):
    at_us: int
    is_sidelined: bool


class Membership:
    """The owner keeps the public fields current, and calls `tick` at each heartbeat."""

    def __init__(
        self, pool: str, node: Voter, state: PoolState | None, stream: Stream, now_us: int
    ) -> None:
        self.pool = pool
        self.node = node
        self.own = node.peer
        self.traits: tuple[Trait, ...] = ()
        self.phase = Phase.UNREADY
        self.is_sidelined = False
        self.may_found = False
        self.is_alone = False
        """This is a first node without any standby."""
        self.standbys: Mapping[PeerId, Voter] = {}
        """The organisation's other full standbys."""
        self.revoked: Sequence[PeerId] = ()
        self.cloned: Sequence[bytes] = ()
        """The inceptions of the nodes from whose disks or backups members were made."""
        self.heard: dict[PeerId, Heard] = {}
        self.election = Election(self.own, state, stream, now_us) if state else None
        self._troubles: dict[PeerId, HeardTrouble] = {}
        self._stream = stream
        self._led_at_us = now_us
        self._may_found_since_us: int | None = None

    @property
    def generation(self) -> int:
        return self.election.raft.generation if self.election else 0

    @property
    def term(self) -> int:
        return self.election.raft.term if self.election else 0

    @property
    def leader(self) -> PeerId | None:
        return self.election.raft.leader if self.election else None

    @property
    def members(self) -> tuple[Voter, ...]:
        return self.election.committed.members.members if self.election else ()

    @property
    def peers(self) -> tuple[PeerId, ...]:
        """The members, including this node if it is one."""
        return self.election.configuration.members if self.election else ()

    @property
    def voters(self) -> tuple[PeerId, ...]:
        return self.election.configuration.voters if self.election else ()

    def is_quorum(self, peers: Sequence[PeerId]) -> bool:
        return self.election is not None and self.election.configuration.is_quorum(peers)

    def live(self, now_us: int) -> dict[PeerId, Hello]:
        """The running nodes that have this pool's name."""
        return {
            peer: hello
            for peer, (at_us, hello, _) in self.heard.items()
            if hello and hello.phase != Phase.STOPPED and now_us - at_us < HEARD_US
        }

    def silent(self, now_us: int) -> list[Voter]:
        recent = [peer for peer, heard in self.heard.items() if now_us - heard.at_us < HEARD_US]
        return [node for peer, node in self.standbys.items() if peer not in recent]

    def is_responsive(self, peer: PeerId, now_us: int) -> bool:
        """False after two missed heartbeats. A write sent then would likely end in doubt."""
        return peer in self.heard and now_us - self.heard[peer].at_us < RESPONSIVE_US

    def has_responsive_majority(self, now_us: int) -> bool:
        responsive = (peer for peer in self.heard if self.is_responsive(peer, now_us))
        return self.is_quorum([self.own, *responsive])

    def last_hello(self, peer: PeerId) -> Hello | None:
        return self.heard[peer].hello if peer in self.heard else None

    def fits(self, peer: PeerId) -> bool:
        hello = self.last_hello(peer)
        return hello is not None and all(
            trait in hello.traits for trait in self.traits if trait.name in REQUIRED_TRAITS
        )

    def is_replaceable(self, now_us: int) -> bool:
        """Whether the other voters that report no trouble with their disks are a majority."""
        return self.is_quorum([peer for peer in self.live(now_us) if peer not in self._troubles])

    def is_peer_sidelined(self, peer: PeerId) -> bool:
        return peer in self._troubles and self._troubles[peer].is_sidelined

    def hello(self, now_us: int) -> Hello:
        election = self.election
        return Hello(
            pool=self.pool,
            node=self.node,
            traits=self.traits,
            phase=int(self.phase),
            committed=(election.committed,) if election else (),
            term=self.term,
            is_leader=self.leader == self.own,
            stamp_us=election.stamp_us(now_us) if election else 0,
        )

    # Inputs.

    def greeted(self, sender: PeerId, hello: Hello | None, now_us: int) -> None:
        if hello is None or hello.pool != self.pool or hello.node.peer != sender:
            self.heard[sender] = Heard(now_us, None, has_other_pool=hello is not None)
            return
        self.heard[sender] = Heard(now_us, hello)
        if sender in self._troubles and now_us - self._troubles[sender].at_us > RESPONSIVE_US:
            del self._troubles[sender]
        if self.election and hello.generation == self.generation:
            self.election.greeted(sender, hello, now_us)
        elif hello.is_leader and hello.committed and self._yields_to(hello, now_us):
            self.election = None
            # A voter that has lost its state must be removed before it can join again.
            is_listed = self.own in hello.committed[0].members.configuration.voters
            if self.fits(sender) and not is_listed:
                self._start(PoolState.joining(self.pool, hello.committed[0]), now_us)

    def note_trouble(self, sender: PeerId, trouble: DiskTrouble, now_us: int) -> None:
        """It counts until the sender's hellos come without it."""
        self._troubles[sender] = HeardTrouble(now_us, trouble.is_sidelined)

    def step(self, sender: PeerId, message: RaftMessage, now_us: int) -> None:
        if self.is_sidelined and isinstance(message, TimeoutNow):
            return
        is_campaign = isinstance(message, RequestVote) and not message.is_transfer
        if is_campaign and not (self.fits(sender) or self._is_leaderless(now_us)):
            return
        if self.election:
            self.election.raft.step(sender, message, now_us)
            self.election.advance(now_us)

    def tick(self, now: Now) -> None:
        now_us = now.monotonic_us
        self.heard = {peer: heard for peer, heard in self.heard.items() if peer in self.standbys}
        if not self.is_quorum([peer for peer in self.voters if not self._has_left(peer, now_us)]):
            self.election = None
        if self.election is None and self._is_founding_due(now_us):
            self._start(PoolState.founding(self.pool, self.node, now.wall_us), now_us)
        if self.election:
            if self.is_sidelined:
                self._step_aside(self.election, now_us)
            self.election.raft.tick(now_us)
            self.election.advance(now_us)
        if self.leader == self.own or self.leader in self.live(now_us):
            self._led_at_us = now_us

    def _step_aside(self, election: Election, now_us: int) -> None:
        """Needs no commit. If the transfer is lost, the others hold an ordinary election."""
        raft = election.raft
        is_campaign_due = raft.deadline is not None and now_us >= raft.deadline
        if election.is_leader or is_campaign_due:
            raft.transfer(self.successor(now_us), now_us)
            raft.resign(now_us)

    # Founding and joining.

    def _start(self, state: PoolState, now_us: int) -> None:
        self.election = Election(self.own, state, self._stream, now_us)
        self._led_at_us = now_us
        self._may_found_since_us = None

    def _is_leaderless(self, now_us: int) -> bool:
        return now_us - self._led_at_us > LEADERLESS_US

    def _yields_to(self, leader: Hello, now_us: int) -> bool:
        """Of two pools with one name, the older one remains, unless it has no leader."""
        is_older = leader.generation < self.generation
        return self.election is None or is_older or self._is_leaderless(now_us)

    def _is_founding_due(self, now_us: int) -> bool:
        silent = self.silent(now_us)
        hellos = [heard.hello for heard in self.heard.values() if heard.hello]
        if (
            not self.may_found
            or any(node.region == self.node.region for node in silent)
            or any(hello.generation for hello in hellos)
            or self._best_founder(now_us) != self.own
        ):
            self._may_found_since_us = None
            return False
        if self._may_found_since_us is None:
            self._may_found_since_us = now_us
        wait_us = OTHER_REGIONS_US if silent or not self.standbys else FOUNDING_US
        return self.is_alone or now_us - self._may_found_since_us >= wait_us

    def _best_founder(self, now_us: int) -> PeerId:
        """The node that the most others fit, and among those the first by name."""
        hellos = [self.hello(now_us), *self.live(now_us).values()]
        traits = [hello.traits for hello in hellos]
        return min(
            (-traits.count(hello.traits), hello.node.name, hello.node.peer) for hello in hellos
        )[-1]

    def _has_left(self, peer: PeerId, now_us: int) -> bool:
        if peer in self.revoked:
            return True
        heard = self.heard.get(peer)
        if heard is None or now_us - heard.at_us >= HEARD_US:
            return False
        # A node that has only just joined may have sent its last hello before that.
        is_current = self.election is not None and heard.at_us > self.election.changed_at_us
        return is_current and (heard.hello is None or heard.hello.generation != self.generation)

    # The primary's decisions.

    def next_change(self, now_us: int) -> tuple[Change, Voter] | None:
        replaced = [node.peer for node in self.silent(now_us) if node.node in self.cloned]
        for member in self.members:
            if self._has_left(member.peer, now_us) or member.peer in replaced:
                return Change.REMOVE, member
        for peer, hello in self.live(now_us).items():
            if peer in self.voters:
                if hello.phase == Phase.STOPPING and len(self.voters) == 2:
                    return Change.LEARNER, hello.node
            elif hello.generation == self.generation and self.fits(peer):
                if peer in self.peers and hello.phase == Phase.READY:
                    return Change.VOTER, hello.node
                if peer not in self.peers and len(self.peers) < VOTER_COUNT_MAX:
                    return Change.LEARNER, hello.node
        return None

    def successor(self, now_us: int) -> PeerId | None:
        """The voter to hand over to: a healthy and ready one if possible."""
        candidates = [
            (peer in self._troubles, hello.phase != Phase.READY, peer)
            for peer, hello in self.live(now_us).items()
            if peer in self.voters and hello.phase != Phase.STOPPING
        ]
        return min(candidates)[-1] if candidates else None
