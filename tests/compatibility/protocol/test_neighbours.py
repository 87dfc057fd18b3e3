from hive.protocol import events as ev
from tests.compatibility.helpers import STRANGER, alone


def test_the_neighbours_of_a_peer_still_drive_membership_and_discovery():
    world, node, _ = alone()
    peer, neighbours = node.peer, node.peer.neighbours
    neighbours.datagram(ev.DatagramOpened(STRANGER, ev.DISCOVERY, b"junk"), world.now(node))
    assert peer.discovery.counts.malformed == 1
    world.now_us = due = peer.hierarchy.deadline
    assert neighbours.deadline <= due
    neighbours.ticked(world.now(node))
    assert peer.hierarchy.deadline != due
