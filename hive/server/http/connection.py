"""One accepted TCP connection, with a deadline on sending, and hypercorn's server for it."""

from __future__ import annotations

from typing import Final

import trio
from hypercorn.events import Event, RawData, Updated
from hypercorn.trio.tcp_server import TCPServer

SEND_S: Final = 10
"""How long a client may take to accept each `CHUNK_BYTES` of a response."""
CHUNK_BYTES: Final = 256 * 1_024


class Connection(trio.abc.HalfCloseableStream):
    """Hypercorn sends without a timeout and shielded from cancellation; this stream bounds it."""

    def __init__(self, stream: trio.SocketStream) -> None:
        self._stream = stream
        self.socket = stream.socket
        self.scope = trio.CancelScope()
        self.is_authenticated = False
        self.is_last_request = False
        """Ends the connection after the next response. A client that retries at once then waits
        in the accept queue, where it costs the node nothing."""

    def abort(self) -> None:
        """Closes the socket and cancels the tasks that serve it."""
        self.scope.cancel()
        self.socket.close()

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Aborts the connection if the client is gone or does not read."""
        view = memoryview(data)
        try:
            for first in range(0, len(view), CHUNK_BYTES):
                with trio.fail_after(SEND_S):
                    await self._stream.send_all(view[first : first + CHUNK_BYTES])
        except (trio.TooSlowError, trio.BrokenResourceError) as error:
            self.abort()
            raise trio.BrokenResourceError from error

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        return await self._stream.receive_some(max_bytes)

    async def wait_send_all_might_not_block(self) -> None:
        await self._stream.wait_send_all_might_not_block()

    async def send_eof(self) -> None:
        await self._stream.send_eof()

    async def aclose(self) -> None:
        await self._stream.aclose()


class HttpServer(TCPServer):
    """Hypercorn's server for one connection, with fewer sends and task switches per request."""

    _head = b""
    _idle_scope: trio.CancelScope | None = None

    async def protocol_send(self, event: Event) -> None:
        """Sends the head of a response of known length together with its body."""
        if isinstance(event, RawData):
            head, self._head = self._head, b""
            if not head and _is_head_before_body(event.data):
                self._head = event.data  # the body or the empty end of the message follows at once
            elif head or event.data:
                await super().protocol_send(RawData(head + event.data))
        elif isinstance(event, Updated):
            await self._set_idle(event.idle)
        else:
            await super().protocol_send(event)

    async def _set_idle(self, is_idle: bool) -> None:
        if self._idle_scope is None:
            await self.idle_task.stop()  # the timer that `run` starts for the first request
        else:
            self._idle_scope.cancel()
        self._idle_scope = trio.CancelScope()
        if is_idle:
            self._task_group.spawn(self._close_when_idle, self._idle_scope)

    async def _close_when_idle(self, scope: trio.CancelScope) -> None:
        with scope:
            await self._idle_timeout()


def _is_head_before_body(data: bytes) -> bool:
    return data.startswith(b"HTTP/1.1 200") and b"\r\ncontent-length:" in data
