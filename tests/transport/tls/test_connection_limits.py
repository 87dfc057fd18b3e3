from __future__ import annotations

from contextlib import suppress

import pytest
import trio
import trio.testing

from hive.transport.stream_config import StreamConfig
from hive.transport.tls.contexts import TlsContexts
from hive.transport.tls.streams import StreamEnd, TlsStreams
from hive.wire.clock import MILLISECOND_US
from tests.support.transport.stream_nodes import tls
from tests.transport.tls.helpers import BOOK, Address, honest, serve, until_empty


def test_a_half_open_connection_is_closed_at_the_handshake_deadline() -> None:
    config = StreamConfig(handshake_deadline_us=50 * MILLISECOND_US)

    async def scene(server: TlsStreams, address: Address) -> None:
        silent = [await trio.open_tcp_stream(*address) for _ in range(10)]
        while server.ends[StreamEnd.TOO_SLOW] < 10:
            await trio.lowlevel.checkpoint()
        await until_empty(server)
        for raw in silent:
            await raw.aclose()

    serve(scene, config=config)


@pytest.mark.parametrize(
    "hosts", [["127.0.0.2"] * 3, ["127.0.9.2"] * 3, ["127.0.7.2", "127.0.8.2", "127.0.9.2"]]
)
def test_an_attacker_cannot_monopolise_the_anonymous_slots(hosts: list[str]) -> None:
    """Renewal needs these slots. Without it, an organisation's nodes expire within a day."""
    config = StreamConfig(anonymous_count_max=len(hosts))

    async def scene(server: TlsStreams, address: Address) -> None:
        held = []
        for host in hosts:
            raw = await trio.open_tcp_stream(*address, local_address=host)
            stranger = trio.SSLStream(raw, TlsContexts(None, ()).unsafe_client())
            assert await stranger.receive_some(4) == bytes(4)  # accepted; it now stays idle
            held.append(raw)
        joiner = await tls(None, BOOK).dial_unsafe_for_enrolment(address)
        await joiner.send(b"renew me")
        assert await joiner.receive() == b"renew me"
        await joiner.aclose()
        for raw in held:
            await raw.aclose()

    serve(scene, config=config)


@pytest.mark.parametrize("host", ["127.0.0.2", "127.0.9.2"])
def test_idle_tcp_connections_do_not_block_other_clients(host: str) -> None:
    """Threat (unauthenticated sender): Connection exhaustion.
    Defence: Reserved descriptors; separate handshake and enrolment slots; the largest user is
    evicted.
    """
    config = StreamConfig(stream_count_max=8, stream_per_subnet_count_max=8, handshake_count_max=8)

    async def scene(server: TlsStreams, address: Address) -> None:
        silent = [await trio.open_tcp_stream(*address, local_address=host) for _ in range(20)]
        while server.ends[StreamEnd.NO_PLACE] < 12:
            await trio.lowlevel.checkpoint()
        for _ in range(3):
            await honest(address)
        for raw in silent:
            await raw.aclose()

    serve(scene, config=config)


def test_handshakes_are_rate_limited_per_subnet() -> None:
    """A handshake costs the server a millisecond, but the client only one packet.

    Threat (unauthenticated sender): TLS handshake flood.
    Defence: Rate limit per subnet.
    """
    config = StreamConfig(handshake_burst=10, handshake_per_second=1)

    async def scene(server: TlsStreams, address: Address) -> None:
        for _ in range(30):
            raw = await trio.open_tcp_stream(*address, local_address="127.0.9.2")
            await raw.send_all(b"no hello")
            with suppress(trio.BrokenResourceError):
                while await raw.receive_some():
                    pass
            await raw.aclose()
        assert server.ends[StreamEnd.HANDSHAKE] <= 12
        assert server.ends.total() == 30
        await honest(address)

    serve(scene, config=config)
