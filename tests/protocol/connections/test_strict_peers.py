from __future__ import annotations

import pytest

from hive.protocol.config import PeerConfig
from tests.protocol.connections.test_holder_links import unelected_names
from tests.protocol.helpers import LOCKS, ORGS, TIDES, VIEWS, written
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World


@pytest.mark.slow
@pytest.mark.release
def test_strict_super_peers_store_nothing_for_their_cell_and_do_not_isolate_it() -> None:
    federation = found(*ORGS)
    world, org = World(federation), federation.orgs["acme"]
    agent = org.agent("ada")
    full = PeerConfig(dissemination=VIEWS)
    small = PeerConfig(interest=(LOCKS,), strict_interest=True, dissemination=VIEWS)
    far = [
        world.add(name, f"{name}-far", cell="rhine/a", is_issuer=True, agents=agents, config=full)
        for name, agents in zip(ORGS, ((agent,), (), ()), strict=True)
    ]
    # So many members that each has enough neighbours with its interest, and looks up no providers.
    shared = PeerConfig(interest=("commons",), dissemination=VIEWS)
    names = unelected_names(org, "eu", "rhine/b")
    speakers = [world.add("acme", name, "eu", cell="rhine/b", config=small) for name in names[-3:]]
    members = [
        world.add("acme", name, "eu", cell="rhine/b", agents=(agent,), config=shared)
        for name in names[:12]
    ]
    world.join_all(*far, *speakers, *members)
    world.run(90)
    assert all(node.peer.hierarchy.is_super_peer for node in speakers)
    ids = [written(world, node, agent, TIDES) for node in (far[0], members[0])]
    locks = written(world, far[0], agent, LOCKS)
    world.run_until(lambda: all(node.store.has(id) for node in far + members for id in ids), 20)
    world.run_until(lambda: all(node.store.has(locks) for node in speakers), 60)
    assert {node.store.namespaces() for node in speakers} == {(LOCKS,)}
