"""Accepts connections while a listener has room for pending ones.

A connection is pending until it has a slot (see `hive.node.concurrency.connections`). When too many
are, new clients wait in the kernel's queue. Closing them instead would reset their requests. Only a
client that keeps others waiting by its silence is evicted.
"""

from __future__ import annotations

import fcntl
import socket
from collections.abc import Callable
from typing import Final, Protocol

import trio

from hive.node.reporting.logs import Log

RETRY_S: Final = 0.05


class PendingClient(Protocol):
    """A connection without a slot."""

    def is_stalled(self) -> bool:
        """Whether the client has had enough time to send a request."""

    def evict(self) -> None:
        """Closes the connection."""


class PendingClients:
    """The pending connections of one listener. `name` starts the names of its log events."""

    def __init__(self, limit: int, log: Log, name: str, descriptor_min: int) -> None:
        self._descriptor_min = descriptor_min
        self._limit = limit
        self._log = log
        self._name = name
        self._clients: dict[PendingClient, None] = {}
        self._removed = trio.Event()

    def __contains__(self, client: PendingClient) -> bool:
        return client in self._clients

    @property
    def is_crowded(self) -> bool:
        """Whether over half of the room is taken."""
        return 2 * len(self._clients) > self._limit

    def discard(self, client: PendingClient) -> None:
        """Call this when a connection gets a slot or ends."""
        self._clients.pop(client, None)
        self._removed.set()

    def readmit(self, client: PendingClient) -> bool:
        """Takes back a connection that has returned its slot. False if there is no room."""
        has_room = len(self._clients) < self._limit or self._evict_stalled()
        if has_room:
            self._clients[client] = None
        return has_room

    async def accept(
        self, listening: socket.socket, start: Callable[[trio.SocketStream], PendingClient]
    ) -> None:
        """Passes new connections to `start`, until cancelled."""
        listening.setblocking(False)
        while True:
            await trio.lowlevel.wait_readable(listening)
            await self._make_room()
            try:
                # Trio's listener accepts one connection in each pass of the event loop. Under load,
                # calls would then grow old in the kernel's queue, where they cannot be ordered.
                while len(self._clients) < self._limit:
                    accepted = trio.socket.from_stdlib_socket(self._moved(listening.accept()[0]))
                    self._clients[start(trio.SocketStream(accepted))] = None
            except BlockingIOError, ConnectionAbortedError:
                continue
            except OSError as error:
                self._log.write("warning", f"{self._name}_accept_failed", reason=str(error))
                await trio.sleep(RETRY_S)

    def _moved(self, accepted: socket.socket) -> socket.socket:
        """The same connection, with a descriptor that no peer could have used."""
        if accepted.fileno() >= self._descriptor_min:
            return accepted
        try:
            descriptor = fcntl.fcntl(accepted, fcntl.F_DUPFD_CLOEXEC, self._descriptor_min)
        except OSError:  # files have taken those numbers, and a low one works too
            return accepted
        with accepted:
            return socket.socket(accepted.family, accepted.type, fileno=descriptor)

    async def _make_room(self) -> None:
        while len(self._clients) >= self._limit:
            if not self._evict_stalled():
                self._removed = trio.Event()
                with trio.move_on_after(RETRY_S):
                    await self._removed.wait()

    def _evict_stalled(self) -> bool:
        stalled = next((client for client in self._clients if client.is_stalled()), None)
        if stalled is None:
            return False
        self._log.write("warning", f"{self._name}_connection_limit", count=self._limit)
        self.discard(stalled)
        stalled.evict()
        return True
