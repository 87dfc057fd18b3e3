"""Cells of four and three seats each under churn: who runs is nowhere held dead or gone, and all
agree on who speaks. The seed is one in which a goodbye was missed and a speaker flapped."""

from __future__ import annotations

import pytest
from hierarchy_network import HierarchyNetwork
from membership_network import SECOND, now_at

from hive.protocol.machine import Send
from hive.protocol.membership.config import SwimConfig
from hive.protocol.membership.events import LeaveRequested
from hive.protocol.membership.messages import Gossip, Ping, Standing, message_from_untrusted
from hive.protocol.membership.place import Level, Place
from hive.wire.randomness import Stream

CELLS = (Place("eu"), Place("us"), Place("ap"))
NAMES = tuple(f"{cell}.{number}" for number in range(4) for cell in range(len(CELLS)))
QUIET = 3 * SwimConfig.for_lan().flap_half_life_us
"""After which nobody is suppressed any more."""
SEED = 2


def grown(seed: int, names: tuple[str, ...] = NAMES) -> HierarchyNetwork:
    """The nodes join one after another, each greeting all before it, at 5 permille of loss."""
    network = HierarchyNetwork(b"%d" % seed, loss_per_mille=5)
    for number, name in enumerate(names):
        cell, _, rank = name.partition(".")
        network.add(name, CELLS[int(cell)], f"org{int(rank) % 3}")
        for other in names[:number]:
            network.introduce(name, other)
        network.run(SECOND // 2)
    network.run(40 * SECOND)
    return network


def come_and_go(network: HierarchyNetwork, drawn: Stream, number: int) -> None:
    """Every second one goes with a goodbye; each comes back within 25 s."""
    name = drawn.sample(NAMES, 1)[0]
    if number % 2:
        network.tell(name, LeaveRequested())
        network.run(2 * SECOND)
    network.kill(name)
    network.run(drawn.below(25) * SECOND)
    network.revive(name, *(other for other in NAMES if other != name))
    network.run(drawn.below(6) * SECOND)


def gone(network: HierarchyNetwork) -> list[tuple[str, str, Standing]]:
    """Who of those that run is held dead or left, by whom."""
    found = []
    for name, node in network.nodes.items():
        for other in NAMES:
            standing = node.hierarchy.standing(network.nodes[other].identity.peer)
            if standing in (Standing.DEAD, Standing.LEFT):
                found.append((name, other, standing))
    return found


def agreed(network: HierarchyNetwork) -> list[set[str]]:
    """Who speaks for each cell: of its own all of a cell say the same, of others all speakers."""
    elected = []
    for cell, place in enumerate(CELLS):
        seen = {
            frozenset(network.named(node.hierarchy.super_peers(place)))
            for name, node in network.nodes.items()
            if name.startswith(f"{cell}.") or node.hierarchy.is_super_peer
        }
        assert len(seen) == 1, (place, seen)
        elected.append({*seen.pop()})
    return elected


@pytest.mark.slow
def test_after_churn_all_agree_who_speaks_and_nobody_that_runs_is_held_gone() -> None:
    network, drawn = grown(SEED), Stream(b"%d" % SEED, "churn")
    assert gone(network) == []
    before = agreed(network)
    for number in range(8):
        come_and_go(network, drawn, number)
    network.run(QUIET)
    assert gone(network) == []
    assert agreed(network) == before


def test_who_lost_its_seat_is_a_contact_and_not_gone() -> None:
    network = grown(SEED, ("0.0", "1.0", "1.1", "1.2"))
    listener, own = network.nodes["0.0"].hierarchy, network.nodes["0.0"].identity.peer
    peers = {name: network.nodes[name].identity.peer for name in ("1.0", "1.1", "1.2")}
    assert {listener.standing(peer) for peer in peers.values()} == {Standing.ALIVE}
    network.add("1.3", CELLS[1], "org3")
    for name in ("0.0", *peers):
        network.introduce("1.3", name)
    network.run(20 * SECOND)
    (displaced,) = peers.keys() - network.named(listener.super_peers(CELLS[1]))
    assert listener.standing(peers[displaced]) is None
    ping, door = Ping(1, 0, ()).to_body(), network.nodes[displaced].hierarchy
    said = door.received(Level.REGION, own, ping, now_at(network.now))
    payloads = [e.payload for level, e in said if level == Level.REGION and isinstance(e, Send)]
    (goodbye,) = map(message_from_untrusted, payloads)
    assert isinstance(goodbye, Gossip)
    assert [(s.subject, s.standing) for s in goodbye.statements] == [
        (peers[displaced], Standing.LEFT)
    ]


def test_who_died_in_a_ring_and_was_met_again_is_dead_no_more() -> None:
    network = grown(SEED, ("0.0", "1.0", "1.1"))
    listener, peer = network.nodes["0.0"].hierarchy, network.nodes["1.0"].identity.peer
    network.kill("1.0")
    network.run(40 * SECOND)
    assert listener.standing(peer) == Standing.DEAD
    listener.joined(network.nodes["1.0"].identity.introduction, now_at(network.now))
    assert listener.standing(peer) is None
