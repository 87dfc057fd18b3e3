"""The reference run that the compiled membership kernel must reproduce.

Independent, converged cells run `Swim` under loss, crashes, pauses and lies. The trace covers each
message's size and fields except signatures, and every verdict. Rings, joins, leaves, partitions and
time beyond `SECONDS_MAX` are left out.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from hive.batches import batched
from hive.errors import ConfigError
from hive.protocol.machine import Received, Send, Sign, Ticked, Verify
from hive.protocol.membership.cell import scope_of
from hive.protocol.membership.events import (
    Introduction,
    MemberAlive,
    MemberAstray,
    MemberDied,
    MemberSuspected,
    SelfRefuted,
)
from hive.protocol.membership.messages import (
    BUCKET_DIGEST_BYTES,
    BUCKETS,
    SIGNED_LABEL,
    Ack,
    Buckets,
    DigestOffer,
    Gossip,
    Message,
    Nack,
    Ping,
    PingRequest,
    Pull,
    Signed,
    Standing,
    Statement,
    Summary,
    message_from_untrusted,
)
from hive.protocol.membership.swim import Swim
from hive.protocol.membership.view import Member, View
from hive.protocol.settings.membership import SwimConfig
from hive.wire import merkle
from hive.wire.clock import SECOND_US, MonotonicUs
from hive.wire.ids import PeerId

from ...engine.link_faults import Loss
from ...engine.network import HEADER_BYTES, Network
from ...engine.randomness import MILLION, Draws, entity_key
from ...engine.scheduler import Engine
from ...engine.topology import Place, Topology, TopologyConfig
from .membership import (
    DATAGRAM_BYTES,
    INCARNATION,
    LIE_PERIOD_US,
    SLOW_PERIOD_US,
    STANDSTILL_US,
    TOLD_BY_LIAR,
    MemberHarness,
    introduction_of,
    signature_of,
)

SECONDS_MAX: Final = 1_800
ZONES: Final = 3
STARTS_WITHIN_US: Final = SECOND_US

HALF_PPM: Final = MILLION // 2

MESSAGE, TICK, STALL, CRASH, LIE = range(1, 6)
ALIVE, SUSPECTED, DIED, REFUTED = range(1, 5)
KINDS: Final = (Ping, PingRequest, Ack, Nack, Gossip, DigestOffer, Buckets, Summary, Pull)


class CellFaults(NamedTuple):
    """The faults of one cell, by member number. No member has more than one.

    `crashes`: pairs of a time and a member.
    `slow`: members that pause at random.
    `half_connected`: members that lose half of what they send.
    `liars`: members that make false accusations.
    `victims`: the member that all liars accuse, for each period in turn.
    """

    crashes: list[tuple[int, int]]
    slow: list[int]
    half_connected: list[int]
    liars: list[int]
    victims: list[int]


@dataclass(frozen=True, slots=True, kw_only=True)
class SettledConfig:
    """The size and faults of a membership run.

    `peer_count`: members in all, in cells of `cell_size` (2 to 512) that each span three zones.
    `org_count`: organisations, which are assigned to the members in turn.
    `loss_ppm`: the datagram loss rate.
    `crash_every`: one member in this many crashes in each cell; 0 means none.
    `crash_from_us`, `crash_until_us`: the period in which the crashes occur.
    `slow_every`, `half_connected_every`, `liar_every`: the same ratio for those faults.
    `swim`: the settings of every member.
    """

    peer_count: int = 1_000
    cell_size: int = 125
    org_count: int = 8
    loss_ppm: int = 0
    crash_every: int = 0
    crash_from_us: int = 10 * SECOND_US
    crash_until_us: int = 20 * SECOND_US
    slow_every: int = 0
    half_connected_every: int = 0
    liar_every: int = 0
    swim: SwimConfig = field(default_factory=SwimConfig.for_lan)

    def __post_init__(self) -> None:
        if not 2 <= self.cell_size <= min(512, self.swim.members_max):
            raise ConfigError("a cell must have 2 to 512 members, and no more than members_max")
        if self.peer_count < 2 or self.peer_count % self.cell_size == 1:
            raise ConfigError("a cell must have more than one member")
        rates = (self.crash_every, self.slow_every, self.half_connected_every, self.liar_every)
        if min(self.loss_ppm, *rates) < 0 or self.org_count < 1:
            raise ConfigError("rates must not be negative, and there must be an organisation")
        if not 0 <= self.crash_from_us < self.crash_until_us:
            raise ConfigError("the crash period must end after it starts")
        if self.swim.reap_after_us <= SECONDS_MAX * SECOND_US:
            raise ConfigError(f"members must not be reaped within {SECONDS_MAX} s")

    @property
    def cell_count(self) -> int:
        """The number of cells. The last may be smaller than the others."""
        return -(-self.peer_count // self.cell_size)

    def numbers(self, cell: int) -> range:
        """The members of a cell."""
        first = cell * self.cell_size
        return range(first, min(first + self.cell_size, self.peer_count))

    def faults(self, cell: int, seed: bytes) -> CellFaults:
        """Draws a cell's faults. The liars' victims are drawn from the members without a fault."""
        numbers = self.numbers(cell)
        draws = Draws(seed, "settled faults", entity_key(cell))
        order = list(numbers)
        for last in range(len(order) - 1, 0, -1):
            other = draws.below(last + 1)
            order[last], order[other] = order[other], order[last]
        groups, size = list[list[int]](), len(order)
        for every in (
            self.crash_every,
            self.slow_every,
            self.half_connected_every,
            self.liar_every,
        ):
            count = size // every if every else 0
            groups.append(order[:count])
            order = order[count:]
        crashing, slow, half_connected, liars = groups
        span = self.crash_until_us - self.crash_from_us
        crashes = [(self.crash_from_us + draws.below(span), number) for number in crashing]
        lies = SECONDS_MAX * SECOND_US // LIE_PERIOD_US if liars and order else 0
        victims = [order[draws.below(len(order))] for _ in range(lies)]
        return CellFaults(crashes, slow, half_connected, liars, victims)


@dataclass(slots=True)
class _Node:
    number: int
    introduction: Introduction
    swim: Swim
    draws: Draws
    peers: list[PeerId]
    is_up: bool = True
    tick_at: int | None = None
    stands_until: int = 0
    bytes_sent: int = 0
    victims: list[int] = field(default_factory=list)

    @property
    def machine(self) -> Swim:
        return self.swim


@dataclass(frozen=True, slots=True)
class Verdict:
    """A change in one observer's view of a member, and its time."""

    at_us: int
    observer: int
    kind: int
    subject: int


