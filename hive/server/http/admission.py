"""Counts an agent's HTTP request and its connection in `hive.node.concurrency.connections`."""

from __future__ import annotations

from typing import Final

from starlette.types import Scope

from hive.node.concurrency.connections import Use
from hive.node.concurrency.turns import Overloaded
from hive.node.node import Node
from hive.server.http.connection import Connection
from hive.server.http.direct import STREAM_PATH

WATCH_PATHS: Final = (STREAM_PATH, "/v1/changes")
_SCOPE_KEY: Final = "hive.admission"


class Admission:
    """A context manager around one request. Entering it raises `Overloaded` if there is no room."""

    def __init__(self, node: Node, agent: str, scope: Scope) -> None:
        self._slots = node.connections
        self._overload = node.calls.overload
        self._agent = agent
        self._connection: Connection = scope["state"]["connection"]
        self._is_watch = scope["path"] in WATCH_PATHS
        self._has_ended = False
        scope[_SCOPE_KEY] = self

    def __enter__(self) -> None:
        slots = self._slots
        connection = self._connection
        if not (connection.is_authenticated or slots.has_room(connection, self._agent, Use.CALL)):
            raise slots.refuse()
        try:
            slots.begin_request(self._agent, is_watch=self._is_watch)
        except Overloaded:
            if not self._is_watch:
                self._overload.note_lost()
            raise
        connection.is_last_request = not slots.has_room(connection, self._agent, Use.KEEP_ALIVE)
        slots.take(connection, self._agent)
        connection.is_authenticated = True
        connection.on_admitted(connection)

    def __exit__(self, *_: object) -> None:
        self._has_ended = True
        self._slots.end_request(self._agent, is_watch=self._is_watch)

    def start_waiting(self) -> None:
        if self._has_ended:  # an MCP tool runs in a task that can outlive its request
            return
        if not self._slots.has_room(self._connection, self._agent, Use.WAIT):
            raise self._slots.refuse()
        if not self._is_watch:
            self._slots.begin_request(self._agent, is_watch=True)
            self._slots.end_request(self._agent, is_watch=False)
            self._is_watch = True


def mark_idle(scope: Scope) -> None:
    """Counts a request as a watch, because it will mostly wait: a long poll or a stream.

    Raises `Overloaded` if the remaining slots are needed for calls, so call it before responding.
    """
    if admission := scope.get(_SCOPE_KEY):
        admission.start_waiting()
