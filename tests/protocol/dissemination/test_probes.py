from statistics import median

import pytest

from tests.protocol.dissemination.helpers import WIRE_MS, World


def test_a_root_that_falls_silent_delays_only_a_few_writes():
    world = World(6, bad_count=1)
    world.write(5, 0.2)
    for node in world.bad.values():
        node.is_silent = True
    times_ms = world.times_ms(world.write(30, 0.2))
    assert median(times_ms) < 200 < max(times_ms) < 2_500


@pytest.mark.parametrize("fault", ["silent", "slow link", "slow ingress", "unreachable"])
def test_bad_nodes_with_the_top_ids_lose_their_place_within_a_minute(fault):
    """Threat (hostile organisation): Generating ids to sit at the top of the broadcast tree.
    Defence: Digests route around a silent or slow relay, and probes then demote it.
    """
    world = World(20, 2, fault=fault, bad_count=11)
    assert max(world.times_ms(world.write(18, 3))) < 5_000
    assert max(world.times_ms(world.write(8, 0.1))) < 100
    relays = {node.machine.tree.trees.of("commons").parent for node in world.good}
    assert relays.isdisjoint(node.peer for node in world.bad.values())


def test_a_root_that_stores_nothing_loses_its_place_until_it_recovers():
    world = World(5, fault="stores nothing", bad_count=1)
    (root,) = world.bad.values()
    world.write(45, 1)
    assert max(world.times_ms(world.write(14, 0.1))) < WIRE_MS
    assert any(root.peer in node.machine.tree.probes.demoted for node in world.good)
    world.fault = ""
    world.write(10, 3)
    assert not any(node.machine.tree.probes.demoted for node in world.good)


def test_a_slow_node_demotes_nobody_and_is_restored_when_it_recovers():
    world = World(5, fault="slow link", bad_count=1)

    def demoted():
        return {
            peer for node in world.nodes for peer, _ in node.machine.tree.probes.demoted.items()
        }

    world.write(10, 3)
    assert demoted() == {node.peer for node in world.bad.values()}
    world.fault = ""
    world.write(10, 3)
    assert demoted() == set()
    world.run(20)
    assert all(node.machine.tree.deadline is None for node in world.nodes), (
        "idle nodes stop probing"
    )
