"""Ranked trees across regions: their edges and their speed."""

import pytest

from simulations.peers.components import gossip
from tests.protocol.dissemination.helpers import WIRE_MS, World


@pytest.mark.parametrize(("cell_size", "region_count"), [(12, 3), (4, 10)])
def test_concurrent_writes_cross_to_each_region_once_at_the_speed_of_the_wire(
    cell_size, region_count
):
    world = World(cell_size, region_count)
    ids = world.write(20, 0.02)
    assert max(world.times_ms(ids)) < WIRE_MS
    assert world.redundancy(ids) <= 0.05
    assert {sum(world.fates[id].crossings.values()) for id in ids} == {region_count - 1}
    for node in world.nodes:
        assert all(node.number in world.nodes[other].links for other in node.links)


def test_a_private_namespace_adds_no_edges_to_the_tree_of_its_shared_siblings():
    world = World(5)
    for node in world.nodes:
        node.machine.is_shared = lambda namespace: namespace != "commons/1"
    shared = [id for id in world.write(18, 0.5) if world.fates[id].namespace != "commons/1"]
    assert world.redundancy(shared) == 0


def test_a_root_on_a_narrow_line_does_not_set_the_rate_of_bulk_writes(monkeypatch):
    monkeypatch.setattr(gossip, "PAYLOAD_BYTES", 30_000)
    world = World(5, fault="narrow line", bad_count=1)
    assert max(world.times_ms(world.write(50, 1)[-10:])) < WIRE_MS
