"""A node stores only what it wants, and a namespace that no member wants stays out of a cell."""

from __future__ import annotations

import pytest

from hive.protocol.config import PeerConfig
from hive.protocol.dissemination.disseminator import Disseminator
from hive.protocol.events import FrameReceived, SendFrame
from hive.protocol.limits.rate_limits import BudgetConfig
from hive.protocol.messages import PREFIX_COUNT_MAX, Interest
from tests.protocol.helpers import LOCKS, ORGS, TIDES, VIEWS, written
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World

MEMBERS = 7


def two_cells(*interests: tuple[str, ...]) -> tuple[World, list[Node], list]:
    """Two cells. One wants everything; the other's members get `interests` in round-robin order."""
    federation = found(*ORGS)
    world = World(federation)
    agents = [federation.orgs[org].agent(f"{org}-agent") for org in ORGS]
    nodes = []
    for number in range(2 * MEMBERS):
        org, is_narrow = ORGS[number % 3], number % 2 == 1
        first = number < len(ORGS)
        wanted = interests[number // 2 % len(interests)] if is_narrow else ("",)
        node = world.add(
            org,
            f"{org}-{number}",
            agents=(agents[number],) if first else (),
            is_issuer=first,
            cell="rhine/b" if is_narrow else "rhine/a",
            config=PeerConfig(interest=wanted, dissemination=VIEWS),
        )
        nodes.append(node)
    world.join_all(*nodes)
    world.run(90)
    return world, nodes, agents


def holders(nodes: list[Node], id: bytes) -> list[int]:
    return [at for at, node in enumerate(nodes) if node.store.delta(id) is not None]  # type: ignore[arg-type]


@pytest.mark.slow
@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_a_namespace_that_nobody_in_a_cell_wants_does_not_enter_it(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_twin:
        monkeypatch.setattr(Disseminator, "shares", lambda self, peer, namespace: True)
    world, nodes, agents = two_cells((LOCKS,))
    tides = written(world, nodes[0], agents[0], TIDES)
    locks = written(world, nodes[0], agents[0], LOCKS)
    world.run(120)
    everybody = list(range(2 * MEMBERS))
    assert holders(nodes, locks) == everybody
    if is_twin:
        assert set(holders(nodes, tides)) > set(everybody[::2])
    else:
        assert holders(nodes, tides) == everybody[::2]


@pytest.mark.slow
def test_a_write_outside_the_nodes_interest_is_replicated_and_kept() -> None:
    world, nodes, agents = two_cells((LOCKS,))
    own = written(world, nodes[1], agents[1], TIDES)
    world.run(60)
    speakers = nodes[1].peer.hierarchy.super_peers()
    carriers = {at for at, node in enumerate(nodes) if node.peer.core.own.peer in speakers}
    assert set(holders(nodes, own)) == {1, *carriers, *range(0, 2 * MEMBERS, 2)}
    other = written(world, nodes[0], agents[0], TIDES)
    world.run(60)
    assert 1 in holders(nodes, other)
    again = world.add(
        "bell",
        "bell-1",
        store=nodes[1].store,
        boot=2,
        is_recovered=True,
        config=PeerConfig(interest=(LOCKS,)),
    )
    assert set(again.peer.replication.disseminator.interest) == {TIDES, LOCKS}


@pytest.mark.slow
@pytest.mark.release
def test_a_few_nodes_with_a_common_interest_find_each_other() -> None:
    world, nodes, agents = two_cells((LOCKS,), (TIDES,), ("acme",))
    world.run(300)
    tides = written(world, nodes[0], agents[0], TIDES)
    world.run(30)
    wanting = [
        at for at, node in enumerate(nodes) if node.peer.replication.disseminator.wants(TIDES)
    ]
    assert set(holders(nodes, tides)) == set(wanting)


def test_a_recall_without_permission_subscribes_to_nothing() -> None:
    federation = found("acme", threshold=1)
    agent = federation.orgs["acme"].agent("ada")
    world = World(federation)
    config = PeerConfig(interest=(LOCKS,))
    node = world.add("acme", "one", agents=(agent,), is_issuer=True, config=config)
    for number in range(PREFIX_COUNT_MAX + 1):
        world.recall(node, agent, "otters", f"org-{number}")
    world.run(1)
    assert node.peer.replication.disseminator.interest == (LOCKS,)
    world.recall(node, agent, "otters", TIDES)
    world.run(1)
    assert set(node.peer.replication.disseminator.interest) == {LOCKS, TIDES}


@pytest.mark.slow
def test_a_peer_that_keeps_changing_its_interest_pays_for_the_super_peers_forwarding() -> None:
    world, nodes, _ = two_cells((LOCKS,))
    speaker, mate = next(
        (node, link)
        for node in nodes[1::2]
        if node.peer.hierarchy.is_super_peer
        for link in node.peer.replication.disseminator.tree.links
        if node.peer.replication._speaks_for(link)
    )
    budgets, now = speaker.peer.core.budgets, world.now(speaker)
    config = BudgetConfig()
    burst = config.served_bytes_per_second * config.burst_seconds
    budgets.served(mate, burst - 100_000, now.monotonic_us)
    told = 0
    for number in range(100):
        names = tuple(f"commons/{number % 2}{place:02}{'x' * 50}" for place in range(60))
        frame = FrameReceived(mate, Interest(names).to_body())
        effects = speaker.peer.handle(frame, now)
        told += sum(len(each.payload) for each in effects if isinstance(each, SendFrame))
    assert 0 < told < 200_000


def test_a_recall_does_not_widen_a_strict_interest() -> None:
    federation = found("acme", threshold=1)
    agent = federation.orgs["acme"].agent("ada")
    world = World(federation)
    config = PeerConfig(interest=(LOCKS,), strict_interest=True)
    node = world.add("acme", "one", agents=(agent,), is_issuer=True, config=config)
    for prefix in (TIDES, "commons"):
        world.recall(node, agent, "otters", prefix)
    world.run(1)
    assert node.peer.replication.disseminator.interest == (LOCKS,)
