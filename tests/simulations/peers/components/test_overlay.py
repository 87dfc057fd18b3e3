"""Checks that Sybils that outnumber honest nodes four to one cannot isolate any for long.

The production views and trees run 20 honest nodes of eight organisations and 80 Sybils of two. The
Sybils forward nothing, either from the start (cold boot) or after behaving well (covert flash). The
control run has neither the limit per organisation nor the links to other organisations.
"""

from __future__ import annotations

import pytest

from hive.protocol.dissemination.events import Place
from hive.protocol.dissemination.places import Places
from hive.protocol.settings.dissemination import DisseminationConfig, ViewConfig
from simulations.engine.randomness import Draws
from simulations.engine.topology import Topology, TopologyConfig
from simulations.peers.components.gossip import GossipWorld

pytestmark = pytest.mark.slow

HONEST, SYBILS = 20, 80
RECOVERY_S = 60
"""Four rounds of reconciliation, each with up to three connected peers."""


def crowd(*, is_flash: bool, seed: int, **view: int) -> GossipWorld:
    """All nodes join at once.

    In a covert flash, the Sybils go silent once the trees have formed.
    """
    shape = TopologyConfig(
        regions=("eu",), cluster_count=1, zone_count=1, in_zone_us=1_500, one_way_us=((0,),)
    )
    topology = Topology(shape)
    cell = ViewConfig(mesh_max=0, **view)
    config = DisseminationConfig(cell=cell)
    world = GossipWorld(topology, bytes([seed] * 8), config, is_repaired=True)
    for number in range(HONEST + SYBILS):
        topology.add_spread(1)
        is_sybil = number >= HONEST
        org = bytes([100 + number % 2 if is_sybil else number % 8])
        world.add(Place(org, "eu", 0), silent=is_sybil and not is_flash)
    for number in range(HONEST + SYBILS):
        world.acquaint(number)
    world.run(15)
    if is_flash:
        publish(world, seed)
        for node in world.nodes[HONEST:]:
            node.is_silent = True
    return world


def publish(world: GossipWorld, seed: int) -> list[bytes]:
    """Publishes ten deltas from honest authors."""
    draws, ids = Draws(bytes([seed] * 8), "authors"), []
    for _ in range(10):
        ids += world.publish(draws.below(HONEST))
        world.run(0.4)
    return ids


@pytest.mark.parametrize(
    ("is_flash", "seed"), [(False, 1), (True, 2)], ids=["cold boot", "covert flash"]
)
def test_four_sybils_to_each_honest_node_withhold_nothing_for_long(
    is_flash: bool, seed: int
) -> None:
    """Threat (hostile organisation): Eclipsing a node.
    Defence: Each organisation gets a limited share of neighbours and routing entries.
    """
    world = crowd(is_flash=is_flash, seed=seed, outlook_count=2)
    for _ in range(2):
        ids = publish(world, seed)
        world.run(RECOVERY_S)
        assert world.missed(ids) == 0


@pytest.mark.parametrize("is_flash", [False, True], ids=["cold boot", "covert flash"])
def test_without_org_limits_and_outlooks_the_sybils_isolate_honest_nodes(
    is_flash: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Places, "_org_max", lambda self, members: self._config.active_max)

    def missed(seed: int) -> int:
        world = crowd(is_flash=is_flash, seed=seed, outlook_count=0, successor_retry_us=0)
        ids = publish(world, seed)
        world.run(RECOVERY_S)
        return world.missed(ids)

    assert any(map(missed, (1, 2, 3)))
