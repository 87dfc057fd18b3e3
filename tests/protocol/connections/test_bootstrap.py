"""The cost of a join must not grow with the network. Small buckets make 40 peers a large one."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from hive.protocol import events as ev
from hive.protocol.config import PeerConfig
from hive.protocol.settings.discovery import DiscoveryConfig
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World

K = 4
NO_RINGS = PeerConfig(hierarchy=replace(PeerConfig().hierarchy, settle_us=30_000_000))
SMALL = replace(
    NO_RINGS,
    discovery=DiscoveryConfig(k=K, alpha=3, beta=2, region_peers=2 * K, siblings_max=2 * K),
)


class Counted(World):
    def __init__(self):
        super().__init__(found("acme"))
        self.counts = Counter()

    def _perform_one(self, node, effect):
        self.counts[effect.kind if isinstance(effect, ev.SendDatagram) else type(effect)] += 1
        super()._perform_one(node, effect)

    def grow(self, count, config):
        """Adds nodes one by one, each in its own cell; returns the mean counts per join."""
        self.counts.clear()
        for _ in range(count):
            name = f"acme-{len(self.nodes)}"
            node = self.add("acme", name, config=config, cell=f"rhine/{name}")
            self.join_all(next(iter(self.nodes.values())), node)
            self.run(0.02)
        self.run(0.4)
        return Counter({key: total / count for key, total in self.counts.items()})


@pytest.fixture(scope="module")
def grown():
    world = Counted()
    world.grow(32, SMALL)
    return world, world.grow(8, SMALL)


def test_a_joining_node_contacts_only_its_neighbourhood(grown):
    _, per_join = grown
    assert per_join[ev.Dial] <= 7 * K
    assert per_join[ev.DISCOVERY] <= 20 * K


def test_a_handshake_exchanges_each_peer_record_once(grown):
    _, per_join = grown
    assert per_join[ev.INTRODUCTION_WANTED] < 1


def test_buckets_split_although_one_organisation_fills_them(grown):
    world, _ = grown
    assert all(len(node.peer.discovery.table.buckets) > 1 for node in world.nodes.values())


def test_every_node_is_found_by_the_last_one(grown):
    world, _ = grown
    *others, last = world.nodes
    node = world.nodes[last]
    for peer in others:
        if not node.peer.handshakes.contact(peer):
            world._perform(node, node.peer.directories.main.locate(peer, world.now(node)))
    world.run_until(lambda: all(map(node.peer.handshakes.contact, others)), 1)


def test_a_joining_node_opens_no_streams_to_its_dht_contacts():
    world = Counted()
    world.grow(24, NO_RINGS)
    per_join = world.grow(4, NO_RINGS)
    assert per_join[ev.Dial] >= 20
    assert per_join[ev.OpenStream] <= 6


class Delayed(Counted):
    """Holds back one node's peer record."""

    delayed, delay_us = None, 0

    def _put(self, delay_us, peer, event):
        is_record = isinstance(event, ev.DatagramOpened) and event.kind == ev.INTRODUCTION
        is_delayed = is_record and event.sender == self.delayed
        super()._put(self.delay_us if is_delayed else delay_us, peer, event)


@pytest.mark.parametrize(("delay_s", "is_sought"), [(3, False), (60, True)])
def test_a_peer_record_is_looked_up_only_when_it_is_overdue(monkeypatch, delay_s, is_sought):
    world = Delayed()
    world.grow(2, SMALL)
    seed, world.delayed = world.nodes
    world.delay_us = delay_s * 1_000_000
    newcomer = world.add("acme", "newcomer", config=SMALL, cell="rhine/newcomer")
    sought = []
    directory = newcomer.peer.directories.main
    monkeypatch.setattr(directory, "locate", lambda peer, now: sought.append(peer) or [])
    world.join_all(world.nodes[seed], newcomer)
    world.run(20)
    assert sought == ([world.delayed] if is_sought else [])


def test_the_search_for_a_peer_ends_when_the_peer_answers():
    world = Counted()
    world.grow(32, SMALL)
    node = list(world.nodes.values())[-1]
    strangers = [each for each in world.nodes.values() if each is not node]
    other = next(e for e in strangers if e.peer.core.own.peer not in node.peer.handshakes.known)
    peer, discovery = other.peer.core.own.peer, node.peer.discovery
    world._perform(node, node.peer.directories.main.locate(peer, world.now(node)))
    assert discovery.is_reading(peer)
    world.run_until(lambda: node.peer.handshakes.contact(peer), 1)
    assert not discovery.is_reading(peer)