class SettledWorld(MemberHarness[_Node]):
    """Production SWIM machines for `cells`, or by default for all cells."""

    tick_mark = TICK

    def __init__(
        self, config: SettledConfig, seed: bytes, cells: Sequence[int] | None = None
    ) -> None:
        self.config = config
        self.verdicts: list[Verdict] = []
        self.crashed_at: dict[int, int] = {}
        self.slow: dict[int, None] = {}
        self.network = Network(topology_of(config), seed)
        if config.loss_ppm:
            self.network.begin("loss", Loss(rate_ppm=config.loss_ppm), 0)
        self.engine = Engine(self._deliver, config.peer_count)
        self.nodes: dict[int, _Node] = {}
        self._seed = seed
        self._numbers: dict[PeerId, int] = {}
        halves = list[int]()
        for cell in range(config.cell_count) if cells is None else cells:
            halves += self._settle(cell).half_connected
        if halves:
            self.network.begin("half", Loss(sources=tuple(halves), rate_ppm=HALF_PPM), 0)

    def _settle(self, cell: int) -> CellFaults:
        config, numbers = self.config, self.config.numbers(cell)
        introductions = [introduction_of(each, each % config.org_count) for each in numbers]
        base = View.of(map(_settled, introductions))
        peers = sorted(one.peer for one in introductions)
        for number, one in zip(numbers, introductions, strict=True):
            view = base.copy_for(one.peer)
            swim = Swim(config.swim, one, seed=self._seed, incarnation=INCARNATION, view=view)
            draws = Draws(self._seed, "settled", entity_key(number))
            self.nodes[number] = _Node(number, one, swim, draws, peers)
            self._numbers[one.peer] = number
            self.engine.post(draws.below(STARTS_WITHIN_US), number, number, Ticked(), TICK)
        faulty = config.faults(cell, self._seed)
        self.slow.update(dict.fromkeys(faulty.slow))
        for at_us, number in faulty.crashes:
            self.engine.post(at_us, number, number, CRASH, CRASH)
        for number in faulty.slow:
            wait = self.nodes[number].draws.waits(SLOW_PERIOD_US)
            self.engine.post(wait, number, number, STALL, STALL)
        for number in faulty.liars if faulty.victims else ():
            self.nodes[number].victims = faulty.victims
            self.engine.post(LIE_PERIOD_US, number, number, LIE, LIE)
        return faulty

    def run(self, until_us: int) -> None:
        """Runs virtual time forward."""
        if until_us > SECONDS_MAX * SECOND_US:
            raise ConfigError(f"at most {SECONDS_MAX} virtual seconds")
        self.engine.run(until_us)

    def _deliver(self, destination: int, source: int, event: Any) -> None:
        node, now = self.nodes[destination], self.engine.now_us
        if not node.is_up:
            return
        if event == CRASH:
            node.is_up = False
            self.crashed_at[destination] = now
        elif event == STALL:
            if now >= node.stands_until:
                node.stands_until = now + node.draws.below(STANDSTILL_US)
            wait = node.draws.waits(SLOW_PERIOD_US)
            self.engine.post(wait, destination, destination, STALL, STALL)
        elif event == LIE:
            self._lie(destination, node)
            self.engine.post(LIE_PERIOD_US, destination, destination, LIE, LIE)
        elif now < node.stands_until:
            mark = TICK if isinstance(event, Ticked) else MESSAGE
            self.engine.post(node.stands_until - now, destination, destination, event, mark)
        else:
            self._receive(node, event)

    def _perform_one(self, node: _Node, effect: Any) -> None:
        match effect:
            case Send(receiver, payload):
                self._send(node.number, node, receiver, payload)
            case Verify() | Sign():
                super()._perform_one(node, effect)
            case _:
                self._note(node.number, effect)

    def _lie(self, number: int, node: _Node) -> None:
        """Sends random members a false suspicion of the current victim, at its incarnation."""
        victim = node.victims[self.engine.now_us // LIE_PERIOD_US - 1]
        accused, accuser = self.nodes[victim], node.introduction
        subject = accused.introduction.peer
        said = _signed_alone(accuser, subject, Standing.SUSPECT, accused.swim.incarnation)
        payload = Gossip((said,)).to_body()
        for _ in range(TOLD_BY_LIAR):
            told = node.peers[node.draws.below(len(node.peers))]
            if told not in (accuser.peer, subject):
                self._send(number, node, told, payload)

    def _send(self, source: int, node: _Node, receiver: PeerId, payload: bytes) -> None:
        destination, now = self._numbers[receiver], self.engine.now_us
        size = len(payload) + DATAGRAM_BYTES
        node.bytes_sent += size
        packet = self.network.packet(source, destination, size - HEADER_BYTES, now)
        if not packet.is_lost:
            event = Received(node.introduction.peer, payload)
            mark = self._mark(node, payload)
            self.engine.post(packet.at_us - now, destination, source, event, mark)

    def _mark(self, node: _Node, payload: bytes) -> int:
        message = message_from_untrusted(payload)
        kind = KINDS.index(type(message)) + 1
        return hash((len(payload), kind, *self._content(node, message)))

    def _content(self, node: _Node, message: Message) -> list[int]:
        """A message's fields as integers, with members replaced by their numbers."""
        numbers = self._numbers
        match message:
            case Ping(sequence, known, statements):
                return [sequence, known, *self._said(statements)]
            case Ack(sequence, subject, known, statements):
                return [sequence, numbers[subject], known, *self._said(statements)]
            case Nack(sequence, subject, statements):
                return [sequence, numbers[subject], *self._said(statements)]
            case PingRequest(sequence, subject):
                return [sequence, numbers[subject]]
            case Gossip(statements):
                return self._said(statements)
            case DigestOffer(root):
                return words_of(root)
            case Buckets(digests):
                return words_of(digests)
            case Summary(low, high, entries):
                bounds = [bisect_left(node.peers, low), bisect_right(node.peers, high)]
                for entry in entries:
                    bounds += [numbers[entry.peer], entry.incarnation, entry.standing]
                return bounds
            case Pull(subjects):
                return [numbers[subject] for subject in subjects]

    def _said(self, statements: Sequence[Signed]) -> list[int]:
        numbers, said = self._numbers, []
        for each in statements:
            said += [numbers[each.author], numbers[each.subject], each.standing]
            said += [each.incarnation, each.index, each.count]
        return said

    def _note(self, observer: int, news: Any) -> None:
        match news:
            case MemberSuspected(peer, incarnation, accuser):
                self._verdict(observer, SUSPECTED, peer, incarnation, self._numbers[accuser])
            case MemberDied(peer, incarnation):
                self._verdict(observer, DIED, peer, incarnation, observer)
            case MemberAlive(peer, incarnation):
                self._verdict(observer, ALIVE, peer, incarnation, observer)
            case SelfRefuted(incarnation):
                own = self.nodes[observer].introduction.peer
                self._verdict(observer, REFUTED, own, incarnation, observer)
            case MemberAstray():
                pass  # members never change cells in this run
            case _:
                raise AssertionError(f"a converged cell does not support {news}")

    def _verdict(
        self, observer: int, kind: int, peer: PeerId, incarnation: int, accuser: int
    ) -> None:
        now, subject, traces = self.engine.now_us, self._numbers[peer], self.engine.traces
        self.verdicts.append(Verdict(now, observer, kind, subject))
        traces[observer] = hash((traces[observer], now, kind, subject, incarnation, accuser))


def topology_of(config: SettledConfig) -> Topology:
    """A topology in which every cell spans three zones of one cluster."""
    topology = Topology(TopologyConfig(regions=("here",), cluster_count=1, zone_count=ZONES))
    for number in range(config.peer_count):
        topology.add(Place(0, 0, number % ZONES))
    return topology


def words_of(octets: bytes) -> list[int]:
    """The bytes as signed integers of 64 bits."""
    return [int.from_bytes(part, "big", signed=True) for part in batched(octets, 8)]


def _settled(one: Introduction) -> Member:
    """A view entry for a live member, with its own signed statement as the proof."""
    proof = _signed_alone(one, one.peer, Standing.ALIVE, INCARNATION)
    return Member(one, Standing.ALIVE, INCARNATION, proof, (), MonotonicUs(0))


def _signed_alone(
    author: Introduction, subject: PeerId, standing: Standing, incarnation: int
) -> Signed:
    """Signs a batch of one statement."""
    said = Statement.of(scope_of(""), author.peer, subject, standing, incarnation)
    root = merkle.root([said.to_body()])
    return Signed.of(said, signature_of(author.public_key, SIGNED_LABEL, root))


assert BUCKETS * BUCKET_DIGEST_BYTES % 8 == 0
