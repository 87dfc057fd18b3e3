"""Simulated clocks with drift, offset and jumps."""

from __future__ import annotations

from hive.wire.clock import MonotonicUs, Now, WallUs

from ...engine.randomness import MILLION
from .federation import START_US


class Clock:
    """Monotonic and wall time of one node as functions of virtual time."""

    __slots__ = ("_drift_ppm", "_monotonic_us", "_now", "_set_at_us", "skew_us")

    def __init__(self, skew_us: int = 0) -> None:
        self.skew_us = skew_us
        self._drift_ppm = 0
        self._set_at_us = 0
        self._monotonic_us = 0
        self._now = Now(MonotonicUs(0), WallUs(0))

    def read(self, world_us: int) -> Now:
        """The node's monotonic and wall time at the virtual time `world_us`."""
        monotonic = self._at(world_us)
        wall, now = START_US + monotonic + self.skew_us, self._now
        if now.monotonic_us != monotonic or now.wall_us != wall:  # an event reads it several times
            now = self._now = Now(MonotonicUs(monotonic), WallUs(wall))
        return now

    def drift(self, ppm: int, world_us: int) -> None:
        """From now on the clock runs fast by `ppm` parts per million, or slow if it is negative."""
        self._monotonic_us = self._at(world_us)
        self._set_at_us = world_us
        self._drift_ppm = ppm

    def jump(self, us: int) -> None:
        """The wall clock is set forward or back; the monotonic clock is not."""
        self.skew_us += us

    def delay_us(self, deadline: MonotonicUs, world_us: int) -> int:
        """The virtual time until this clock reaches `deadline`; 0 if it already has."""
        left = deadline - self._at(world_us)
        if left <= 0:
            return 0
        rate = MILLION + self._drift_ppm
        return -(-left * MILLION // rate)

    def _at(self, world_us: int) -> int:
        passed = world_us - self._set_at_us
        return self._monotonic_us + passed + passed * self._drift_ppm // MILLION
