"""The world of a scenario at the fleet level.

It is the peers' world, with the same faults, disks, streams and signatures, and three shortcuts:
cells start formed, datagrams are not encrypted (`links`), and the DHT is a table (`directory`).
Elections, rings and the overlay form by themselves. A node that starts later, or again, joins
through its bootstrap addresses as usual.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final

from hive.protocol.config import PeerPorts
from hive.protocol.membership.events import Joined
from hive.protocol.membership.view import View
from hive.protocol.state.place import Place
from hive.transport.datagrams.config import DatagramConfig
from hive.wire.clock import SECOND_US

from ..engine.garbage import young_only
from ..peers.world.nodes import Node
from ..peers.world.simulation import World
from .directory import RecordTable, TableDiscovery
from .links import PlainLinks
from .message_modes import Objects
from .warm_start import Card, contacts_of

REMOTE_CONTACT_COUNT: Final = 20
"""A node's first contacts beyond its cell, which it would have met while joining the DHT."""
CLUSTER_FORMING_US: Final = 2 * SECOND_US
"""The time in which the super-peers of a cluster form its ring."""


class FleetWorld(World):
    """A `World` whose nodes can start as if they had already joined."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.links = PlainLinks(self, DatagramConfig())
        self._published: RecordTable = {}
        self._first_views: dict[int, View] = {}
        self._cards: dict[int, Card] = {}
        self._objects = Objects()

    def run(self, until_us: int) -> None:
        with self._objects, young_only():
            super().run(until_us)

    def start_joined(self, nodes: Sequence[Node]) -> None:
        """Starts the nodes as contacts of their whole cell, and of a few others."""
        self._start_cells(nodes, _remote_contacts(nodes))

    def start_clusters(self) -> None:
        """Starts all nodes as contacts of their cell, and each cluster's super-peers of each other.

        Call `join_clusters` once these have formed their rings. A super-peer that met other
        clusters first would take itself for its own cluster's representative. If most contacts are
        super-peers, all of them would then meet in the region ring, at a quadratic cost.
        """
        self._start_cells(self.nodes, {})
        clusters: dict[str, list[int]] = defaultdict(list)
        for node in self.nodes:
            if node.machine.hierarchy.is_super_peer:
                clusters[node.machine.hierarchy.place.cluster_scope].append(node.number)
        self._connect({number: ring for ring in clusters.values() for number in ring})

    def join_clusters(self) -> None:
        """Gives each node a few contacts anywhere."""
        self._connect(_remote_contacts([node for node in self.nodes if node.is_up]))

    @young_only()
    def _start_cells(self, nodes: Sequence[Node], remote: Mapping[int, Sequence[int]]) -> None:
        cards = self._cards = {node.number: self._card(node) for node in nodes}
        cells: dict[Place, list[int]] = {}
        for number, card in cards.items():
            cells.setdefault(card.introduction.place, []).append(number)
        for cell in cells.values():
            view = View.of(cards[at].member(cards[at].key.sign) for at in cell)
            self._first_views |= {at: view.copy_for(cards[at].own.peer) for at in cell}
        for node in sorted(nodes, key=lambda node: node.id):
            cell = cells[cards[node.number].introduction.place]
            contacts = (*cell, *remote.get(node.number, ()))
            node.admitted = {other: None for other in contacts if other != node.number}
            self.start(node)
        self.run(self.now_us + 1)  # the nodes admit the federation's records
        for node in nodes:
            self._introduce(node, [cards[other] for other in node.admitted])

    @young_only()
    def _connect(self, contacts: Mapping[int, Sequence[int]]) -> None:
        """Makes running nodes contacts of each other. `contacts` must be mutual."""
        unmet = {
            number: [
                other for other in others if other not in (number, *self.nodes[number].admitted)
            ]
            for number, others in contacts.items()
        }
        for number, others in unmet.items():
            self.nodes[number].admitted |= dict.fromkeys(others)
        for number, others in unmet.items():
            self._introduce(self.nodes[number], [self._cards[other] for other in others])

    def _card(self, node: Node) -> Card:
        identity = node.identity
        key = self.federation.orgs[identity.org].key(identity.name)
        return Card.of(identity.record, key, identity.endpoint)

    def _introduce(self, node: Node, cards: Sequence[Card]) -> None:
        """Gives a node the state that handshakes with these peers would leave."""
        peer, now = node.unwrapped, self.now(node)
        contacts = [card.add_to(peer) for card in cards]
        for card in cards:
            if card.introduction.place != peer.hierarchy.place:
                self._perform(node, peer.membership.tell(Joined(card.introduction), now))
        if contacts:
            self._perform(node, peer.directories.main.join(contacts[0].peer, now))
        self.arm(node, peer.deadline)

    def _ports(self, node: Node) -> PeerPorts:
        return replace(
            super()._ports(node),
            members=self._first_views.pop(node.number, None),
            make_discovery=partial(TableDiscovery, self._published),
        )


def _remote_contacts(nodes: Sequence[Node]) -> dict[int, list[int]]:
    """Each node's mutual contacts beyond its cell, by node number."""
    circle = [node.number for node in sorted(nodes, key=lambda node: node.id)]
    return {
        number: [circle[at] for at in contacts_of(position, len(circle), REMOTE_CONTACT_COUNT)]
        for position, number in enumerate(circle)
    }
