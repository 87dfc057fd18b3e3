"""Wakes the tasks that wait for a recurring event, such as a commit."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final

import trio

from hive.node.concurrency import turns

CHECK_GAP_S: Final = 0.01
"""The least time between two checks of a condition, however busy the node is."""


class Signal:
    """It keeps no state: test the condition and call `wait` with no checkpoint between them."""

    def __init__(self) -> None:
        self._lot = trio.lowlevel.ParkingLot()
        self.count = 0
        """The notifications so far, for a waiter whose test has checkpoints."""

    def notify(self) -> None:
        """Wakes every task that waits now."""
        self.count += 1
        if self._lot:
            self._lot.unpark_all()

    async def wait(self, deadline: float = math.inf) -> None:
        """Returns at the next notification or at the deadline. A call holds no turn meanwhile."""
        with turns.waiting(), trio.move_on_at(deadline):
            await self._lot.park()

    async def wait_after(self, count: int, deadline: float = math.inf) -> None:
        """Like `wait`, but returns at once if it was notified since `count` was read."""
        if self.count == count:
            await self.wait(deadline)

    async def until(self, condition: Callable[[], object], deadline: float = math.inf) -> bool:
        """Tests the condition now and after notifications. False if the deadline came first."""
        while not condition():
            checked_at = trio.current_time()
            if checked_at >= deadline:
                return False
            await self.wait(deadline)
            await turns.sleep(max(0, checked_at + CHECK_GAP_S - trio.current_time()))
        return True
