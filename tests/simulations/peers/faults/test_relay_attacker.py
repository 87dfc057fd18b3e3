"""Checks that a relay attacker separates two nodes only while it is on the path between them.

Whole peers use the production datagram transport. The attacker forwards their datagrams from its
own address, so that each node takes that address for the other's.
"""

from __future__ import annotations

import pytest

from hive.addresses import Address
from hive.protocol import events as ev
from hive.transport.datagrams.packets import SEALED
from hive.wire.clock import SECOND_US
from simulations.peers.world.events import Datagram
from simulations.peers.world.links import Links
from simulations.peers.world.nodes import Node
from simulations.peers.world.simulation import World
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Trial, case_of

pytestmark = pytest.mark.slow

THREE = """
[world]
nodes = 3
orgs = ["acme", "bell", "corp"]
root_holders = 16
[users]
writes = 0
"""
RELAY: Address = ("203.0.113.9", 9)
PAIR = (1, 2)
"""Two nodes that learn of each other through the first node."""


class Relayed(Links):
    """Links on which an attacker relays the datagrams of two nodes from its own address."""

    is_between = is_listening = is_open = False
    """Whether the attacker is on the path, forwards at its own address, and forwards more than
    handshakes there."""

    def _transmit(self, node: Node, address: Address, datagram: bytes) -> None:
        if node.number not in PAIR:
            super()._transmit(node, address, datagram)
            return
        other = self._world.nodes[sum(PAIR) - node.number]
        is_taken = self.is_between and address == _at(other)
        if not is_taken and address != RELAY:
            super()._transmit(node, address, datagram)
        elif self.is_listening and (self.is_open or datagram[0] != SEALED):
            self._world.put(500, other.number, node.number, Datagram(RELAY[0].encode() + datagram))

    def _datagram(self, node: Node, source: int, event: Datagram) -> None:
        passed_on = event.payload.removeprefix(RELAY[0].encode())
        if passed_on == event.payload or node.datagrams is None:
            super()._datagram(node, source, event)
        else:
            node.datagrams.handle_datagram(RELAY, passed_on, self._world.now(node))

    def _open(self, node: Node, effect: ev.OpenStream) -> None:
        if effect.host == RELAY[0] and not self.is_listening:
            self._tell(node, ev.StreamClosed(effect.peer))
        else:
            super()._open(node, effect)


def _at(node: Node) -> Address:
    return node.identity.endpoint.host, node.identity.endpoint.port


def _believed(node: Node, other: Node) -> Address | None:
    assert node.datagrams is not None
    contact = node.datagrams.machine._contacts.get(other.id)
    return None if contact is None else contact.address


@pytest.fixture
def world() -> World:
    world = Trial(case_of(parse(THREE, "three"), 1)).world
    world.links = Relayed(world, world.links._config)
    for node in world.nodes:
        world.links.add(node)
    return world


def start(world: World) -> None:
    first, *pair = world.nodes
    world.start(first)
    for node in pair:
        world.start(node, [first.identity.endpoint])


def require_relayed(world: World) -> None:
    one, other = world.nodes[1:]
    assert _believed(one, other) == _believed(other, one) == RELAY


def require_met(world: World) -> None:
    one, other = world.nodes[1:]
    assert (_believed(one, other), _believed(other, one)) == (_at(other), _at(one))
    assert other.number in one.streams


def test_a_relay_attacker_is_dropped_after_it_stops_forwarding(
    world: World,
) -> None:
    links = world.links
    assert isinstance(links, Relayed)
    start(world)
    world.run(10 * SECOND_US)
    links.is_between = links.is_listening = links.is_open = True
    world.run(20 * SECOND_US)
    require_relayed(world)
    links.is_between = links.is_listening = False
    world.run(50 * SECOND_US)
    require_met(world)


def test_a_relay_that_forwards_only_handshakes_does_not_separate_two_nodes(world: World) -> None:
    """A peer that is asked for another's address can answer with one that it controls."""
    links = world.links
    assert isinstance(links, Relayed)
    links.is_between = True
    start(world)
    world.run(4 * SECOND_US)
    links.is_between, links.is_listening = False, True
    links.perform(world.nodes[1], ev.Dial(ev.Endpoint(*RELAY)))
    world.run(4 * SECOND_US + SECOND_US // 4)
    require_relayed(world)
    links.is_listening = False
    world.run(40 * SECOND_US)
    require_met(world)
