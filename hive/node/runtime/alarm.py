"""A sleep that other tasks can end or reschedule without waking the sleeper."""

from __future__ import annotations

import trio

from hive.wire.clock import SECOND_US


class Alarm:
    """Times are those of the monotonic clock. While nobody sleeps it does nothing: whoever goes to
    sleep has looked for work a moment ago."""

    __slots__ = ("_due_us", "_rung", "_sleep")

    def __init__(self) -> None:
        self._sleep: trio.CancelScope | None = None
        self._rung = trio.Event()
        self._due_us = 0

    @property
    def has_sleeper(self) -> bool:
        """Whether the task is within `sleep`."""
        return self._sleep is not None

    async def sleep(self, due_us: int, now_us: int) -> None:
        """Until that moment, or the one that it is moved to, or a ring."""
        self._due_us, self._sleep = due_us, trio.move_on_at(_in_trio(due_us, now_us))
        self._rung = trio.Event()
        try:
            with self._sleep:
                await self._rung.wait()
        finally:
            self._sleep = None

    def move(self, due_us: int, now_us: int) -> None:
        """The sleep is to end at another moment."""
        if self._sleep is not None and due_us != self._due_us:
            self._due_us, self._sleep.deadline = due_us, _in_trio(due_us, now_us)

    def ring(self) -> None:
        """The sleep ends now."""
        self._rung.set()


def _in_trio(due_us: int, now_us: int) -> float:
    return trio.current_time() + (due_us - now_us) / SECOND_US
