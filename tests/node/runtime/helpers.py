"""Helpers that several test files of this package use."""

from __future__ import annotations

from hive.node import clocks
from hive.node.runtime.driver import YIELD_EVERY
from hive.wire.clock import MonotonicUs, Now

FRAMES_COUNT = 2 * YIELD_EVERY


class HeldClock:
    """A clock that advances only on `move`."""

    def __init__(self) -> None:
        self.now = clocks.read()

    def read(self) -> Now:
        return self.now

    def move(self, by_us: int) -> None:
        self.now = Now(MonotonicUs(self.now.monotonic_us + by_us), self.now.wall_us)
