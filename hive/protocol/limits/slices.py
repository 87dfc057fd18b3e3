"""Splits long work into time slices, so that each call of `handle` is short.

A job is a generator that reports its work with `Slice.spend` and yields when the slice is used up.
Jobs run round-robin, with `slice_pause_us` between slices for the driver's other work. A job that
fits in one slice finishes immediately.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Final, TypeVar

from hive.wire.clock import MonotonicUs

T = TypeVar("T")
Work = Generator[None, None, T]
"""Work that yields at the end of each slice and returns a result."""
GIVE_WAY_MULTIPLE: Final = 16
"""The pause between slices is this many times longer while the host has more urgent work."""


class Slice:
    """The work left in the current slice, in lines of the time index."""

    def __init__(self) -> None:
        self._left = 0
        self.spent_count = 0

    def begin(self, lines: int) -> None:
        """Starts a new slice of `lines`."""
        self._left = lines

    def spend(self, lines: int) -> None:
        """Deducts finished work from the slice."""
        self._left -= lines
        self.spent_count += lines

    @property
    def is_spent(self) -> bool:
        """Whether a job must yield now."""
        return self._left <= 0


class Jobs:
    """A round-robin queue of jobs, which runs one slice per call."""

    def __init__(
        self, slice: Slice, lines: int, pause_us: int, gives_way: Callable[[], bool]
    ) -> None:
        self._slice, self._gives_way = slice, gives_way
        self._lines = lines
        self._pause_us = pause_us
        self._jobs: list[Work[None]] = []
        self._next_at = MonotonicUs(0)

    def __len__(self) -> int:
        return len(self._jobs)

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the next slice is due, or None if there are no jobs."""
        return self._next_at if self._jobs else None

    def add(self, job: Work[None]) -> None:
        self._jobs.append(job)

    def run(self, now_us: MonotonicUs) -> None:
        """Runs queued jobs for one slice, if one is due."""
        if now_us < self._next_at:
            return
        self._slice.begin(self._lines)
        while self._jobs and not self._slice.is_spent:
            job = self._jobs.pop(0)
            try:
                next(job)
            except StopIteration:
                continue
            self._jobs.append(job)
        if self._slice.is_spent:
            multiple = GIVE_WAY_MULTIPLE if self._gives_way() else 1
            self._next_at = MonotonicUs(now_us + multiple * self._pause_us)


def finish[T](work: Work[T], slice: Slice, lines: int = 1 << 30) -> T:
    """Runs `work` to completion without pausing. For tools and tests."""
    slice.begin(lines)
    while True:
        try:
            next(work)
        except StopIteration as done:
            result: T = done.value
            return result
        slice.begin(lines)
