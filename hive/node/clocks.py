"""The only source of time and secret randomness. Lower layers get both as arguments."""

from __future__ import annotations

import secrets  # noqa: TID251 (the one place that draws them)
import time
from contextvars import ContextVar
from typing import Final, Protocol

from hive.wire.clock import SECOND_US, MonotonicUs, Now, WallUs

_SUSPEND_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)

JUMP_US: Final = 30 * SECOND_US
"""A gap between two checks that is too long to be a scheduling delay on a busy machine."""


class Source(Protocol):
    """A replacement for the system's clocks and randomness."""

    def read(self) -> Now: ...

    def entropy(self, count: int) -> bytes: ...


SIMULATED: Final = ContextVar[Source | None]("simulated", default=None)
"""Set only by the simulator, for its own tasks. Secrets are then predictable."""


def read() -> Now:
    """The monotonic clock (counting suspend where the system can) and the wall clock."""
    if source := SIMULATED.get():
        return source.read()
    return read_system()


def now_ms() -> int:
    """The wall clock, in milliseconds since the Unix epoch."""
    return read().wall_us // 1_000


def read_system() -> Now:
    """The machine's own clocks, also inside a simulation: for how long a user has waited."""
    monotonic_us = time.clock_gettime_ns(_SUSPEND_CLOCK) // 1_000
    return Now(MonotonicUs(monotonic_us), WallUs(time.time_ns() // 1_000))  # noqa: TID251 (the one place)


def thread_cpu_us() -> int:
    """The CPU time that the calling thread has used. Simulated work takes none."""
    return 0 if SIMULATED.get() else time.thread_time_ns() // 1_000


class Watch:
    """Detects a suspend or a change of the wall clock. Call `has_jumped` every few seconds."""

    def __init__(self) -> None:
        self._seen_us = read().wall_us

    def has_jumped(self) -> bool:
        """True if the wall clock moved by more than `JUMP_US` since the last call."""
        before_us, self._seen_us = self._seen_us, read().wall_us
        return abs(self._seen_us - before_us) > JUMP_US


def entropy(count: int) -> bytes:
    """Secret random bytes."""
    if source := SIMULATED.get():
        return source.entropy(count)
    return secrets.token_bytes(count)
