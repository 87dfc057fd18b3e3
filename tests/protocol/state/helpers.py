"""Helpers that several test files of this package use."""

from __future__ import annotations

from hive.protocol import events as ev
from hive.wire.ids import PeerId
from simulations.peers.world.federation import Federation
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World

REGIONS = ("eu", "us")


def two_cells() -> tuple[World, list[Node], list[Node]]:
    """Two cells of four. Three of each are in the ring; only its own cell knows the fourth."""
    world = World(found("acme", "bell", "corp", "dora"))
    orgs = list(world.federation.orgs)
    cells = [
        [world.add(org, f"{org}-{region}", region, is_issuer=True) for org in orgs]
        for region in REGIONS
    ]
    world.join_all(*cells[0], *cells[1])
    world.run(60)
    return world, *cells


def id_of(node: Node) -> PeerId:
    return node.peer.core.own.peer


def knows(node: Node, other: Node) -> bool:
    return id_of(other) in node.peer.handshakes.known


class Counted(World):
    """Counts who greets whom."""

    def __init__(self, federation: Federation) -> None:
        super().__init__(federation)
        self.greetings: list[tuple[PeerId, ev.Endpoint]] = []

    def _dial(self, own: PeerId, endpoint: ev.Endpoint) -> None:
        self.greetings.append((own, endpoint))
        super()._dial(own, endpoint)
