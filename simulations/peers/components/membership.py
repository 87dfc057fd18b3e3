"""Simulates the shipped SWIM machine alone, under faults.

Signatures and handshakes are modelled. Byte counts include encryption, UDP and IP. Slow members
pause for up to 2 s about every 10 s, as in the Lifeguard paper; liars all accuse one victim; the
half-connected member loses half of what it sends.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field
from typing import Any, Final, Protocol, TypeVar

from hive.protocol.events import SignAs
from hive.protocol.machine import (
    Check,
    Received,
    Send,
    Sign,
    Ticked,
    Verify,
)
from hive.protocol.membership.cell import scope_of
from hive.protocol.membership.events import (
    Introduction,
    Joined,
    MemberAlive,
    MemberDied,
    MemberSuspected,
    News,
    PeerUnknown,
)
from hive.protocol.membership.messages import SIGNED_LABEL, Gossip, Signed, Standing, Statement
from hive.protocol.membership.swim import Swim
from hive.protocol.membership.view import Member, View
from hive.protocol.settings.membership import SwimConfig
from hive.wire import merkle
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs
from hive.wire.ids import Digest, Inception, PeerId

from ...engine.harness import EngineHarness, Entity
from ...engine.link_faults import Loss
from ...engine.network import HEADER_BYTES, Network
from ...engine.randomness import Draws, entity_key
from ...engine.scheduler import Engine
from ...engine.topology import Place, Topology, TopologyConfig

DATAGRAM_BYTES: Final = 134
"""The overhead of a datagram: 106 bytes of header and encryption, and 28 of UDP and IPv4."""
SLOW_PERIOD_US: Final = 10 * SECOND_US
STANDSTILL_US: Final = 2 * SECOND_US
LIE_PERIOD_US: Final = 4 * SECOND_US
TOLD_BY_LIAR: Final = 24
INTRODUCED_AFTER_US: Final = 50 * MILLISECOND_US
INCARNATION: Final = 1 << 20

EVENT, TICK, STALL, LIE = range(1, 5)


@dataclass(frozen=True, slots=True, kw_only=True)
class CellWorldConfig:
    """One cell and its faults.

    `member_count`: the number of members, which all start alive.
    `org_count`: organisations, which are assigned to the members in turn.
    `one_way_us`: the latency between any two members, without jitter.
    `loss_ppm`: the packet loss rate.
    `slow_count`: this many members, starting from number 0, pause at random.
    `liar_count`: this many of the following members make false accusations.
    `swim`: the settings of every member.
    """

    member_count: int = 512
    org_count: int = 8
    one_way_us: int = 500
    loss_ppm: int = 0
    slow_count: int = 0
    liar_count: int = 0
    swim: SwimConfig = field(default_factory=SwimConfig.for_lan)


@dataclass(slots=True)
class _Node:
    number: int
    introduction: Introduction
    swim: Swim
    is_up: bool = True
    tick_at: int | None = None
    stands_until: int = 0
    bytes_sent: int = 0
    datagrams_sent: int = 0

    @property
    def machine(self) -> Swim:
        return self.swim


@dataclass(frozen=True, slots=True)
class Observation:
    """A change in one observer's view of another member."""

    at_us: int
    observer: int
    subject: int


def introduction_of(number: int, org: int) -> Introduction:
    """The identity of member `number`, in organisation `org`."""
    name = hashlib.sha256(b"member" + number.to_bytes(4, "big")).digest()
    inception = Inception(hashlib.sha256(b"org" + org.to_bytes(4, "big")).digest())
    return Introduction(PeerId(name[:20]), 1, name, inception)


def signature_of(public_key: bytes, label: str, digest: Digest) -> bytes:
    """A placeholder signature: a 64-byte hash of the public key, label and digest."""
    return hashlib.sha512(public_key + label.encode() + digest).digest()


class _Member(Entity, Protocol):
    introduction: Introduction


M = TypeVar("M", bound=_Member)


class MemberHarness(EngineHarness[M]):
    """Signs and verifies membership statements with stand-in signatures."""

    def _holds(self, check: Check) -> bool:
        return holds(check)

    def _sign(self, host: M, effect: Sign | SignAs) -> bytes:
        return signature_of(host.introduction.public_key, effect.label, effect.digest)


