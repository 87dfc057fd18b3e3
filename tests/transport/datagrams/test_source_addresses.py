import socket
from contextlib import closing

import pytest
import trio

from hive.transport.datagrams import udp
from hive.transport.datagrams.interfaces import Interfaces
from hive.transport.datagrams.source_addresses import UNANSWERED_COUNT_MAX
from tests.node.network.helpers import ROUTED, SECOND, THIRD
from tests.support.node.node_world import PATIENCE_S, found, living, run, settled, until


def test_a_node_is_reachable_at_an_address_that_is_not_its_default_source_address(tmp_path):
    realm = found(tmp_path, ("acme", "bell"))
    acme, bell = realm.member("acme"), realm.member("bell")
    called = f"{SECOND}:{acme.settings().udp_port}"

    async def main():
        async with (
            living(acme, listen="0.0.0.0", advertise=SECOND) as one,
            living(bell, bootstrap=(called,)) as two,
        ):
            await settled([one, two])
            made = await one.call("remember", text="x", namespace="commons/notes")
            await until(lambda: two.holds(made["id"]), "the memory is replicated")
            assert [each["address"] for each in (await two.call("peers"))["peers"]] == [called]

    run(main)


class Exchange:
    """A UDP carrier on a wildcard address, driven as in a node, and a plain client socket."""

    def __init__(self, wildcard="0.0.0.0", host=ROUTED, family=socket.AF_INET):
        self.carrier = udp.UdpCarrier((wildcard, 0))
        self.interfaces = Interfaces([self.carrier])
        self.caller = socket.socket(family, socket.SOCK_DGRAM)
        self.caller.bind((host, 0))
        self.caller.settimeout(PATIENCE_S)
        self.address = self.caller.getsockname()[:2]

    def source(self):
        self.interfaces.transmit(self.address, b"x")
        return self.caller.recvfrom(8)[1][0]

    async def ask(self, *hosts, is_handshake=False):
        """Sends a request to each address, and returns the source address of each answer."""
        for host in hosts:
            self.caller.sendto(b"?", (host, self.carrier.address[1]))
        sources = []
        with trio.fail_after(PATIENCE_S):
            while len(sources) < len(hosts):
                for address, _ in await self.carrier.receive():
                    self.interfaces.answering(self.carrier, address)
                    sources.append(self.source())
                    if is_handshake:
                        self.interfaces.heard(self.carrier, address)
                self.interfaces.answered()
        return sources

    def close(self):
        self.caller.close()
        self.carrier.close()


def test_replies_come_from_the_requested_address_and_only_a_handshake_sets_the_default():
    async def main():
        with closing(Exchange()) as exchange:
            exchange.caller.sendto(bytes(9_000), (THIRD, exchange.carrier.address[1]))  # dropped
            assert await exchange.ask(SECOND, THIRD, SECOND) == [SECOND, THIRD, SECOND]
            assert exchange.source() == ROUTED
            await exchange.ask(SECOND, is_handshake=True)
            await exchange.ask(THIRD)
            assert {exchange.source() for _ in range(UNANSWERED_COUNT_MAX)} == {SECOND}
            assert exchange.source() == ROUTED, "a silent peer is tried by the current route"
            await exchange.ask(SECOND)
            assert exchange.source() == SECOND

    run(main)


def test_ipv6_sets_the_source_address_and_falls_back_if_it_disappears(monkeypatch):
    async def main():
        with closing(Exchange("::", "::1", socket.AF_INET6)) as exchange:
            assert await exchange.ask("::1", is_handshake=True) == ["::1"]
            level, kind, info = exchange.carrier.sources.choose(exchange.address)
            assert info == socket.inet_pton(socket.AF_INET6, "::1") + bytes(4)
            lost = socket.inet_pton(socket.AF_INET6, "2001:db8::1") + bytes(4)
            monkeypatch.setattr(exchange.carrier.sources, "choose", lambda _: (level, kind, lost))
            assert exchange.source() == "::1"

    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this machine has no IPv6 loopback")
    run(main)
