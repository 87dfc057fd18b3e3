"""A node with several sockets replies from the one that received the request, and a spoofed
datagram cannot change which socket it uses for a peer."""

from __future__ import annotations

import pytest
import trio
import trio.testing

from hive.addresses import Address
from hive.node import clocks
from hive.node.network.datagrams import Datagrams
from hive.transport.datagrams import packets
from hive.transport.datagrams.events import Dialled
from hive.transport.datagrams.interfaces import Interfaces
from hive.transport.loopback import LoopbackCarrier, LoopbackNetwork
from tests.transport.datagram_world import World

ELSEWHERE: Address = ("203.0.113.5", 7)


FIRST: Address = ("192.0.2.1", 7)
SECOND: Address = ("10.0.0.1", 7)


async def sources(untrusted: bytes) -> dict[int, Address]:
    """The source address of each datagram type that a node with two sockets sends when it dials a
    peer, after `untrusted` reached its second socket from that peer's address."""
    network = LoopbackNetwork()
    first, second = (LoopbackCarrier(network, address) for address in (FIRST, SECOND))
    other = LoopbackCarrier(network, ELSEWHERE)
    interfaces = Interfaces((first, second))
    datagrams = Datagrams(
        World().host("alice").machine,
        interfaces.transmit,
        lambda event: None,
        read=clocks.read,
        on_version_mismatch=lambda apart: None,
        receive_buffer_bytes=None,
    )
    async with trio.open_nursery() as nursery:
        nursery.start_soon(datagrams.receive, second, interfaces, lambda bring: bring())
        second.put(ELSEWHERE, untrusted)
        await trio.testing.wait_all_tasks_blocked()
        datagrams.feed(Dialled(ELSEWHERE))
        nursery.cancel_scope.cancel()
    return {sent[0]: source for source, sent in await other.receive()}


@pytest.mark.parametrize("forged", [b"junk", packets.hello(bytes(16))])
def test_a_spoofed_datagram_does_not_change_the_outgoing_socket(forged: bytes) -> None:
    assert trio.run(sources, forged)[packets.HELLO] == FIRST


def test_a_reply_leaves_from_the_socket_that_received_the_request() -> None:
    assert trio.run(sources, packets.hello(bytes(16)))[packets.COOKIE] == SECOND
