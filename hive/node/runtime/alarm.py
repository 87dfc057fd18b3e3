"""A sleep that other tasks can end or reschedule without waking the sleeper."""

from __future__ import annotations

import trio

from hive.wire.clock import SECOND_US


class Alarm:
    """Times are on the monotonic clock. `ring` and `move` do nothing while no task sleeps, so a
    task must check for work just before it sleeps."""

    __slots__ = ("_due_us", "_rung", "_sleep")

    def __init__(self) -> None:
        self._sleep: trio.CancelScope | None = None
        self._rung = trio.Event()
        self._due_us = 0

    @property
    def has_sleeper(self) -> bool:
        """True while a task is in `sleep`."""
        return self._sleep is not None

    async def sleep(self, due_us: int, now_us: int) -> None:
        """Returns at `due_us`, at the time that `move` sets, or on `ring`."""
        self._due_us, self._sleep = due_us, trio.move_on_at(_in_trio(due_us, now_us))
        self._rung = trio.Event()
        try:
            with self._sleep:
                await self._rung.wait()
        finally:
            self._sleep = None

    def move(self, due_us: int, now_us: int) -> None:
        """Reschedules the end of the sleep."""
        if self._sleep is not None and due_us != self._due_us:
            self._due_us, self._sleep.deadline = due_us, _in_trio(due_us, now_us)

    def ring(self) -> None:
        """Ends the sleep now."""
        self._rung.set()


def _in_trio(due_us: int, now_us: int) -> float:
    return trio.current_time() + (due_us - now_us) / SECOND_US
