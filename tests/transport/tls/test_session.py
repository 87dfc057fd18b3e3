"""Writes without waiting, on real sockets."""

import pytest
import trio

from hive.errors import TransportError
from hive.transport.frames import PIECE_BYTES
from hive.transport.stream_config import StreamConfig
from tests.support.transport.stream_nodes import echo, served, tls_pair


def run(scene, handler):
    async def main():
        pair = tls_pair(StreamConfig())
        async with trio.open_nursery() as nursery:
            address = await served(pair.server, nursery, handler, pair.listen_at)
            with trio.fail_after(60):
                await scene(await pair.client.dial(address, pair.server_member.inception))
            nursery.cancel_scope.cancel()

    trio.run(main)


def test_what_a_full_socket_does_not_take_is_sent_before_the_next_frame():
    may_read, is_done, sent, received = trio.Event(), trio.Event(), [], []

    async def read_late(stream):
        await may_read.wait()
        while (frame := await stream.receive()) != b"last":
            received.append(frame)
        is_done.set()

    async def scene(stream):
        while stream.can_send_nowait:
            sent.append(len(sent).to_bytes(4) * 1_999)
            stream.send_nowait(sent[-1])
        assert stream.has_unsent
        may_read.set()
        await stream.flush()
        assert stream.can_send_nowait
        await stream.send(b"last")
        await is_done.wait()
        await stream.aclose()

    run(scene, read_late)
    assert received == sent


def test_the_error_of_a_write_without_waiting_is_raised_by_the_next_flush():
    async def scene(stream):
        await stream.abort()
        stream.send_nowait(b"too late")
        assert stream.has_unsent
        with pytest.raises(TransportError, match="broken"):
            await stream.flush()

    run(scene, echo)


def test_no_frame_is_written_into_the_middle_of_a_long_one():
    async def scene(stream):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(stream.send, bytes(4 * PIECE_BYTES))
            await trio.lowlevel.checkpoint()
            await trio.lowlevel.checkpoint()
            assert not stream.can_send_nowait
        assert stream.can_send_nowait
        assert len(await stream.receive()) == 4 * PIECE_BYTES
        await stream.aclose()

    run(scene, echo)
