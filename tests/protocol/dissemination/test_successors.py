"""The overlay is connected whenever its members can reach each other."""

from collections import deque
from dataclasses import replace
from itertools import permutations

import pytest

from hive.protocol.dissemination import events as ev
from hive.protocol.dissemination.messages import CELL, RING, Neighbour, NeighbourReply
from hive.protocol.dissemination.views import AS_OUTLOOK
from hive.protocol.machine import Received, Ticked
from hive.protocol.settings.dissemination import DisseminationConfig, ViewConfig
from hive.wire.clock import SECOND_US, Now
from hive.wire.randomness import Stream
from simulations.peers.components.standalone import standalone_disseminator
from tests.support.protocol.builders import make_partial_view

STEP_US = SECOND_US // 4


class Views:
    """One view for each (organisation, region, cluster), on a network without delay."""

    def __init__(self, places, layer=CELL, config=None):
        config = config or (ViewConfig.for_ring() if layer == RING else ViewConfig())
        self.peers = [bytes([number]) * 20 for number in range(len(places))]
        Stream(b"seed", "ids").shuffle(self.peers)
        self.places, self.layer = dict(zip(self.peers, places, strict=True)), layer
        self.views = {
            x: make_partial_view(config, layer, x, self.place(x, x), Stream(b"seed", "view", x))
            for x in self.peers
        }
        self.links, self.no_streams, self.queue, self.now_us = set(), set(), deque(), 1

    def place(self, peer, seen_from):
        org, region, cluster = self.places[peer]
        return ev.Place(bytes([org]), region, self.layer, cluster != self.places[seen_from][2])

    def introduce(self, peers):
        self.queue += [(a, ev.MemberKnown(b, self.place(b, a))) for a, b in permutations(peers, 2)]

    def run(self, seconds):
        for _ in range(seconds * SECOND_US // STEP_US):
            self.now_us += STEP_US
            self.queue += [
                (peer, Ticked())
                for peer, view in self.views.items()
                if view.deadline and view.deadline <= self.now_us
            ]
            while self.queue:
                peer, event = self.queue.popleft()
                for effect in self.views[peer].handle(event, Now(self.now_us, self.now_us)):
                    self.perform(peer, effect)

    def perform(self, peer, effect):
        if isinstance(effect, ev.Say):
            self.queue.append((effect.receiver, Received(peer, effect.payload)))
            return
        ends = [(peer, effect.peer), (effect.peer, peer)]
        is_open = ends[0] in self.links
        if isinstance(effect, ev.LinkWanted) and not is_open and ends[0] not in self.no_streams:
            self.links.update(ends)
            self.queue += [(a, ev.LinkOpened(b, self.place(b, a))) for a, b in ends]
        elif isinstance(effect, ev.LinkUnwanted) and is_open:
            self.links.difference_update(ends)
            self.queue += [(a, ev.LinkClosed(b)) for a, b in ends]

    def heal_from(self, side_count):
        """Lets each side of a partition fill its views, and then makes all members known."""
        size = len(self.peers) // side_count
        for first in range(0, len(self.peers), size):
            self.introduce(self.peers[first : first + size])
        self.run(30)
        self.introduce(self.peers)

    def is_connected(self, peers):
        reached = [peers[0]]
        for one in reached:
            reached += [x for x in peers if (one, x) in self.links and x not in reached]
        return len(reached) == len(peers)


def cell(*org_sizes):
    return [(org, "eu", 0) for org, size in enumerate(org_sizes) for _ in range(size)]


@pytest.mark.parametrize(
    ("org_sizes", "side_count"),
    [((20,), 2), ((14,), 2), ((60,), 5), ((39, 1), 4), ((12, 12), 2), ((30, 3, 2, 1), 3)],
)
def test_the_sides_of_a_partition_link_as_soon_as_membership_heals(org_sizes, side_count):
    views = Views(cell(*org_sizes))
    views.heal_from(side_count)
    views.run(2)
    assert views.is_connected(views.peers)


def test_without_successors_the_sides_stay_apart():
    views = Views(cell(20), config=replace(ViewConfig(), successor_retry_us=0))
    views.heal_from(2)
    views.run(10)
    assert not views.is_connected(views.peers)


def test_a_successor_whose_stream_does_not_open_is_skipped_and_asked_again():
    views = Views(cell(20), config=ViewConfig(mesh_max=0))
    ordered = sorted(views.peers)
    cycle = list(zip(ordered, ordered[1:] + ordered[:1], strict=True))
    views.no_streams = {*cycle, *((b, a) for a, b in cycle)}
    views.heal_from(2)
    views.run(30)
    assert views.is_connected(views.peers)
    views.no_streams.clear()
    views.run(45)
    assert views.links.issuperset(cycle)
    assert len(views.links) <= len(ordered) * (ViewConfig().active_max + 2), "detours are closed"


def test_only_the_predecessor_displaces_a_guest():
    views, now = Views(cell(12), config=ViewConfig(mesh_max=0, guest_max=2)), Now(1, 1)
    *others, own = sorted(views.peers)
    view = views.views[own]
    for peer in others:
        view.handle(ev.MemberKnown(peer, views.place(peer, own)), now)
    for peer in others:
        view.handle(Received(peer, Neighbour(CELL, AS_OUTLOOK).to_body()), now)
    assert list(filter(view.is_wanted, others)) == [others[1], others[-1]]


def test_each_cluster_and_each_region_is_connected_by_itself():
    regions = ("eu", "us", "ap")
    views = Views([(n % 3, regions[n // 12 % 3], n // 12) for n in range(9 * 12)], RING)
    clusters = [views.peers[first : first + 12] for first in range(0, 9 * 12, 12)]
    for cluster in clusters:
        views.introduce(cluster)
    views.run(5)
    views.introduce([peer for cluster in clusters for peer in cluster[:3]])  # the region ring
    views.run(3)
    by_region = [[x for x in views.peers if views.places[x][1] == region] for region in regions]
    for peers in (*clusters, *by_region, views.peers):
        assert views.is_connected(peers)


def test_a_stream_that_opened_before_its_peer_joined_the_ring_counts_there():
    own, other, now = bytes(20), bytes([1]) * 20, Now(1, 1)
    here = ev.Place(b"acme", "eu", CELL)
    machine = standalone_disseminator(
        DisseminationConfig(), own, here, ("",), lambda *_: True, b"seed"
    )
    machine.handle(ev.LinkPinned(other, True), now)
    machine.handle(ev.LinkOpened(other, here), now)
    machine.handle(ev.MemberKnown(other, replace(here, layer=RING)), now)
    machine.handle(Received(other, NeighbourReply(RING, 1).to_body()), now)
    machine.handle(Ticked(), Now(2 * ViewConfig().link_timeout_us, 1))
    assert machine.ring.active == (other,)
    assert machine.cell.active == ()
