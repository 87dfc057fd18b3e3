"""Shares a number of bytes among agents.

An agent holds at most its share, or one reservation of any size. Agents get free bytes in turn.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Hashable
from typing import Final

import trio

from hive.node.concurrency.turns import Overloaded

HANG_UP_S: Final = 1.0
"""How often a waiting call checks whether its client has gone."""


class Reservation:
    """The bytes of one call."""

    def __init__(self, budget: ByteBudget, agent: Hashable) -> None:
        self.budget = budget
        self.agent = agent
        self.size = 0
        self.is_on_disk = False
        """It then counts only against its agent's share."""


class ByteBudget:
    def __init__(self, total_bytes: int, share_bytes: int) -> None:
        self._total_bytes = total_bytes
        self._share_bytes = share_bytes
        self.held_bytes = 0
        self._held = Counter[Hashable]()
        self._waiting: dict[Hashable, dict[Reservation, tuple[int, trio.Event]]] = {}
        """By agent, with the one that was served last at the end: the bytes that calls wait for."""
        self._changes = trio.lowlevel.ParkingLot()

    @property
    def waiting_count(self) -> int:
        return sum(map(len, self._waiting.values()))

    async def await_others(self, held: Reservation) -> None:
        """Returns once another agent waits for the budget, and not for its own share."""
        while not self._delays_others(held):
            await self._changes.park()

    def _delays_others(self, held: Reservation) -> bool:
        return any(
            self._fits_share(waiting, size)
            for agent, calls in self._waiting.items()
            if agent != held.agent
            for waiting, (size, _) in calls.items()
        )

    async def reserve(
        self, held: Reservation, size: int, is_gone: Callable[[], bool] | None
    ) -> None:
        """Waits for room. Raises `Overloaded` if the client has gone."""
        granted = trio.Event()
        self._waiting.setdefault(held.agent, {})[held] = size, granted
        try:
            self._grant()
            while not granted.is_set():
                with trio.move_on_after(HANG_UP_S if is_gone else math.inf):
                    await granted.wait()
                if is_gone and is_gone():
                    raise Overloaded("the client closed its connection while the call waited")
        finally:
            if not granted.is_set():
                self._stop_waiting(held)

    def try_reserve(self, held: Reservation, size: int) -> bool:
        """Raises a reservation to this size, if both the budget and its agent's share have room."""
        fits_budget = self.held_bytes - held.size + size <= self._total_bytes
        if not (fits_budget and self._fits_share(held, size)):
            return False
        self._resize(held, size)
        return True

    def shrink(self, held: Reservation, size: int) -> None:
        if size < held.size:
            self._resize(held, size)
            self._grant()

    def note_on_disk(self, held: Reservation) -> None:
        """Gives its bytes to the other agents. It can only shrink from now on."""
        self.held_bytes -= held.size
        held.is_on_disk = True
        self._grant()

    def _fits_share(self, held: Reservation, size: int) -> bool:
        own_others = self._held[held.agent] - held.size
        return not own_others or own_others + size <= self._share_bytes

    def _resize(self, held: Reservation, size: int) -> None:
        if not held.is_on_disk:
            self.held_bytes += size - held.size
        self._held[held.agent] += size - held.size
        held.size = size
        if not self._held[held.agent]:
            del self._held[held.agent]

    def _grant(self) -> None:
        """A call that does not fit holds up nobody, because it may be waiting for a slow client."""
        for agent, calls in list(self._waiting.items()):
            for held, (size, granted) in list(calls.items()):
                if self.try_reserve(held, size):
                    self._waiting[agent] = self._waiting.pop(agent)
                    self._stop_waiting(held)
                    granted.set()
        self._changes.unpark_all()

    def _stop_waiting(self, held: Reservation) -> None:
        del self._waiting[held.agent][held]
        if not self._waiting[held.agent]:
            del self._waiting[held.agent]
