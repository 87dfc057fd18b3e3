"""Bounds how many calls do one kind of work at once, when thousands may ask for it together.

The call queue alone is too little for that. A new call would wait behind all of them, and those
that waited for the same event, such as an index that opens, would then all run at once.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager
from weakref import WeakValueDictionary

import trio

from hive.node.concurrency import turns


class CallLimiter:
    """Admits `count` calls at a time, in order of arrival, and one of each agent."""

    def __init__(self, count: int) -> None:
        self._places = trio.Semaphore(count)
        self._locks: WeakValueDictionary[Hashable, trio.Lock] = WeakValueDictionary()

    @property
    def is_full(self) -> bool:
        return self._places.value == 0

    @asynccontextmanager
    async def admitted(self, agent: Hashable) -> AsyncIterator[None]:
        """The call gives up its turn, and queues for another once it is admitted."""
        turn = turns.current()
        was_running = turn is not None and turn.queue.pause(turn)
        async with self._locks.setdefault(agent, trio.Lock()), self._places:
            if turn and was_running:
                await turn.queue.rejoin(turn)
            yield
