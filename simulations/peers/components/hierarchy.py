"""Simulates super-peer election and takeover.

Members run `Hierarchy` with modelled signatures and handshakes. Cells start converged, with a few
contacts in every other cell, and rings form by themselves.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import Any, Final, NamedTuple

from hive.protocol.machine import Send, Sign, Ticked, Verify
from hive.protocol.membership.cell import scope_of
from hive.protocol.membership.events import Event, Introduction, Joined, MemberDied, PeerUnknown
from hive.protocol.membership.hierarchy import Hierarchy
from hive.protocol.membership.messages import SIGNED_LABEL, Signed, Standing, Statement
from hive.protocol.membership.swim import Swim
from hive.protocol.membership.view import Member, View
from hive.protocol.settings.membership import HierarchyConfig, SwimConfig
from hive.protocol.state.place import Level, Place
from hive.wire import merkle
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId

from ...engine.link_faults import Loss
from ...engine.network import HEADER_BYTES, Network
from ...engine.randomness import Draws
from ...engine.scheduler import Engine
from ...engine.topology import Place as Site
from ...engine.topology import Topology, TopologyConfig
from .membership import (
    DATAGRAM_BYTES,
    INCARNATION,
    INTRODUCED_AFTER_US,
    MemberHarness,
    introduction_of,
    signature_of,
)

CELLS: Final = (Place("eu", "c1", "a"), Place("eu", "c1", "b"), Place("us", "c2", "a"))
"""Two cells in one cluster and one in another region, so that both kinds of ring form."""
CONTACTS_COUNT: Final = 3
TICK, DATAGRAM, JOIN = range(1, 4)


@dataclass(frozen=True, slots=True, kw_only=True)
class HierarchyWorldConfig:
    """The size of the cells and the quality of the network.

    `member_count`: members per cell.
    `org_count`: organisations, which are assigned to the members in turn.
    `loss_ppm`: the packet loss rate.
    `one_way_us`, `far_us`: the latency within a region, and between regions.
    """

    member_count: int = 16
    org_count: int = 8
    loss_ppm: int = 0
    one_way_us: int = 500
    far_us: int = 60_000


class Datagram(NamedTuple):
    """A message for the group at one level."""

    level: Level
    sender: PeerId
    payload: bytes


class HierarchyMachine(NamedTuple):
    """A `Hierarchy` behind `handle`. Effects are `(level, effect)`, except `Verify` and `Sign`."""

    hierarchy: Hierarchy

    @property
    def deadline(self) -> MonotonicUs | None:
        return self.hierarchy.deadline

    def handle(self, event: Event | Datagram, now: Now) -> list[Any]:
        match event:
            case Ticked():
                effects = self.hierarchy.ticked(now)
            case Joined(introduction):
                effects = self.hierarchy.joined(introduction, now)
            case Datagram(Level.ASIDE, sender, payload):
                effects = self.hierarchy.received_ring_message(sender, payload, now)
            case Datagram(level, sender, payload):
                effects = self.hierarchy.received(level, sender, payload, now)
            case _:
                effects = self.hierarchy.tell(event, now)
        return [each[1] if isinstance(each[1], Verify | Sign) else each for each in effects]


@dataclass(slots=True)
class _Node:
    number: int
    introduction: Introduction
    hierarchy: Hierarchy
    is_up: bool = True
    tick_at: int | None = None
    deaths: list[tuple[Level, PeerId]] = field(default_factory=list)

    @property
    def machine(self) -> HierarchyMachine:
        return HierarchyMachine(self.hierarchy)


class HierarchyWorld(MemberHarness[_Node]):
    """The members of `CELLS`, numbered consecutively cell by cell."""

    tick_mark = TICK

    def __init__(self, config: HierarchyWorldConfig, seed: bytes) -> None:
        self.config = config
        self._seed = seed
        self._draws = Draws(seed, "hierarchy-world")
        topology = Topology(
            TopologyConfig(
                regions=("eu", "us"),
                cluster_count=2,
                in_zone_us=config.one_way_us,
                one_way_us=((config.one_way_us, config.far_us), (config.far_us, config.one_way_us)),
            )
        )
        for place in CELLS:
            region = int(place.region == "us")
            for _ in range(config.member_count):
                topology.add(Site(region, region, 0))
        self.network = Network(topology, seed)
        if config.loss_ppm:
            self.network.begin("loss", Loss(rate_ppm=config.loss_ppm), 0)
        self.engine = Engine(self._deliver, len(CELLS) * config.member_count)
        self.nodes: list[_Node] = []
        for number, place in enumerate(CELLS):
            self._settle(number * config.member_count, place)
        self.numbers = {node.introduction.peer: n for n, node in enumerate(self.nodes)}
        for number in range(len(self.nodes)):
            self._feed(self.nodes[number], Ticked())
            self._meet(number)

    def _settle(self, first: int, place: Place) -> None:
        """Builds a cell whose members all see each other alive."""
        ones = [
            replace(introduction_of(number, number % self.config.org_count), place=place)
            for number in range(first, first + self.config.member_count)
        ]
        base = View.of([_alive(one, place.cell_scope) for one in ones])
        for one in ones:
            cell = Swim(
                SwimConfig.for_lan(),
                one,
                seed=self._seed,
                incarnation=INCARNATION,
                view=base.copy_for(one.peer),
                scope=place.cell_scope,
            )
            rings = HierarchyConfig.for_lan()
            hierarchy = Hierarchy(rings, cell, one, seed=self._seed, incarnation=INCARNATION)
            self.nodes.append(_Node(len(self.nodes), one, hierarchy))

    def _meet(self, number: int) -> None:
        size = self.config.member_count
        for cell in range(len(CELLS)):
            for _ in range(CONTACTS_COUNT if cell != number // size else 0):
                other = cell * size + self._draws.below(size)
                self._introduce(number, self.nodes[other].introduction.peer)

    # Public interface.

    def run(self, duration_us: int) -> None:
        """Advances virtual time."""
        self.engine.run(self.engine.now_us + duration_us)

    def kill(self, number: int) -> None:
        """Crashes a member."""
        self.nodes[number].is_up = False

    def members(self, cell: int) -> list[_Node]:
        """The running members of a cell."""
        first = cell * self.config.member_count
        return [node for node in self.nodes[first : first + self.config.member_count] if node.is_up]

    def speakers(self, cell: int) -> tuple[PeerId, ...] | None:
        """A cell's super-peers, or None while its members disagree."""
        seen = dict.fromkeys(node.hierarchy.super_peers() for node in self.members(cell))
        return next(iter(seen)) if len(seen) == 1 else None

    def is_known(self, cell: int, speakers: tuple[PeerId, ...]) -> bool:
        """Whether all super-peers in the cell's cluster see `speakers` as its live super-peers."""
        of_cluster = [n for n, place in enumerate(CELLS) if place.shares_cluster(CELLS[cell])]
        return all(
            self._knows(node, cell, speakers)
            for other in of_cluster
            for node in self.members(other)
            if node.hierarchy.is_super_peer
        )

    def _knows(self, node: _Node, cell: int, speakers: tuple[PeerId, ...]) -> bool:
        hierarchy = node.hierarchy
        return (
            hierarchy.is_in_ring(Level.CLUSTER)
            and hierarchy.super_peers(CELLS[cell]) == speakers
            and all(hierarchy.standing(peer) == Standing.ALIVE for peer in speakers)
        )

    def false_deaths(self) -> int:
        """The number of times that a running member was declared dead, in any cell or ring."""
        return sum(
            self.nodes[self.numbers[peer]].is_up for node in self.nodes for _, peer in node.deaths
        )

    # Event delivery.

    def _deliver(self, destination: int, source: int, event: Any) -> None:
        self._receive(self.nodes[destination], event)

    def _perform_one(self, node: _Node, effect: Any) -> None:
        match effect:
            case (level, Send(receiver, payload)):
                self._send(node.number, level, receiver, payload)
            case (_, PeerUnknown(peer)):
                self._introduce(node.number, peer)
            case (level, MemberDied(peer)):
                node.deaths.append((level, peer))
            case _:
                super()._perform_one(node, effect)

    def _introduce(self, number: int, peer: PeerId) -> None:
        """Models a handshake: if the peer is running, each learns of the other after a delay."""
        other = self.numbers[peer]
        if self.nodes[other].is_up:
            for to, of in ((number, other), (other, number)):
                met = self.nodes[of].introduction
                self.engine.post(INTRODUCED_AFTER_US, to, to, Joined(met), JOIN)

    def _send(self, source: int, level: Level, receiver: PeerId, payload: bytes) -> None:
        size, now = len(payload) + DATAGRAM_BYTES, self.engine.now_us
        to = self.numbers[receiver]
        packet = self.network.packet(source, to, size - HEADER_BYTES, now)
        if not packet.is_lost:
            datagram = Datagram(level, self.nodes[source].introduction.peer, payload)
            self.engine.post(packet.at_us - now, to, source, datagram, DATAGRAM)


def _alive(one: Introduction, scope: str) -> Member:
    said = Statement.of(scope_of(scope), one.peer, one.peer, Standing.ALIVE, INCARNATION)
    signature = signature_of(one.public_key, SIGNED_LABEL, merkle.root([said.to_body()]))
    proof = Signed.of(said, signature)
    return Member(one, Standing.ALIVE, INCARNATION, proof, (), MonotonicUs(0))
