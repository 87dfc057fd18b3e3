"""Lets callers ask a background task for one more round of its work, and wait for the outcome."""

from __future__ import annotations

import math

import trio

from hive.node.concurrency.signal import Signal


class Rounds:
    """Requests that arrive before a round starts share it."""

    def __init__(self) -> None:
        self._started = 0
        self._finished = 0
        self._succeeded = 0
        self._due_s = math.inf
        self._scheduled = Signal()
        self._done = Signal()

    def schedule(self, at_s: float) -> None:
        """Makes the next round start by this time."""
        self._due_s = min(self._due_s, at_s)
        self._scheduled.notify()

    def request(self) -> int:
        """Makes the next round start at once, and returns its number."""
        self.schedule(-math.inf)
        return self._started + 1

    async def wait(self, number: int, deadline: float) -> bool:
        """Waits for the end of a round. True if it or a later one succeeded."""
        while self._finished < number and trio.current_time() < deadline:
            await self._done.wait(deadline)
        return self._succeeded >= number

    async def next(self) -> int:
        """For the task: waits until a round is due, and returns its number."""
        while trio.current_time() < self._due_s:
            await self._scheduled.wait(self._due_s)
        self._due_s = math.inf
        self._started += 1
        return self._started

    def finish(self, number: int, *, is_success: bool) -> None:
        self._finished = number
        if is_success:
            self._succeeded = number
        self._done.notify()
