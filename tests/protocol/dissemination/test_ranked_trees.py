"""Ranked trees across regions: their speed, and what a bad node of high rank can do."""

from dataclasses import replace
from statistics import median

import pytest

from hive.protocol.dissemination.config import DisseminationConfig
from hive.protocol.dissemination.events import Place
from hive.protocol.dissemination.messages import CELL
from hive.wire.clock import MILLISECOND_US, SECOND_US
from simulations.engine.topology import Topology, TopologyConfig, default_one_way_us
from simulations.peers.components import gossip
from simulations.peers.components.gossip_figures import SUPER_PEERS, CellsWorld

WIRE_MS = 160
"""The longest link takes 110 ms, plus jitter and the hops within two regions."""
DELAY_US = 400 * MILLISECOND_US
LINE_BYTES_PER_S = 32_000


class World(CellsWorld):
    """One cell in each region. In the first, `bad_count` top ids belong to one organisation."""

    def __init__(self, cell_size, region_count=3, *, fault="", bad_count=0):
        regions = tuple(map(str, range(region_count)))
        delays = default_one_way_us(region_count)
        shape = TopologyConfig(regions=regions, cluster_count=region_count, one_way_us=delays)
        super().__init__(Topology(shape), bytes(8), DisseminationConfig.for_internet())
        self.network.topology.add_spread(cell_size * region_count)
        for number in range(cell_size * region_count):
            self.add(Place(bytes([number % 5]), regions[number % region_count], CELL))
        cell = self.nodes[::region_count]
        root = max(cell[:SUPER_PEERS], key=lambda node: node.peer)
        ordinary = sorted(cell[SUPER_PEERS:], key=lambda node: node.peer, reverse=True)
        self.bad = {node.number: node for node in [root, *ordinary][:bad_count]}
        self.good = [node for node in self.nodes if node.number not in self.bad]
        self.fault = fault
        self.line_free_us = 0
        for node in self.bad.values():
            node.place = replace(node.place, org=b"grinder")
            node.is_silent = fault == "silent"
        for node in self.nodes:
            self.acquaint(node.number, list(range(node.number)))
        self.run(10)

    def _post(self, delay_us, to, source, kind, what):
        is_sent = kind == gossip.FRAME and source in self.bad
        if self.fault == "unreachable" and kind == gossip.OPEN and {to, what} & set(self.bad):
            return
        if self.fault == "stores nothing" and kind == gossip.STORE and to in self.bad:
            return
        if self.fault == "slow link" and is_sent:
            delay_us += DELAY_US
        if self.fault == "slow ingress" and kind == gossip.STORE and to in self.bad:
            delay_us += DELAY_US
        if self.fault == "narrow line" and is_sent:
            start_us = max(self.line_free_us, self.engine.now_us)
            self.line_free_us = start_us + len(what) * SECOND_US // LINE_BYTES_PER_S
            delay_us += self.line_free_us - self.engine.now_us
        super()._post(delay_us, to, source, kind, what)

    def write(self, count, gap_s):
        ids = []
        for turn in range(count):
            ids += self.publish(self.good[turn * 7 % len(self.good)].number, f"commons/{turn % 3}")
            self.run(gap_s)
        self.run(3)
        return ids

    def times_ms(self, ids):
        """For each write, the time to the last good node. Fails if one lacks it."""
        times = []
        for fate in map(self.fates.get, ids):
            others = (node.number for node in self.good if node.number != fate.author)
            times.append(max(fate.arrived_at_us[number] for number in others) - fate.made_at_us)
        return [time_us / MILLISECOND_US for time_us in times]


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
