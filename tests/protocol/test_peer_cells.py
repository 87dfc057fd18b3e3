"""Two cells of one cluster form one federation, joined by their super-peers."""

from __future__ import annotations

import pytest

from hive.protocol.commands import Authored
from hive.protocol.state.place import Level, Place
from tests.support.protocol.inspection import cluster_peers
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World

CELLS = ("rhine/a", "rhine/b")
ORGS = ("acme", "bell", "corp")
MEMBERS = 10
"""More nodes than a full mesh takes, or they would all be neighbours."""


@pytest.fixture(scope="module")
def settled() -> tuple[World, list[Node], list]:
    federation = found(*ORGS)
    world = World(federation)
    agents = [federation.orgs[org].agent(f"{org}-agent") for org in ORGS]
    nodes = []
    for number in range(2 * MEMBERS):
        org = ORGS[number % 3]
        first = number < len(ORGS)
        node = world.add(
            org,
            f"{org}-{number}",
            agents=(agents[number],) if first else (),
            is_issuer=first,
            cell=CELLS[number % 2],
        )
        nodes.append(node)
    world.join_all(*nodes)
    world.run(60)
    return world, nodes, agents


def test_each_cell_knows_its_members_and_the_super_peers_form_the_ring(settled) -> None:
    _, nodes, _ = settled
    for number, node in enumerate(nodes):
        hierarchy = node.peer.hierarchy
        assert hierarchy.place == Place("eu", "rhine", "ab"[number % 2])
        mates = {each.peer.core.own.peer for each in nodes[number % 2 :: 2]}
        assert set(hierarchy.cell_peers(hierarchy.place)) == mates
        assert hierarchy.is_in_ring(Level.CLUSTER) == hierarchy.is_super_peer
    ring = [node for node in nodes if node.peer.hierarchy.is_in_ring(Level.CLUSTER)]
    assert len(ring) == 6
    for node in ring:
        assert len(set(cluster_peers(node.peer.hierarchy))) == 6


def test_a_write_reaches_both_cells_within_a_second(settled) -> None:
    world, nodes, agents = settled
    request = world.remember(nodes[0], agents[0], "the lock at Basel is open")
    world.run(1)
    answer = nodes[0].answers[request]
    assert isinstance(answer, Authored)
    assert all(node.store.delta(answer.ids[0]) is not None for node in nodes)
