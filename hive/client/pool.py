"""The asynchronous link to a running node's control socket, for asyncio and trio."""

from __future__ import annotations

import socket
from collections.abc import Awaitable, Callable, Mapping
from contextlib import nullcontext
from typing import Any

import anyio
from anyio.lowlevel import checkpoint_if_cancelled

from hive.client import remote
from hive.client.connections import (
    CALL_COUNT_MAX,
    CONNECT_PAUSE_S,
    CONNECT_S,
    Connection,
    Connections,
)
from hive.client.faults import silent
from hive.client.loops import Slots
from hive.client.requests import Credentials, is_long_poll, parse_response, request_line
from hive.client.watching import STREAM_SILENCE_S, STREAM_VERB, AsyncPages


class SocketPool:
    """Tasks of any event loop may share it. A call waits as long as the node lives."""

    def __init__(self, connections: Connections, credentials: Credentials) -> None:
        self._connections = connections
        self._credentials = credentials
        self._slots = Slots(CALL_COUNT_MAX)

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        request = request_line(verb, arguments, self._credentials)
        await checkpoint_if_cancelled()
        try:
            async with nullcontext() if is_long_poll(verb, arguments) else self._slots:
                line = await self._exchange(request)
        except (OSError, EOFError) as error:
            raise self._connections.explained(error) from error.__cause__
        return parse_response(line)

    async def stream(self, arguments: Mapping[str, Any]) -> AsyncPages:
        """The pages of the change stream, on a connection of their own."""
        request = request_line(STREAM_VERB, arguments, self._credentials)
        try:
            connection = await self._connection()
            try:
                await self._send(connection, request)
                while True:
                    with anyio.move_on_after(STREAM_SILENCE_S) as waiting:
                        await anyio.wait_readable(connection.socket)
                    if waiting.cancelled_caught:
                        raise silent()
                    for line in connection.receive():
                        yield parse_response(line)
            finally:
                self._connections.discard(connection)
        except (OSError, EOFError) as error:
            raise self._connections.explained(error) from error.__cause__

    def close(self) -> None:
        """Closes the connections and fails the calls in progress."""
        self._connections.close()

    async def aclose(self) -> None:
        self.close()

    async def _exchange(self, request: bytes) -> bytes:
        connection = self._connections.take() or await self._connection()
        lines: list[bytes] = []
        try:
            await self._send(connection, request)
            while not lines:
                await self._wait(anyio.wait_readable, connection)
                lines = connection.receive()
        finally:
            if len(lines) == 1:
                self._connections.keep(connection)
            else:
                self._connections.discard(connection)
        return lines[0]

    async def _connection(self) -> Connection:
        with anyio.move_on_after(CONNECT_S):
            while True:
                if connection := self._connections.take():
                    return connection
                await anyio.sleep(CONNECT_PAUSE_S)
        raise silent()

    async def _send(self, connection: Connection, request: bytes | memoryview) -> None:
        while request := connection.send(request):
            await self._wait(anyio.wait_writable, connection)

    async def _wait(
        self, until_ready: Callable[[socket.socket], Awaitable[None]], connection: Connection
    ) -> None:
        while True:
            with anyio.move_on_after(remote.SILENCE_S):
                return await until_ready(connection.socket)
            if not await self._responds():
                raise silent()

    async def _responds(self) -> bool:
        """Like `remote.responds`."""
        connection = await self._connection()
        try:
            connection.send(request_line("", {}, self._credentials))
            with anyio.move_on_after(remote.SILENCE_S) as waiting:
                await anyio.wait_readable(connection.socket)
            return not waiting.cancelled_caught
        finally:
            self._connections.discard(connection)
