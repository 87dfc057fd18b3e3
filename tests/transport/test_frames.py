"""Closing frame streams: concurrent aborts and unresponsive peers."""

from __future__ import annotations

import socket
import sys

import pytest
import trio
import trio.testing

from hive.transport.frames import FrameStream
from hive.transport.stream_config import StreamConfig
from hive.transport.tls.streams import UNSENT_BYTES_MAX
from tests.support.transport.stream_nodes import served, tls_pair


class ClosedMeanwhile(trio.abc.Stream):
    """A stream that another task aborts while its graceful close is blocked."""

    def __init__(self) -> None:
        self._near, self._far = trio.testing.memory_stream_pair()

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        await self._near.send_all(data)

    async def wait_send_all_might_not_block(self) -> None:
        await self._near.wait_send_all_might_not_block()

    async def receive_some(self, max_bytes: int | None = None) -> bytes | bytearray:
        return await self._near.receive_some(max_bytes)

    async def aclose(self) -> None:
        await self._near.aclose()
        await self._near.send_all(b"goodbye")


def test_an_abort_during_a_graceful_close_does_not_raise() -> None:
    async def main() -> None:
        stream = FrameStream(ClosedMeanwhile(), StreamConfig.for_lan(), ("10.0.0.1", 1), None)
        await stream.aclose()

    trio.run(main)


@pytest.mark.skipif(not hasattr(socket, "TCP_USER_TIMEOUT"), reason="only Linux has the option")
def test_the_kernel_closes_a_stream_whose_peer_acknowledges_nothing():
    config = StreamConfig()
    pair = tls_pair(config)

    async def main():
        async with trio.open_nursery() as nursery:
            address = await served(pair.server, nursery)
            stream = await pair.client.dial(address, pair.server_member.inception)
            tcp = stream._stream.transport_stream
            timeout_ms = tcp.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT)
            assert timeout_ms == config.frame_deadline_us // 1_000
            await stream.aclose()
            nursery.cancel_scope.cancel()

    trio.run(main)


@pytest.mark.skipif(sys.platform != "linux", reason="the option's number is that of Linux")
def test_both_ends_limit_unsent_bytes_although_python_lacks_the_constant(monkeypatch):
    for module in (socket, trio.socket):
        monkeypatch.delattr(module, "TCP_NOTSENT_LOWAT", raising=False)
    pair = tls_pair(StreamConfig())

    def limit_of(stream):
        return stream._stream.transport_stream.getsockopt(socket.IPPROTO_TCP, 25)

    async def report_limit(stream):
        await stream.send(b"%d" % limit_of(stream))

    async def main():
        async with trio.open_nursery() as nursery:
            address = await served(pair.server, nursery, report_limit)
            stream = await pair.client.dial(address, pair.server_member.inception)
            assert limit_of(stream) == int(await stream.receive()) == UNSENT_BYTES_MAX
            await stream.aclose()
            nursery.cancel_scope.cancel()

    trio.run(main)
