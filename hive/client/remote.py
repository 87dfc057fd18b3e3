"""The synchronous link to a running node's control socket."""

from __future__ import annotations

import math
import queue
import select
import time
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Any, Final

from hive.client.connections import (
    CALL_COUNT_MAX,
    CONNECT_PAUSE_S,
    CONNECT_S,
    Connection,
    Connections,
)
from hive.client.faults import is_from_signal_handler, silent
from hive.client.requests import (
    AS_OPERATOR,
    Credentials,
    is_long_poll,
    parse_response,
    request_line,
)
from hive.client.watching import STREAM_SILENCE_S, STREAM_VERB, Pages
from hive.errors import HiveError, TransportError

SILENCE_S = 20.0
"""After this long without a response, a second connection checks that the node is alive."""
PATIENCE_S_MAX: Final = 10**8
"""About three years; the operating system rejects much longer timeouts."""


class Remote:
    """Threads and signal handlers may share it. Deadlines are on `time.perf_counter`."""

    def __init__(
        self, path: Path, patience_s: float | None = None, credentials: Credentials = AS_OPERATOR
    ) -> None:
        """Raises `OSError` if no node listens. Without `patience_s`, calls wait while it lives."""
        self.connections = Connections(path)
        self._credentials = credentials
        self._patience_s = patience_s
        # A semaphore's own lock would deadlock a signal handler that interrupts its holder.
        self._slots: queue.SimpleQueue[None] = queue.SimpleQueue()
        for _ in range(CALL_COUNT_MAX):
            self._slots.put(None)
        self.connections.keep(self._connection(self._deadline()))

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        request = self._request_line(verb, arguments)
        deadline = self._deadline()
        takes_slot = not is_long_poll(verb, arguments)
        try:
            if takes_slot:
                self._slots.get(timeout=self._patience_s and min(self._patience_s, PATIENCE_S_MAX))
        except queue.Empty:
            raise silent() from None
        try:
            line = self._exchange(request, deadline)
        except (OSError, EOFError) as error:
            raise self.connections.explained(error) from error.__cause__
        finally:
            if takes_slot:
                self._slots.put(None)
        return parse_response(line)

    def stream(self, arguments: Mapping[str, Any]) -> Pages:
        """The pages of the change stream, on a connection of their own."""
        request = self._request_line(STREAM_VERB, arguments)
        try:
            connection = self._connection(math.inf)
            try:
                self.connections.discard_idle()  # a client that only watches then takes one slot
                self._send(connection, request, time.perf_counter() + STREAM_SILENCE_S)
                while True:
                    self._wait(connection.readable, time.perf_counter() + STREAM_SILENCE_S)
                    yield from map(parse_response, connection.receive())
            finally:
                self.connections.discard(connection)
        except (OSError, EOFError) as error:
            raise self.connections.explained(error) from error.__cause__

    def close(self) -> None:
        """Closes the connections and fails the calls in progress."""
        self.connections.close()

    def _request_line(self, verb: str, arguments: Mapping[str, Any]) -> bytes:
        return request_line(verb, arguments, self._credentials)

    def _deadline(self) -> float:
        return math.inf if self._patience_s is None else time.perf_counter() + self._patience_s

    def _exchange(self, request: bytes, deadline: float) -> bytes:
        connection = self.connections.take() or self._connection(deadline)
        lines: list[bytes] = []
        try:
            self._send(connection, request, deadline)
            while not lines:
                self._wait(connection.readable, deadline)
                lines = connection.receive()
        finally:
            if len(lines) == 1:
                self.connections.keep(connection)
            else:
                self.connections.discard(connection)
        return lines[0]

    def _connection(self, deadline: float) -> Connection:
        deadline = min(deadline, time.perf_counter() + CONNECT_S)
        while (connection := self.connections.take()) is None:
            if time.perf_counter() >= deadline:
                raise silent()
            time.sleep(CONNECT_PAUSE_S)
        return connection

    def _send(self, connection: Connection, request: bytes | memoryview, deadline: float) -> None:
        while request := connection.send(request):
            writable = select.poll()
            writable.register(connection.socket, select.POLLOUT)
            self._wait(writable, deadline)

    def _wait(self, ready: select.poll, deadline: float) -> None:
        """Returns when the socket is ready. Without a deadline, it waits while the node lives."""
        if deadline == math.inf:
            while not ready.poll(1_000 * SILENCE_S):
                if not responds(self.connections.path):
                    raise silent()
            return
        while (left_s := deadline - time.perf_counter()) > 0:
            if ready.poll(1_000 * min(left_s, SILENCE_S)):
                return
        raise silent()


def responds(path: Path) -> bool:
    """Whether the node responds to an empty request, which it rejects without any work."""
    try:
        with closing(Remote(path, SILENCE_S)) as link:
            link.call("", {})
    except (TransportError, OSError) as error:
        if is_from_signal_handler(error):
            raise
        return False
    except HiveError:
        pass
    return True
