"""Runs the pool's `Membership`: feeds it, stores its state, and then sends its messages."""

from __future__ import annotations

from typing import Final, get_args

import trio

from hive.errors import DamagedMetadata, HiveError
from hive.node import clocks
from hive.node.concurrency.committing import commit_in_order
from hive.node.concurrency.signal import Signal
from hive.node.issuer.standby import STANDBY_META
from hive.node.pool.channel import PAUSE_S_MAX, Channel
from hive.node.pool.host import PoolHost
from hive.node.pool.member_settings import MemberSettings
from hive.node.pool.traits import traits_of
from hive.node.storage.pool_state import STATE_META
from hive.protocol.certified_log.entries import Voter
from hive.protocol.consensus.messages import RaftMessage
from hive.protocol.pool.election import HEARTBEAT_US, PoolState
from hive.protocol.pool.frames import KeepPoolLinks, NoPool
from hive.protocol.pool.membership import HEARD_US, Membership
from hive.protocol.pool.messages import Hello, Phase
from hive.protocol.ports import DropMeta, PutMeta, noted
from hive.trust.identity.clones import sources_of
from hive.trust.identity.standbys import is_marked, marked_nodes
from hive.trust.records import NodeRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId, RecordId
from hive.wire.randomness import Stream

HEARTBEAT_S: Final = HEARTBEAT_US / SECOND_US
ECHO_WAIT_US: Final = HEARTBEAT_US // 4
"""A follower's own timer is this much longer, so that the leader's hello usually comes first."""
UNSENT_COUNT_MAX: Final = 256
"""Raft's messages wait while a commit hangs. It repeats those that are dropped."""


def now_us() -> int:
    return clocks.read().monotonic_us


