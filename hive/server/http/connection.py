"""One accepted TCP connection, with a deadline on sending, and hypercorn's server for it."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final, cast

import trio
from hypercorn.events import Event, RawData, Updated
from hypercorn.trio.tcp_server import TCPServer

from hive.batches import batched
from hive.server.hangup import has_hung_up, is_readable, silence_s
from hive.server.http.direct import RECEIVE_BYTES, DirectServer

SEND_S: Final = 10
"""How long a client may take to accept each `CHUNK_BYTES` of a response."""
CHUNK_BYTES: Final = 256 * 1_024
SILENT_S: Final = 1
PENDING_S: Final = 5
"""While others wait to be accepted, a client has `SILENT_S` to send a request's head or to begin
TLS, and `PENDING_S` to show a valid token."""
_TLS_HANDSHAKE: Final = b"\x16"


class Connection(trio.abc.HalfCloseableStream):
    """Hypercorn sends without a timeout and shielded from cancellation; this stream bounds it."""

    def __init__(
        self, stream: trio.SocketStream, on_admitted: Callable[[Connection], None]
    ) -> None:
        self._stream = stream
        self.socket = stream.socket
        self.scope = trio.CancelScope()
        self.on_stopping: list[Callable[[], None]] = []
        """The listeners that are told when the node stops, such as its `DirectServer`."""
        self.on_admitted = on_admitted
        """Tells the listener that the connection has a slot."""
        self.is_authenticated = False
        """A request with a valid token was admitted, so the connection is never evicted."""
        self.is_draining = False
        """The node is about to stop, so the client should not reuse the connection."""
        self.is_last_request = False
        """Ends the connection after the next response. A client that retries at once then waits
        in the accept queue, where it costs the node nothing."""
        self._accepted_at = trio.current_time()
        self._has_spoken = False

    def close_when_idle(self) -> None:
        for listener in self.on_stopping:
            listener()

    def is_stalled(self) -> bool:
        """Whether the client has had enough time to send a request with a token."""
        if self.is_authenticated:
            return False
        age_s = trio.current_time() - self._accepted_at
        if self._has_spoken or is_readable(self.socket):
            return age_s >= PENDING_S
        return max(age_s, silence_s(self.socket)) >= SILENT_S

    def evict(self) -> None:
        """Makes room for a new client."""
        self.abort()

    def has_hung_up(self) -> bool:
        """Whether the client has closed the connection."""
        return has_hung_up(self.socket)

    def abort(self) -> None:
        """Closes the socket and cancels the tasks that serve it."""
        self.scope.cancel()
        self.socket.close()

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        """Aborts the connection if the client is gone or does not read."""
        view = memoryview(data)
        with suppress(OSError):  # saves a timer and a task switch if the socket has room
            view = view[os.write(self.socket.fileno(), view[:CHUNK_BYTES]) :]
        try:
            for part in batched(view, CHUNK_BYTES):
                with trio.fail_after(SEND_S):
                    await self._stream.send_all(part)
        except (trio.TooSlowError, trio.BrokenResourceError) as error:
            self.abort()
            raise trio.BrokenResourceError from error

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        while not self._has_spoken:
            # No task switch may come between reading and noting it, or `is_stalled` would be wrong.
            try:
                data = os.read(self.socket.fileno(), max_bytes or RECEIVE_BYTES)
            except BlockingIOError:
                await trio.lowlevel.wait_readable(self.socket)
            except OSError as error:
                raise trio.BrokenResourceError from error
            else:
                self._has_spoken = data.startswith(_TLS_HANDSHAKE) or b"\n\r\n" in data
                await trio.lowlevel.checkpoint()
                return data
        return await self._stream.receive_some(max_bytes)

    async def wait_send_all_might_not_block(self) -> None:
        await self._stream.wait_send_all_might_not_block()

    async def send_eof(self) -> None:
        await self._stream.send_eof()

    async def aclose(self) -> None:
        await self._stream.aclose()


class HttpServer(TCPServer):
    """Hypercorn's server for one connection, with fewer sends and task switches per request.

    A `DirectServer` has the connection first, for as long as the requests are plain.
    """

    _head = b""
    _idle_scope: trio.CancelScope | None = None

    async def run(self) -> None:
        """Sets up hypercorn only if it is needed, because that doubles the cost of a refusal."""
        connection: Connection = self.state["connection"]
        is_tls = isinstance(self.stream, trio.SSLStream)
        try:
            if is_tls:
                with trio.fail_after(self.config.ssl_handshake_timeout):
                    await self.stream.do_handshake()
            scope = {
                "client": connection.socket.getpeername()[:2],
                "server": connection.socket.getsockname()[:2],
                "state": self.state,
                "scheme": "https" if is_tls else "http",
                "root_path": "",
            }
        except OSError, trio.BrokenResourceError, trio.TooSlowError:
            return  # the client has gone, or does not speak TLS
        self._direct = DirectServer(self.stream, cast("Any", self.app).app, self.config, scope)
        connection.on_stopping.append(self._direct.stop)
        if self.context.terminated.is_set():
            return
        if await self._direct.serve():
            await super().run()
        else:
            await self._close()

    async def _read_data(self) -> None:
        await self.idle_task.stop()  # the timer that `run` starts for the first request
        self._close_if_idle_until(self._direct.idle_deadline)
        await self.protocol.handle(RawData(self._direct.unread))
        await super()._read_data()

    async def protocol_send(self, event: Event) -> None:
        """Sends the head of a response of known length together with its body."""
        if isinstance(event, RawData):
            head, self._head = self._head, b""
            if not head and _is_head_before_body(event.data):
                self._head = event.data  # the body or the empty end of the message follows at once
            elif head or event.data:
                await super().protocol_send(RawData(head + event.data))
        elif isinstance(event, Updated):
            if self._idle_scope:
                self._idle_scope.cancel()
            if event.idle:
                self._close_if_idle_until(trio.current_time() + self.config.keep_alive_timeout)
        else:
            await super().protocol_send(event)

    def _close_if_idle_until(self, deadline: float) -> None:
        self._idle_scope = trio.CancelScope()
        self._task_group.spawn(self._close_when_idle, self._idle_scope, deadline)

    async def _close_when_idle(self, scope: trio.CancelScope, deadline: float) -> None:
        with scope:
            with trio.move_on_at(deadline):
                await self.context.terminated.wait()
            with trio.CancelScope(shield=True):
                await self._initiate_server_close()


def _is_head_before_body(data: bytes) -> bool:
    return data.startswith(b"HTTP/1.1 200") and b"\r\ncontent-length:" in data
