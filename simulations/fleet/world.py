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

from ..engine.garbage import young_only
from ..peers.world.nodes import Node
from ..peers.world.simulation import World
from .directory import RecordTable, TableDiscovery
from .links import PlainLinks
from .message_modes import Objects
from .warm_start import Card, contacts_of

REMOTE_CONTACT_COUNT: Final = 20
"""A node's first contacts beyond its cell, which it would have met while joining the DHT."""
CLUSTER_CONTACT_COUNT_MIN: Final = 3
"""How many of them must lie in its own cluster on average, for the cluster's ring to form."""


class FleetWorld(World):
    """A `World` whose nodes can start as if they had already joined."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.links = PlainLinks(self, DatagramConfig())
        self._published: RecordTable = {}
        self._first_views: dict[int, View] = {}
        self._objects = Objects()

    def run(self, until_us: int) -> None:
        with self._objects, young_only():
            super().run(until_us)

    @young_only()
    def start_joined(self, nodes: Sequence[Node]) -> None:
        """Starts the nodes as contacts of their whole cell, and of a few others."""
        cards = {node.number: self._card(node) for node in nodes}
        cells: dict[Place, list[int]] = {}
        for number, card in cards.items():
            cells.setdefault(card.introduction.place, []).append(number)
        for cell in cells.values():
            view = View.of(cards[at].member(cards[at].key.sign) for at in cell)
            self._first_views |= {at: view.copy_for(cards[at].own.peer) for at in cell}
        circle = sorted(nodes, key=lambda node: node.id)
        remote = _remote_contacts({x.number: cards[x.number].introduction.place for x in circle})
        for node in circle:
            contacts = (*cells[cards[node.number].introduction.place], *remote[node.number])
            node.admitted = {other: None for other in contacts if other != node.number}
            self.start(node)
        self.run(self.now_us + 1)  # the nodes admit the federation's records
        for node in nodes:
            self._introduce(node, [cards[other] for other in node.admitted])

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


def _remote_contacts(places: Mapping[int, Place]) -> dict[int, list[int]]:
    """Each node's mutual contacts beyond its cell. `places` is by node number, in order of id.

    Among many clusters, these few contacts could all lie outside the node's own, which the DHT's
    hundreds would not. So it then gets a few within its cluster too.
    """
    clusters: dict[str, list[int]] = defaultdict(list)
    for number, place in places.items():
        clusters[place.cluster_scope].append(number)
    circles = [(list(places), REMOTE_CONTACT_COUNT)]
    if len(clusters) * CLUSTER_CONTACT_COUNT_MIN > REMOTE_CONTACT_COUNT:
        circles += [(cluster, 2 * CLUSTER_CONTACT_COUNT_MIN) for cluster in clusters.values()]
    contacts: dict[int, list[int]] = defaultdict(list)
    for circle, count in circles:
        for position, number in enumerate(circle):
            contacts[number] += [circle[at] for at in contacts_of(position, len(circle), count)]
    return contacts