class Voting:
    def __init__(self, node: PoolHost, channel: Channel) -> None:
        self._node = node
        self._channel = channel
        own = Voter.of(self._record(node.own.record))
        self._saved = self._load()
        self.other_pool = ""
        """The pool that this node still belongs to, if `http_pool` names another. The node then
        sends nothing and keeps its state, so its pool treats it as stopped."""
        if self._saved and self._saved.pool != node.settings.http_pool:
            if self._saved.committed.members.configuration.members != (own.peer,):
                self.other_pool = self._saved.pool
            self._saved = None
        stream = Stream(clocks.entropy(32), "pool", own.peer)
        self.membership = Membership(node.settings.http_pool, own, self._saved, stream, now_us())
        self.settings = MemberSettings(node.settings, self.membership, channel)
        self.changed = Signal()
        """Notified at each heartbeat, and whenever a role or a lease may have changed."""
        self.is_eligible = False
        """Whether this node is a full standby, or a first node that has none yet."""
        self._due = trio.Event()
        self._announced: object = None
        self._heartbeat_us = 0
        self._trust_seen: object = None
        self._paused_since_us: int | None = None
        self._excused_until_us = 0
        channel.listen(Hello, self._greeted)
        channel.listen(NoPool, lambda peer, _: self._greeted(peer, None))
        for kind in get_args(RaftMessage):
            channel.listen(kind, self._step)

    @property
    def saved_term(self) -> int:
        """This node confirms nothing in an earlier term, even after a crash."""
        saved = self._saved
        is_current = saved and saved.raft.generation == self.membership.generation
        return saved.raft.term if saved and is_current else 0

    @property
    def is_silence_excused(self) -> bool:
        """True while a rotation of the issuer key pauses the links, and shortly afterwards."""
        return now_us() < self._excused_until_us

    def wake(self) -> None:
        """Call it after changing the membership or its election."""
        self._due.set()

    def trust_changed(self) -> None:
        """Call it after a node record was admitted, which does not change `trust.version`."""
        self._trust_seen = None
        self._channel.drop_verdicts()

    def set_phase(self, phase: Phase) -> None:
        if phase != self.membership.phase:
            self.membership.phase = phase
            self.wake()

    async def run(self) -> None:
        membership = self.membership
        while True:
            self._due = trio.Event()
            if is_heartbeat := now_us() >= self._heartbeat_us:
                is_led = membership.leader not in (None, membership.own)
                self._heartbeat_us = now_us() + HEARTBEAT_US + (ECHO_WAIT_US if is_led else 0)
                self._review_standbys()
            self._excuse_paused_links()
            membership.tick(clocks.read())
            try:
                await self._save_and_send(is_heartbeat)
            except HiveError as error:
                self._node.log.write("error", "pool_state_not_saved", reason=str(error))
                await trio.sleep(4 * HEARTBEAT_S)
            self.changed.notify()
            raft_us = membership.election.raft.deadline if membership.election else None
            if raft_us and membership.leader == membership.own:
                self._heartbeat_us = raft_us  # so that both heartbeats share one write
            wait_us = min(self._heartbeat_us, raft_us or self._heartbeat_us) - now_us()
            with trio.move_on_after(max(wait_us, 1_000) / SECOND_US):
                await self._due.wait()

    def _excuse_paused_links(self) -> None:
        """An election would fail the writes in progress. Leases still end, so this is safe."""
        election = self.membership.election
        if not (election and len(self.membership.peers) > 1 and self._channel.is_paused()):
            self._paused_since_us = None
            return
        at_us = now_us()
        if self._paused_since_us is None:
            self._paused_since_us = at_us
        if election.raft.leader and at_us - self._paused_since_us < PAUSE_S_MAX * SECOND_US:
            election.raft.excuse_silence(at_us)
            self._excused_until_us = at_us + HEARD_US

    async def _save_and_send(self, is_heartbeat: bool) -> None:
        election = self.membership.election
        state = election.state if election else None
        hello = self.membership.hello(now_us())
        messages = []
        if election:
            messages = election.raft.outbox
            election.raft.outbox = []
        if state != self._saved:
            own = self._node.own.inception
            write = PutMeta(STATE_META, own + state.to_body()) if state else DropMeta(STATE_META)
            await commit_in_order(self._node.store, [write])
            self._saved = state
        for peer, message in messages:
            self._channel.tell(peer, message)
        news = hello.committed, hello.term, hello.is_leader, hello.phase
        if is_heartbeat or news != self._announced:
            self._announced = news
            for peer in self.membership.standbys:
                self.settings.send_to(peer)
                self._channel.tell(peer, hello)

    def _greeted(self, peer: PeerId, hello: Hello | None) -> None:
        before = self._summary(peer)
        self.settings.greeted(peer, hello)
        self.membership.greeted(peer, hello, now_us())
        if hello and hello.is_leader and peer == self.membership.leader:
            self._heartbeat_us = 0  # the echo is this node's heartbeat
            self.wake()
        elif self._summary(peer) != before:
            self.wake()

    def _step(self, peer: PeerId, message: RaftMessage) -> None:
        before = self._summary(peer)
        self.membership.step(peer, message, now_us())
        if election := self.membership.election:
            del election.raft.outbox[:-UNSENT_COUNT_MAX]
        if self._summary(peer) != before:
            self.wake()

    def _summary(self, peer: PeerId) -> object:
        """If a message from the peer changes none of this, it can wait for the next heartbeat."""
        membership = self.membership
        if (election := membership.election) is None:
            return None
        at_us = now_us()
        hello = membership.live(at_us).get(peer)
        return (
            election.state,
            len(election.raft.outbox),
            election.lease_end_us(at_us) > at_us,
            membership.is_responsive(peer, at_us),
            hello.phase if hello else None,
        )

    def _review_standbys(self) -> None:
        node = self._node
        membership = self.membership
        seen = node.trust.version, node.own.record, membership.peers
        if seen != self._trust_seen or membership.election is None:
            self._trust_seen = seen
            self._follow_trust()
        is_first = not membership.standbys and node.store.meta(STANDBY_META) is None
        is_issuer = is_first and node.identity.issuer_service.is_open
        is_standby = self._channel.is_standby(node.own.inception)
        if membership.election and not is_standby:
            is_standby = is_marked(
                node.trust, node.own.org, node.own.inception
            )  # during a rotation
        is_revoked = node.records.is_revoked(node.own.record)
        self.is_eligible = (is_issuer or is_standby) and not (node.is_copy or is_revoked)
        membership.may_found = self.is_eligible and not node.networking.first_catch_up.is_pending()
        membership.is_alone = is_first
        if is_revoked:
            membership.election = None

    def _follow_trust(self) -> None:
        node = self._node
        membership = self.membership
        chains = marked_nodes(node.trust, node.own.org)
        others = (chain for chain in chains if chain.identity != node.own.inception)
        voters = (Voter.of(self._record(chain.leaf)) for chain in others)
        standbys = {voter.peer: voter for voter in voters}
        if standbys.keys() != membership.standbys.keys():
            node.driver.tell(KeepPoolLinks(tuple(standbys)))
        membership.standbys = standbys
        membership.traits = traits_of(self._record(node.own.record), node.settings)
        members = [member.node for member in membership.members]
        records = (self._record(chain.leaf) for chain in chains if chain.identity in members)
        membership.cloned = [
            source.inception for record in records for source in sources_of(record)
        ]
        membership.revoked = [
            member.peer
            for member in membership.members
            if member.peer != membership.own and member.peer not in standbys
            if node.trust.is_ever_revoked(node.own.org, member.node)
        ]

    def _record(self, id: RecordId) -> NodeRecord:
        signed = self._node.trust.recalled(id)
        assert signed is not None
        assert isinstance(signed.record, NodeRecord)
        return signed.record

    def _load(self) -> PoolState | None:
        """Ignores the state of the node that this one was copied from."""
        node = self._node

        def parse(stored: bytes) -> PoolState | None:
            body = stored.removeprefix(node.own.inception)
            return None if body == stored else PoolState.from_body_untrusted(body)

        try:
            return noted(node.store, STATE_META, parse)
        except DamagedMetadata as error:
            node.log.write("warning", "pool_state_damaged", reason=str(error))
            return None