class CellWorld(MemberHarness[_Node]):
    """One cell, whose members all see each other alive at the start."""

    tick_mark = TICK

    def __init__(self, config: CellWorldConfig, seed: bytes) -> None:
        self.config = config
        self.suspicions: list[Observation] = []
        self.returns: list[Observation] = []
        self.deaths: list[Observation] = []
        topology = Topology(
            TopologyConfig(regions=("here",), cluster_count=1, in_zone_us=config.one_way_us)
        )
        for _ in range(config.member_count):
            topology.add(Place(0, 0, 0))
        self.network = Network(topology, seed)
        if config.loss_ppm:
            self.network.begin("loss", Loss(rate_ppm=config.loss_ppm), 0)
        self.engine = Engine(self._deliver, config.member_count)
        self._seed = seed
        self._draws = Draws(seed, "cell-world")
        self._numbers: dict[PeerId, int] = {}
        self.nodes = self._converged()
        self._begin()

    def _converged(self) -> list[_Node]:
        config, scope = self.config, scope_of("")
        introductions = [
            introduction_of(number, number % config.org_count)
            for number in range(config.member_count)
        ]
        self._numbers = {one.peer: number for number, one in enumerate(introductions)}
        members = []
        for one in introductions:
            statement = Statement.of(scope, one.peer, one.peer, Standing.ALIVE, INCARNATION)
            proof = self._signed(one, statement)
            standing = Standing.ALIVE
            members.append(Member(one, standing, INCARNATION, proof, (), MonotonicUs(0)))
        base = View.of(members)
        return [
            _Node(
                number,
                one,
                Swim(
                    config.swim,
                    one,
                    seed=self._seed,
                    incarnation=INCARNATION,
                    view=base.copy_for(one.peer),
                ),
            )
            for number, one in enumerate(introductions)
        ]

    def _begin(self) -> None:
        config = self.config
        for number in range(config.member_count):
            self.engine.post(0, number, number, Ticked(), TICK)
        for number in range(config.slow_count):
            at = self._draws.waits(SLOW_PERIOD_US)
            self.engine.post(at, number, number, STALL, STALL)
        for number in range(config.slow_count, config.slow_count + config.liar_count):
            self.engine.post(LIE_PERIOD_US, number, number, LIE, LIE)

    # Public interface.

    def run(self, duration_us: int) -> None:
        """Advances virtual time."""
        self.engine.run(self.engine.now_us + duration_us)

    def kill(self, number: int) -> None:
        """Crashes a member."""
        self.nodes[number].is_up = False

    def honest(self) -> range:
        """The numbers of the members that are neither slow nor lying."""
        return range(self.config.slow_count + self.config.liar_count, self.config.member_count)

    def false_deaths(self) -> list[Observation]:
        """The death verdicts about members that never crashed."""
        return [noted for noted in self.deaths if self.nodes[noted.subject].is_up]

    def median_bytes_sent(self) -> int:
        """The median of the bytes that each running member has sent, including overhead."""
        sent = sorted(node.bytes_sent for node in self.nodes if node.is_up)
        return sent[len(sent) // 2]

    def total_bytes_sent(self) -> int:
        """The bytes that all members have sent, including overhead."""
        return sum(node.bytes_sent for node in self.nodes)

    def forget_traffic(self) -> None:
        """Resets the traffic counters."""
        for node in self.nodes:
            node.bytes_sent = node.datagrams_sent = 0

    # Event delivery.

    def _deliver(self, destination: int, source: int, event: Any) -> None:
        node = self.nodes[destination]
        if not node.is_up:
            return
        now = self.engine.now_us
        if event == STALL:
            if now >= node.stands_until:
                node.stands_until = now + self._draws.below(STANDSTILL_US)
            self.engine.post(
                self._draws.waits(SLOW_PERIOD_US), destination, destination, STALL, STALL
            )
        elif event == LIE:
            self._lie(destination)
            self.engine.post(LIE_PERIOD_US, destination, destination, LIE, LIE)
        elif now < node.stands_until:
            self.engine.post(node.stands_until - now, destination, source, event, EVENT)
        else:
            self._receive(node, event)

    def _perform_one(self, node: _Node, effect: Any) -> None:
        match effect:
            case Send(receiver, payload):
                self._send(node.number, receiver, payload)
            case Verify() | Sign():
                super()._perform_one(node, effect)
            case _:
                self._note(node.number, effect)

    def _send(self, source: int, receiver: PeerId, payload: bytes) -> None:
        node, destination = self.nodes[source], self._numbers.get(receiver)
        size = len(payload) + DATAGRAM_BYTES
        node.bytes_sent += size
        node.datagrams_sent += 1
        if destination is None:
            return
        now = self.engine.now_us
        packet = self.network.packet(source, destination, size - HEADER_BYTES, now)
        if not packet.is_lost:
            event = Received(node.introduction.peer, payload)
            self.engine.post(packet.at_us - now, destination, source, event, EVENT)

    def _note(self, observer: int, news: News) -> None:
        now = self.engine.now_us
        match news:
            case MemberDied(peer):
                self.deaths.append(Observation(now, observer, self._numbers[peer]))
            case MemberSuspected(peer):
                self.suspicions.append(Observation(now, observer, self._numbers[peer]))
            case MemberAlive(peer):
                self.returns.append(Observation(now, observer, self._numbers[peer]))
            case PeerUnknown(peer) if peer in self._numbers:
                known = self.nodes[self._numbers[peer]].introduction
                delay = INTRODUCED_AFTER_US
                self.engine.post(delay, observer, observer, Joined(known), EVENT)

    def _lie(self, liar: int) -> None:
        """Accuses the victim that all liars share in this period, at its current incarnation."""
        moment = self.engine.now_us // LIE_PERIOD_US
        draws = Draws(self._seed, "victim", entity_key(moment))
        honest = self.honest()
        victim = honest[draws.below(len(honest))]
        node, accused = self.nodes[liar], self.nodes[victim]
        said = Statement.of(
            scope_of(""),
            node.introduction.peer,
            accused.introduction.peer,
            Standing.SUSPECT,
            accused.swim.incarnation,
        )
        payload = Gossip((self._signed(node.introduction, said),)).to_body()
        for _ in range(TOLD_BY_LIAR):
            told = self._draws.below(self.config.member_count)
            if told not in (victim, liar):
                self._send(liar, self.nodes[told].introduction.peer, payload)

    def _signed(self, author: Introduction, statement: Statement) -> Signed:
        root = merkle.root([statement.to_body()])
        return Signed.of(statement, signature_of(author.public_key, SIGNED_LABEL, root))


def holds(check: Check) -> bool:
    """Verifies a placeholder signature by computing it again."""
    return signature_of(check.public_key, check.label, check.digest) == check.signature
