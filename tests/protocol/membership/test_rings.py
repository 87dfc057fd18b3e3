"""Churn in three cells of four nodes, each with three seats.

Afterwards no running node may be considered dead or left, and all must agree on the
representatives. With this seed, a `left` statement is lost and a representative flaps.
"""

from __future__ import annotations

import pytest

from hive.protocol.machine import Send
from hive.protocol.membership.events import LeaveRequested
from hive.protocol.membership.messages import Gossip, Ping, Standing, message_from_untrusted
from hive.protocol.settings.membership import SwimConfig
from hive.protocol.state.place import Level, Place
from hive.wire.randomness import Stream
from tests.protocol.membership.hierarchy_network import HierarchyNetwork
from tests.protocol.membership.membership_network import SECOND, now_at

CELLS = (Place("eu"), Place("us"), Place("ap"))
NAMES = tuple(f"{cell}.{number}" for number in range(4) for cell in range(len(CELLS)))
QUIET = 3 * SwimConfig.for_lan().flap_half_life_us
"""Long enough for all flap suppression to end."""
SEED = 2


def grown(seed: int, names: tuple[str, ...] = NAMES) -> HierarchyNetwork:
    """Builds a network with 0.5% loss, introducing each new node to all earlier ones."""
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
    """Stops a random node, gracefully every second time, and restarts it within 25 s."""
    name = drawn.sample(NAMES, 1)[0]
    if number % 2:
        network.tell(name, LeaveRequested())
        network.run(2 * SECOND)
    network.kill(name)
    network.run(drawn.below(25) * SECOND)
    network.revive(name, *(other for other in NAMES if other != name))
    network.run(drawn.below(6) * SECOND)


def gone(network: HierarchyNetwork) -> list[tuple[str, str, Standing]]:
    """Each (observer, node, state) in which the observer considers the node dead or left."""
    found = []
    for name, node in network.nodes.items():
        for other in NAMES:
            standing = node.hierarchy.standing(network.nodes[other].identity.peer)
            if standing in (Standing.DEAD, Standing.LEFT):
                found.append((name, other, standing))
    return found


def agreed(network: HierarchyNetwork) -> list[set[str]]:
    """Each cell's representatives, after checking that its members and all super-peers agree."""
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
def test_after_churn_representatives_agree_and_no_running_node_is_considered_gone() -> None:
    network, drawn = grown(SEED), Stream(b"%d" % SEED, "churn")
    assert gone(network) == []
    before = agreed(network)
    for number in range(8):
        come_and_go(network, drawn, number)
    network.run(QUIET)
    assert gone(network) == []
    assert agreed(network) == before


def test_a_displaced_representative_is_not_considered_gone() -> None:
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
    ping, hierarchy = Ping(1, 0, ()).to_body(), network.nodes[displaced].hierarchy
    said = hierarchy.received(Level.REGION, own, ping, now_at(network.now_us))
    payloads = [e.payload for level, e in said if level == Level.REGION and isinstance(e, Send)]
    (reply,) = map(message_from_untrusted, payloads)
    assert isinstance(reply, Gossip)
    assert [(s.subject, s.standing) for s in reply.statements] == [
        (peers[displaced], Standing.LEFT)
    ]


def test_a_dead_ring_member_that_reconnects_is_no_longer_considered_dead() -> None:
    network = grown(SEED, ("0.0", "1.0", "1.1"))
    listener, peer = network.nodes["0.0"].hierarchy, network.nodes["1.0"].identity.peer
    network.kill("1.0")
    network.run(40 * SECOND)
    assert listener.standing(peer) == Standing.DEAD
    listener.joined(network.nodes["1.0"].identity.introduction, now_at(network.now_us))
    assert listener.standing(peer) is None
