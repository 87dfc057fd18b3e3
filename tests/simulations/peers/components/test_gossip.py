"""Dissemination in the virtual world: frugal, near, complete, and inside the admissible set."""

from __future__ import annotations

import pytest

from hive.protocol.dissemination.events import Place
from hive.protocol.settings.dissemination import DisseminationConfig, ViewConfig
from hive.wire.clock import SECOND_US
from simulations.engine.randomness import Draws
from simulations.engine.topology import Topology, TopologyConfig
from simulations.peers.components.gossip import CLOSE, LOSE, GossipNode, GossipWorld
from simulations.peers.components.gossip_figures import (
    SETTLE_S,
    add,
    meet,
    one_region,
    one_site,
    populated,
    warm,
)

pytestmark = pytest.mark.slow

SEED = bytes(8)


def test_every_neighbourhood_is_bounded_and_fills_up() -> None:
    world = one_region(60, SEED)
    config = ViewConfig()
    for node in world.nodes:
        assert config.own_choice_min <= len(node.machine.cell.active) <= config.active_max
        chosen_max = config.active_max + config.outlook_count + 1  # and the successor
        assert len(node.links) <= chosen_max + config.guest_max
        assert len(node.machine.cell.passive) <= config.passive_max


@pytest.mark.parametrize("seed", range(3))
def test_whoever_comes_to_a_cell_that_outgrew_its_mesh_finds_neighbours(seed: int) -> None:
    """All places are taken there, and those who hold them do not know yet who asks."""
    topology = one_site()
    world = GossipWorld(topology, bytes([seed]) * 8)
    for number in range(12):
        add(world, topology, number)
        world.acquaint(number)
        world.run(5)
    world.run(SETTLE_S)
    active = {node.peer: node.machine.cell.active for node in world.nodes}
    assert min(map(len, active.values())) >= ViewConfig().own_choice_min
    assert all(one in active[other] for one, others in active.items() for other in others)


def test_at_five_percent_loss_nothing_is_missed_after_one_repair() -> None:
    world = one_region(40, SEED, frame_loss_ppm=50_000, is_repaired=True)
    warm(world)
    draws = Draws(SEED, "authors")
    ids = []
    for _ in range(20):
        ids += world.publish(draws.below(40))
        world.run(0.2)
    world.run(45)
    assert world.missed(ids) == 0


def test_no_byte_and_no_id_of_a_restricted_namespace_leaves_its_regions() -> None:
    regions = ("eu", "us", "ap")
    topology = Topology(TopologyConfig(regions=regions))
    config = DisseminationConfig(cell=ViewConfig(mesh_max=0))
    world = GossipWorld(topology, SEED, config, is_repaired=True)
    world.restricted["acme/secret"] = ("eu",)
    for number in range(30):
        topology.add_spread(1)
        world.add(Place(bytes([number % 4]), regions[number % 3], 0))
    for number in range(30):
        world.acquaint(number)
    world.run(10)
    secret, others = [], []
    for number in range(0, 30, 3):
        secret += world.publish(number, "acme/secret")
        others += world.publish(number + 1, "commons/x")
        world.run(0.5)
    world.run(60)
    assert world.leaks == []
    assert all(not set(node.held) & set(secret) for node in world.nodes if node.number % 3)
    assert world.missed(others) == 0


def test_a_newcomer_has_not_waited_for_what_was_written_before_it_came() -> None:
    topology = one_site()
    world = populated(topology, 12, bytes(8), is_repaired=True)
    ids = world.publish(0)
    world.run(100)
    add(world, topology, 12)
    meet(world, Draws(bytes(8), "newcomer"), 12)
    world.run(30)
    assert world.missed(ids) == 0
    assert max(world.latencies_us(ids)) < 30 * SECOND_US


def test_bursts_leave_a_tree_as_it_is() -> None:
    world = populated(one_site(), 60, SEED)
    warm(world)
    built = [node.machine.tree.counts.grafts for node in world.nodes]
    ids = []
    for burst in range(3):
        for author in range(20):
            ids += world.publish(burst * 20 + author)
        world.run(1)
    assert world.missed(ids) == 0
    assert [node.machine.tree.counts.grafts for node in world.nodes] == built


class PartedWorld(GossipWorld):
    """One cell in which a region loses all others, and finds them again."""

    apart = ""

    def layer(self, one: GossipNode, other: GossipNode) -> int | None:
        here, there = one.place.region, other.place.region
        return None if here != there and self.apart in (here, there) else 0

    def part(self, region: str) -> None:
        self.apart = region
        for one in self.nodes:
            for other in self.nodes:
                if self.layer(one, other) is None:
                    self._post(0, one.number, other.number, CLOSE, other.number)
                    self._post(1, one.number, other.number, LOSE, other.peer)

    def heal(self) -> None:
        self.apart = ""
        for node in self.nodes:
            self.acquaint(node.number)


def test_after_a_partition_a_region_has_neighbours_elsewhere_though_its_places_were_taken() -> None:
    """All of one org: nobody has outlooks, and who has no neighbour there compares with nobody."""
    regions = ("eu", "us", "ap")
    topology = Topology(TopologyConfig(regions=regions))
    cell = ViewConfig(mesh_max=0, shuffle_interval_us=10 * SECOND_US)
    world = PartedWorld(topology, SEED, DisseminationConfig(cell=cell))
    for number in range(30):
        topology.add_spread(1)
        world.add(Place(b"acme", regions[number % 3], 0))
    world.heal()
    world.run(SETTLE_S)
    world.part("ap")
    world.run(60)
    assert world.missed(world.publish(0)) > 0
    world.heal()
    world.run(60)
    ids = [id for author in range(6) for id in world.publish(author)]
    world.run(SETTLE_S)
    assert world.missed(ids) == 0
