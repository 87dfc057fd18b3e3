"""Keeps calls in progress from taking every HTTP connection.

Overload is handled by `hive.node.concurrency.turns`. But clients that choose to wait there hold a
connection each, and another agent's call must still reach that queue.

An agent's share is 128 calls divided by the number of agents with calls in progress, and at least
one. Long polls, streams and routes without a token do not count. A task token counts for its agent.
The control socket does not shed calls: it is limited to 256 connections, with one call each.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from starlette.types import Scope

from hive.node.concurrency.turns import Overloaded

BUSY_COUNT: Final = 128
"""With this many calls in progress, each agent is held to an equal share of them."""
FULL_COUNT: Final = 224
"""With this many, every call is refused. It is below the connection limit, so that clients get
a response rather than a reset."""
_RELEASE: Final = "hive.release_load"


class LoadShedder:
    """Counts the calls in progress of each agent."""

    def __init__(self) -> None:
        self._counts = Counter[str]()
        self._total = 0

    @contextmanager
    def admitted(self, agent: str, scope: Scope) -> Iterator[None]:
        """Counts a call until the block ends or `mark_idle` is called. Raises `Overloaded`."""
        own = self._counts[agent]
        if self._total >= BUSY_COUNT and own and own >= (share := BUSY_COUNT // len(self._counts)):
            message = f"the node is overloaded, and allows each agent {share or 1} calls at once"
            raise Overloaded(message, is_over_share=True)
        if self._total >= FULL_COUNT:
            raise Overloaded("the node is overloaded")
        self._add(agent, 1)
        scope[_RELEASE] = [lambda: self._add(agent, -1)]
        try:
            yield
        finally:
            mark_idle(scope)

    def _add(self, agent: str, count: int) -> None:
        self._total += count
        self._counts[agent] += count
        if not self._counts[agent]:
            del self._counts[agent]


def mark_idle(scope: Scope) -> None:
    """Stops counting a request that will mostly wait: a long poll or a stream."""
    pending: list[Callable[[], None]] = scope.get(_RELEASE, [])  # shared by copies of the scope
    while pending:
        pending.pop()()
