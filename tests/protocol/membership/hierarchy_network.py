"""A small deterministic network of `Hierarchy` machines.

Nodes know only the peers introduced to them. A peer reported as unknown is introduced shortly
afterwards, as `Peer` would do through the DHT.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from hive.protocol.machine import Send, Ticked
from hive.protocol.membership.events import Event, Joined, MemberDied, MemberLeft, PeerUnknown
from hive.protocol.membership.hierarchy import Hierarchy
from hive.protocol.membership.swim import Swim
from hive.protocol.settings.membership import HierarchyConfig, SwimConfig
from hive.protocol.state.place import Level, Place
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream
from simulations.peers.components.hierarchy import Datagram, HierarchyMachine
from tests.protocol.membership.membership_network import SECOND, Identity, NamedNodes

LATENCY = 2_000


@dataclass
class Node:
    identity: Identity
    org: str
    hierarchy: Hierarchy
    life: int = 1
    is_up: bool = True
    tick_at: int | None = None
    deaths: list[tuple[Level, PeerId]] = field(default_factory=list)
    bytes_sent: dict[Level, int] = field(default_factory=dict)

    @property
    def machine(self) -> HierarchyMachine:
        return HierarchyMachine(self.hierarchy)


class HierarchyNetwork(NamedNodes):
    """Nodes by name; `run` advances virtual time."""

    def __init__(self, seed: bytes = b"seed", loss_per_mille: int = 0) -> None:
        super().__init__()
        self._seed = seed
        self._loss = loss_per_mille
        self._stream = Stream(seed, "hierarchy-network")

    def add(self, name: str, place: Place, org: str, incarnation: int = 1 << 20) -> Node:
        identity = Identity.named(name, org)
        own = replace(identity.introduction, place=place)
        identity.introduction = own
        cell = Swim(
            SwimConfig.for_lan(),
            own,
            seed=self._seed,
            incarnation=incarnation,
            scope=place.cell_scope,
        )
        hierarchy = Hierarchy(
            HierarchyConfig.for_lan(), cell, own, seed=self._seed, incarnation=incarnation
        )
        node = self.nodes[name] = Node(identity, org, hierarchy)
        self.names[own.peer] = name
        self._feed(node, Ticked())
        return node

    def introduce(self, one: str, other: str) -> None:
        for name, to in ((one, other), (other, one)):
            self._receive(self.nodes[to], Joined(self.nodes[name].identity.introduction))

    def kill(self, name: str) -> None:
        self.nodes[name].is_up = False

    def revive(self, name: str, *greets: str) -> None:
        """Restarts a stopped node, and introduces it and each of `greets` to each other."""
        node = self.nodes[name]
        own, life = node.identity.introduction, node.life + 1
        self.add(name, own.place, node.org, incarnation=life << 20).life = life
        for other in greets:
            self.introduce(name, other)

    def run(self, duration: int) -> None:
        self._run_to(self.now_us + duration)

    def tell(self, name: str, event: Event) -> None:
        self._feed(self.nodes[name], event)

    def peers(self, *names: str) -> set[PeerId]:
        return {self.nodes[name].identity.peer for name in names}

    def named(self, peers: tuple[PeerId, ...]) -> set[str]:
        return {self.names[peer] for peer in peers}

    def _deliver(self, node: Node, event) -> None:
        if not isinstance(event, Node):
            super()._deliver(node, event)
        elif self.nodes[event.identity.name].is_up:  # a member that left the ring is met again
            self._feed(node, Joined(event.identity.introduction))

    def _perform_one(self, node: Node, effect) -> None:
        match effect:
            case (level, Send(receiver, payload)):
                self._carry(node, level, receiver, payload)
            case (_, PeerUnknown(peer)):
                known = self.nodes[self.names[peer]]
                if known.is_up:
                    self._put(50_000, node.identity.name, Joined(known.identity.introduction))
                    self._put(60_000, known.identity.name, Joined(node.identity.introduction))
            case (level, MemberLeft(peer)) if level != Level.CELL:
                self._put(5 * SECOND, node.identity.name, self.nodes[self.names[peer]])
            case (level, MemberDied(peer)):
                node.deaths.append((level, peer))
            case _:
                super()._perform_one(node, effect)

    def _carry(self, node: Node, level: Level, receiver: PeerId, payload: bytes) -> None:
        assert len(payload) <= 1_094
        node.bytes_sent[level] = node.bytes_sent.get(level, 0) + len(payload) + 134
        if self._stream.below(1_000) >= self._loss and receiver in self.names:
            sender = node.identity.peer
            self._put(LATENCY, self.names[receiver], Datagram(level, sender, payload))
