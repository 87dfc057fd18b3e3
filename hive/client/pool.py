"""Async connections to the control socket, for asyncio and trio.

Requests have no ids, so each call has a connection to itself. A cancelled call closes its
connection, because its response would otherwise be read by the next call.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import anyio
from anyio.abc import SocketAttribute, SocketStream
from anyio.streams.buffered import BufferedByteReceiveStream

from hive.client import remote
from hive.client.faults import closed, closed_early, lost, silent
from hive.client.requests import Credentials, parse_response, request_line
from hive.client.watching import STREAM_SILENCE_S, STREAM_VERB, AsyncPages

CONNECTION_COUNT_MAX: Final = 32
IDLE_COUNT_MAX: Final = 8


class SocketPool:
    """Up to `CONNECTION_COUNT_MAX` calls run at once; further ones wait."""

    def __init__(self, path: Path, credentials: Credentials) -> None:
        self._path = path
        self._credentials = credentials
        self._slots = anyio.Semaphore(CONNECTION_COUNT_MAX, fast_acquire=True)
        self._idle: list[SocketStream] = []
        self._calls: set[anyio.CancelScope] = set()
        self._streams: set[SocketStream] = set()
        self._is_closed = False

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        if self._is_closed:
            raise closed()
        request = request_line(verb, arguments, self._credentials)
        with anyio.CancelScope() as scope:
            self._calls.add(scope)
            try:
                async with self._slots:
                    return parse_response(await self._exchange(request))
            except (OSError, anyio.BrokenResourceError, anyio.EndOfStream) as error:
                raise lost(str(error) or "the node closed it") from None
            finally:
                self._calls.remove(scope)
        raise closed_early()

    async def stream(self, arguments: Mapping[str, Any]) -> AsyncPages:
        """The pages of the change stream, on a connection of their own."""
        if self._is_closed:
            raise closed()
        try:
            stream = await self._connection()
            self._streams.add(stream)
            try:
                await stream.send(request_line(STREAM_VERB, arguments, self._credentials))
                lines = BufferedByteReceiveStream(stream)
                while not self._is_closed:
                    with anyio.fail_after(STREAM_SILENCE_S):
                        line = await lines.receive_until(b"\n", sys.maxsize)
                    yield parse_response(line)
            finally:
                self._streams.discard(stream)
                await stream.aclose()
        except (
            OSError,
            anyio.BrokenResourceError,
            anyio.ClosedResourceError,
            anyio.IncompleteRead,
        ) as error:
            raise lost(str(error) or "the stream ended") from None

    async def aclose(self) -> None:
        """Closes every connection; calls in progress raise `TransportError`."""
        self._is_closed = True
        for scope in self._calls:
            scope.cancel()
        while self._streams:
            await anyio.aclose_forcefully(self._streams.pop())
        while self._idle:
            await anyio.aclose_forcefully(self._idle.pop())

    async def _exchange(self, request: bytes) -> bytes:
        stream, line = await self._connection(), b""
        try:
            with suppress(anyio.BrokenResourceError):  # a node that closed may have said why
                await stream.send(request)
            line = await self._line(stream)
        finally:
            if line and len(self._idle) < IDLE_COUNT_MAX and not self._is_closed:
                self._idle.append(stream)
            else:
                await anyio.aclose_forcefully(stream)
        return line

    async def _connection(self) -> SocketStream:
        while self._idle:
            stream = self._idle.pop()
            if not remote.is_hung_up(stream.extra(SocketAttribute.raw_socket)):
                return stream
            await anyio.aclose_forcefully(stream)
        return await anyio.connect_unix(self._path)

    async def _line(self, stream: SocketStream) -> bytes:
        chunks = [b""]
        while not chunks[-1].endswith(b"\n"):
            with anyio.move_on_after(remote.SILENCE_S) as waiting:
                chunks.append(await stream.receive(remote.CHUNK_BYTES))
            if waiting.cancelled_caught and not await anyio.to_thread.run_sync(
                remote.responds, self._path, abandon_on_cancel=True
            ):
                raise silent()
        return b"".join(chunks)
