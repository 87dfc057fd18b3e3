"""A synchronous connection to a running node's control socket."""

from __future__ import annotations

import contextlib
import select
import socket
import struct
import threading
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Any, Final

from hive.client.faults import closed, closed_early, lost, silent
from hive.client.requests import AS_OPERATOR, Credentials, parse_response, request_line
from hive.client.watching import STREAM_SILENCE_S, STREAM_VERB, Pages
from hive.errors import HiveError, TransportError
from hive.node import clocks
from hive.wire.clock import SECOND_US

CONNECT_S: Final = 5
SILENCE_S = 20.0
"""After this long without a response, a second connection checks that the node is alive."""
PATIENCE_S_MAX: Final = 10**8
"""About three years; the operating system rejects much longer timeouts."""
CHUNK_BYTES: Final = 256 * 1024


class Remote:
    """One connection, reopened when needed. Threads that share it take turns."""

    def __init__(
        self, path: Path, patience_s: float | None = None, credentials: Credentials = AS_OPERATOR
    ) -> None:
        """`patience_s` bounds each call, its turn included; None waits while the node lives."""
        self._path = path
        self._credentials = credentials
        self._patience_s = patience_s
        self._buffer = bytearray()
        self._turn = threading.Lock()
        self._is_stale = False
        self._is_closed = False
        self._streams: set[socket.socket] = set()
        self._socket = self._connected()

    def _connected(self) -> socket.socket:
        made = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            # With `settimeout`, a full accept queue would fail at once instead of waiting.
            made.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", CONNECT_S, 0))
            made.connect(str(self._path))
        except BlockingIOError:
            made.close()
            raise silent() from None
        except BaseException:
            made.close()
            raise
        return made

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        request = self._request_line(verb, arguments)
        until_us = _in_us(self._patience_s)
        if not self._turn.acquire(timeout=-1 if until_us is None else _left_s(until_us)):
            raise silent()
        try:
            line = self._exchange(request, until_us)
        finally:
            self._turn.release()
        if not line:
            raise self._broken("the node closed the connection", "see the node's log")
        return parse_response(line)

    def stream(self, arguments: Mapping[str, Any]) -> Pages:
        """The pages of the change stream, on a connection of their own."""
        self._disconnect_if_idle()
        try:
            with self._connected() as connection, connection.makefile("rb") as lines:
                self._streams.add(connection)
                try:
                    if self._is_closed:
                        raise closed()
                    connection.settimeout(STREAM_SILENCE_S)
                    connection.sendall(self._request_line(STREAM_VERB, arguments))
                    while (line := lines.readline()).endswith(b"\n"):
                        yield parse_response(line)
                finally:
                    self._streams.remove(connection)
        except OSError as error:
            raise lost(str(error)) from None

    def _request_line(self, verb: str, arguments: Mapping[str, Any]) -> bytes:
        return request_line(verb, arguments, self._credentials)

    def _disconnect_if_idle(self) -> None:
        """A client that only watches then takes one of the node's connections, not two."""
        if self._turn.acquire(blocking=False):
            self._is_stale = True
            self._socket.close()
            self._turn.release()

    def _exchange(self, request: bytes, until_us: int | None) -> bytes:
        """The response line; empty if the node closed the connection."""
        if self._is_closed:
            raise closed()
        try:
            is_stale = self._is_stale or is_hung_up(self._socket)
            self._is_stale = True
            if is_stale:
                self._reconnect()
            self._socket.settimeout(_left_s(until_us))
            with contextlib.suppress(ConnectionError):  # a node that closed may have said why
                self._socket.sendall(request)
            line = self._line(until_us)
        except TimeoutError:
            raise silent() from None
        except (OSError, ValueError) as error:  # ValueError: another thread closed the socket
            raise (closed_early() if self._is_closed else lost(str(error))) from None
        self._is_stale = not line
        return line

    def _reconnect(self) -> None:
        """Discards the connection, on which an abandoned response may still arrive."""
        self._socket.close()
        self._buffer.clear()
        self._socket = self._connected()
        if self._is_closed:  # meanwhile, by another thread
            self._socket.close()

    def _line(self, until_us: int | None) -> bytes:
        """The next line, or b"" at the end of the stream; raises `TimeoutError`."""
        searched = 0
        while (end := self._buffer.find(b"\n", searched)) < 0:
            searched = len(self._buffer)
            self._socket.settimeout(_left_s(until_us))
            try:
                chunk = self._socket.recv(CHUNK_BYTES)
            except TimeoutError:
                if until_us is None and responds(self._path):
                    continue
                raise
            if not chunk:
                return b""
            self._buffer += chunk
        line = bytes(self._buffer[:end])
        del self._buffer[: end + 1]
        return line

    def _broken(self, why: str, hint: str) -> TransportError:
        if self._is_closed:
            return closed_early()
        return TransportError(why, hint=hint)

    def close(self) -> None:
        """Closes the connection and fails any call in progress."""
        self._is_closed = True
        for connection in (self._socket, *self._streams):
            with contextlib.suppress(OSError):  # the node was first
                connection.shutdown(socket.SHUT_RDWR)
        self._socket.close()


def _in_us(patience_s: float | None) -> int | None:
    """The deadline on the monotonic clock."""
    if patience_s is None:
        return None
    return clocks.read().monotonic_us + round(min(patience_s, PATIENCE_S_MAX) * SECOND_US)


def _left_s(until_us: int | None) -> float:
    """How long to wait for the next bytes; never 0, which would mean not to wait for any."""
    if until_us is None:
        return SILENCE_S
    return max(until_us - clocks.read().monotonic_us, 1) / SECOND_US


def responds(path: Path) -> bool:
    """Whether the node responds to an empty request, which it rejects without any work."""
    try:
        with closing(Remote(path, SILENCE_S)) as link:
            link.call("", {})
    except TransportError, OSError:
        return False
    except HiveError:
        pass
    return True


def is_hung_up(idle: socket.socket) -> bool:
    """Whether the node has closed an idle connection."""
    poll = select.poll()
    poll.register(idle, select.POLLIN)
    return bool(poll.poll(0))
