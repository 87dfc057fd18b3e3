"""Streams inside one process, with the frames, bounds and deadlines of TLS streams.

Identities are not authenticated.
"""

from __future__ import annotations

from typing import Final, TypeAlias

import trio

from hive.addresses import Address, format_address
from hive.errors import HiveError, TransportError
from hive.transport.frames import FrameStream, StreamPeer, seconds
from hive.transport.loopback import LoopbackNetwork
from hive.transport.ports import StreamHandler
from hive.transport.stream_config import StreamConfig
from hive.transport.tls.connection_limits import Turnstile
from hive.wire.ids import Inception

_CHUNKS: Final = 16
_ACCEPTED: Final = b""


class StreamNetwork(LoopbackNetwork):
    """A network that also has listeners."""

    def __init__(self) -> None:
        super().__init__()
        self.listeners: dict[Address, LoopbackListener] = {}


class _Pipe(trio.abc.Stream):
    """Bytes both ways through two bounded channels."""

    def __init__(
        self,
        outward: trio.MemorySendChannel[bytes],
        inward: trio.MemoryReceiveChannel[bytes],
    ) -> None:
        self._outward = outward
        self._inward = inward
        self._rest = b""

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        await self._outward.send(bytes(data))

    async def wait_send_all_might_not_block(self) -> None:
        await trio.lowlevel.checkpoint()

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        if not self._rest:
            try:
                self._rest = await self._inward.receive()
            except trio.EndOfChannel:
                return b""
        count = len(self._rest) if max_bytes is None else max_bytes
        chunk, self._rest = self._rest[:count], self._rest[count:]
        return chunk

    async def aclose(self) -> None:
        self._outward.close()
        self._inward.close()
        await trio.lowlevel.checkpoint()


def pipe() -> tuple[trio.abc.Stream, trio.abc.Stream]:
    """Two ends of one stream of bytes."""
    there_in, there_out = trio.open_memory_channel[bytes](_CHUNKS)
    back_in, back_out = trio.open_memory_channel[bytes](_CHUNKS)
    return _Pipe(there_in, back_out), _Pipe(back_in, there_out)


_Arrival: TypeAlias = tuple[FrameStream, trio.CancelScope]


class LoopbackListener:
    """One address that accepts streams."""

    def __init__(self, own: StreamPeer, turnstile: Turnstile) -> None:
        self.own = own
        self._turnstile = turnstile
        self._arrivals, self.arriving = trio.open_memory_channel[_Arrival](_CHUNKS)

    def offer(self, stream: FrameStream) -> bool:
        """Queues an incoming stream. False if a connection limit is reached."""
        if not self._turnstile.enter(stream.address):
            return False
        stay = trio.CancelScope()
        if stream.is_anonymous and not self._turnstile.anonymous.take(stream.address, stay):
            self._turnstile.leave(stream.address)
            return False
        try:
            self._arrivals.send_nowait((stream, stay))
        except trio.WouldBlock, trio.BrokenResourceError:
            self.leave(stream, stay)
            return False
        return True

    def leave(self, stream: FrameStream, stay: trio.CancelScope) -> None:
        """Releases the slots that `offer` took."""
        self._turnstile.anonymous.leave(stay)
        self._turnstile.leave(stream.address)


class LoopbackStreams:
    """Streams between nodes of one network. Peers accept the identity `own` unverified."""

    def __init__(
        self, network: StreamNetwork, config: StreamConfig, address: Address, own: StreamPeer
    ) -> None:
        self._network = network
        self._config = config
        self._address = address
        self._own = own
        self._turnstile = Turnstile(config)

    async def dial(self, address: Address, expected: Inception) -> FrameStream:
        """A stream to exactly this node; raises `TransportError`."""
        return await self._dial(address, self._own, expected)

    async def dial_unsafe_for_enrolment(self, address: Address) -> FrameStream:
        """An anonymous stream to whichever node listens at the address."""
        return await self._dial(address, None, None)

    async def _dial(
        self, address: Address, own: StreamPeer | None, expected: Inception | None
    ) -> FrameStream:
        await trio.lowlevel.checkpoint()
        listener = self._network.listeners.get(address)
        if listener is None:
            raise TransportError(f"nothing is listening at {format_address(address)}")
        if expected is not None and listener.own.inception != expected:
            raise TransportError(f"{format_address(address)} is not the expected node")
        here, there = pipe()
        peer = listener.own if expected is not None else None
        accepting = FrameStream(there, self._config, self._address, own, is_bounded=own is None)
        stream = FrameStream(here, self._config, address, peer)
        if not listener.offer(accepting) or await stream.receive() != _ACCEPTED:
            await stream.abort()
            raise TransportError(f"{format_address(address)} refused the connection")
        return stream

    async def serve(
        self,
        address: Address,
        handler: StreamHandler,
        nursery: trio.Nursery,
        *,
        task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Accepts until cancelled; every stream runs `handler` in the caller's nursery."""
        bound = address if address[1] else (address[0], self._network.free_port())
        listener = LoopbackListener(self._own, self._turnstile)
        self._network.listeners[bound] = listener
        task_status.started(bound)
        try:
            async for stream, stay in listener.arriving:
                nursery.start_soon(self._run_session, listener, stream, stay, handler)
        finally:
            del self._network.listeners[bound]
            listener.arriving.close()

    async def _run_session(
        self,
        listener: LoopbackListener,
        stream: FrameStream,
        stay: trio.CancelScope,
        handler: StreamHandler,
    ) -> None:
        if stream.is_anonymous:
            stay.deadline = trio.current_time() + seconds(self._config.anonymous_life_us)
        try:
            with stay:
                await stream.send(_ACCEPTED)
                await handler(stream)
        except HiveError:
            return
        finally:
            listener.leave(stream, stay)
            await stream.abort()
