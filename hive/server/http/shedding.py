"""Gives requests their connection slots, and bounds the calls in progress.

Overload is handled by `hive.node.concurrency.turns`. But clients that choose to wait there hold a
connection and a request body each, and another agent's call must still reach that queue. So once
half of the allowed calls are in progress, each agent is held to an equal share of that half.

Long polls, streams and routes without a token are not calls in progress. A task token counts for
its agent.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from starlette.types import Scope

from hive.node.concurrency.connections import ConnectionSlots, Use
from hive.node.concurrency.overload import OverloadDetector
from hive.node.concurrency.turns import Overloaded
from hive.server.http.connection import Connection

CALL_COUNT_MAX: Final = 1_024
CALL_COUNT_MIN: Final = 256
"""Between these bounds, the limit of calls in progress is the number of connection slots."""
_START_WAITING: Final = "hive.start_waiting"


class LoadShedder:
    """Counts the calls in progress of each agent."""

    def __init__(self, slots: ConnectionSlots, overload: OverloadDetector) -> None:
        self._slots = slots
        self._overload = overload
        self._count_max = min(CALL_COUNT_MAX, max(CALL_COUNT_MIN, slots.limit))
        self._counts = Counter[str]()
        self._total = 0

    @contextmanager
    def admitted(self, agent: str, scope: Scope) -> Iterator[None]:
        """Counts a call until the block ends or `mark_idle` is called. Raises `Overloaded`."""
        connection: Connection = scope["state"]["connection"]
        self._require_share(agent)
        self._take_slot(connection, agent)
        self._add(agent, 1)
        is_counted = True

        def start_waiting() -> None:
            nonlocal is_counted
            if is_counted:
                if not self._slots.has_room(connection, agent, Use.WAIT):
                    raise self._slots.refuse()
                is_counted = False
                self._add(agent, -1)

        scope[_START_WAITING] = start_waiting
        try:
            yield
        finally:
            if is_counted:
                is_counted = False
                self._add(agent, -1)

    def _require_share(self, agent: str) -> None:
        busy_count = self._count_max // 2
        own = self._counts[agent]
        if self._total >= busy_count and own and own >= (share := busy_count // len(self._counts)):
            self._overload.note_lost()
            message = f"the node is overloaded, and allows each agent {share or 1} calls at once"
            raise Overloaded(message, is_over_share=True)
        if self._total >= self._count_max:
            self._overload.note_lost()
            raise Overloaded("the node is overloaded")

    def _take_slot(self, connection: Connection, agent: str) -> None:
        if not (connection.is_authenticated or self._slots.has_room(connection, agent, Use.CALL)):
            raise self._slots.refuse()
        connection.is_last_request = not self._slots.has_room(connection, agent, Use.KEEP_ALIVE)
        self._slots.take(connection, agent)
        connection.is_authenticated = True
        connection.on_admitted(connection)

    def _add(self, agent: str, count: int) -> None:
        self._total += count
        self._counts[agent] += count
        if not self._counts[agent]:
            del self._counts[agent]


def mark_idle(scope: Scope) -> None:
    """Stops counting a request that will mostly wait: a long poll or a stream.

    Raises `Overloaded` if the remaining slots are needed for calls, so call it before responding.
    """
    start_waiting: Callable[[], None] | None = scope.get(_START_WAITING)
    if start_waiting:
        start_waiting()
