"""Connections to the control socket, for the sync and async clients alike.

Requests have no ids, so each call has a connection to itself. An interrupted call closes its
connection, because its response would otherwise be read by the next call.

Nothing here waits or takes a lock, and no connection belongs to a thread or an event loop. So a
signal handler can make a call in the middle of another one, and each call may use a new loop.
"""

from __future__ import annotations

import select
import socket
from contextlib import suppress
from pathlib import Path
from typing import Final

from hive.client.faults import closed, closed_early, is_from_signal_handler, lost
from hive.errors import TransportError

CALL_COUNT_MAX: Final = 32
"""A client runs so many calls at once, besides long polls. Further ones wait."""
IDLE_COUNT_MAX: Final = 8
CHUNK_BYTES: Final = 256 * 1024
CONNECT_S: Final = 5
CONNECT_PAUSE_S: Final = 0.02
"""The pause between attempts while the node's accept queue is full."""


class Connection:
    """A socket that never blocks. The caller waits until it is ready."""

    def __init__(self, path: Path) -> None:
        """Raises `OSError`; `BlockingIOError` means that the node's accept queue is full."""
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            self.socket.setblocking(False)
            self.socket.connect(str(path))
        except BaseException:
            self.socket.close()
            raise
        self.readable = select.poll()
        self.readable.register(self.socket, select.POLLIN)
        self._buffer = bytearray()

    def send(self, request: bytes | memoryview) -> bytes | memoryview:
        """Sends as much as the socket takes, and returns the rest. Raises `OSError`."""
        try:
            return memoryview(request)[self.socket.send(request) :]
        except BlockingIOError:
            return request
        except ConnectionError:  # a node that closed may have said why
            return b""

    def receive(self) -> list[bytes]:
        """The lines that the new bytes complete. Raises `OSError` or `EOFError`."""
        try:
            chunk = self.socket.recv(CHUNK_BYTES)
        except BlockingIOError:
            return []
        if not chunk:
            raise EOFError
        *lines, rest = chunk.split(b"\n")
        if lines and self._buffer:
            lines[0] = b"".join((self._buffer, lines[0]))
            self._buffer = bytearray()
        self._buffer += rest
        return lines


class Connections:
    """One client's connections, of which it keeps a few between calls."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.is_closed = False
        self._idle: list[Connection] = []
        self._open: set[Connection] = set()

    def take(self) -> Connection | None:
        """An idle or new connection; None while the accept queue is full. Raises `OSError`."""
        if self.is_closed:
            raise closed()
        while connection := self._pop_idle():
            if not connection.readable.poll(0):  # or else the node has closed it
                return connection
            self.discard(connection)
        try:
            connection = Connection(self.path)
        except BlockingIOError:
            return None
        self._open.add(connection)
        if self.is_closed:  # meanwhile, by another thread
            self.discard(connection)
            raise closed()
        return connection

    def keep(self, connection: Connection) -> None:
        """Takes back a connection on which no response is due."""
        if len(self._idle) >= IDLE_COUNT_MAX:
            self.discard(connection)
            return
        self._idle.append(connection)
        if self.is_closed:
            self.discard_idle()

    def discard(self, connection: Connection) -> None:
        self._open.discard(connection)
        connection.socket.close()

    def discard_idle(self) -> None:
        while connection := self._pop_idle():
            self.discard(connection)

    def _pop_idle(self) -> Connection | None:
        try:
            return self._idle.pop()
        except IndexError:
            return None

    def close(self) -> None:
        """Fails the calls in progress, each of which then closes its own connection."""
        self.is_closed = True
        for connection in self._open.copy():
            with suppress(OSError):  # the node or the call was first
                connection.socket.shutdown(socket.SHUT_RDWR)
        self.discard_idle()

    def explained(self, error: OSError | EOFError) -> Exception:
        """The error for the caller, when a connection has failed with this one."""
        if is_from_signal_handler(error):
            return error
        if self.is_closed:
            return closed_early()
        if isinstance(error, EOFError):
            return TransportError("the node closed the connection", hint="see the node's log")
        return lost(str(error))


def is_hung_up(idle: socket.socket) -> bool:
    """Whether the node has closed an idle connection."""
    poll = select.poll()
    poll.register(idle, select.POLLIN)
    return bool(poll.poll(0))
