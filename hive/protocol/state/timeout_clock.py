"""The clock for timeouts that judge other nodes. It runs slower while this node is overloaded.

An overloaded node reads replies late. With fixed timeouts it would accuse live members, replace
its neighbours and dial again. Each of these adds load here and at its peers, so the overload would
outlast its cause. Lifeguard's local health stretches only probes, and only after they have failed.

A node's *lag* is the smoothed delay of its own timers. Every `LAG_STEP_US` of lag adds one to the
*stretch*, and this clock runs at 1/stretch of the monotonic clock's rate. A state machine that is
given this clock therefore waits longer and sends less, and needs no rule of its own for overload.

Leases, freshness and the lifetimes of records must never use this clock.
"""

from __future__ import annotations

from typing import Final

from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now

LAG_STEP_US: Final = 50 * MILLISECOND_US
STRETCH_MAX: Final = 8
SAMPLE_INTERVAL_US: Final = 250 * MILLISECOND_US
SAMPLE_WEIGHT_DIVISOR: Final = 8
"""One sample moves the lag by this fraction of their difference."""
SAMPLED_LAG_MIN_US: Final = LAG_STEP_US // 4
"""Sampling stops below this lag, so that a healthy node has no additional timer."""


class TimeoutClock:
    """Equals the monotonic clock until the first overload, and never goes backwards."""

    __slots__ = ("_behind_us", "_lag_us", "_sampled_at_us", "deadline", "stretch")

    def __init__(self) -> None:
        self.stretch = 1
        """The factor by which timeouts are longer than configured."""
        self.deadline: MonotonicUs | None = None
        """When the next sample is due, on the monotonic clock. None on a healthy node."""
        self._lag_us = 0
        self._sampled_at_us = 0
        self._behind_us = 0
        """How far this clock was behind the monotonic clock at `_sampled_at_us`."""

    def read(self, now: Now) -> Now:
        """`now` with this clock's time in place of the monotonic time."""
        if self.stretch == 1 and not self._behind_us:
            return now
        elapsed_us = (now.monotonic_us - self._sampled_at_us) // self.stretch
        return Now(MonotonicUs(self._sampled_at_us - self._behind_us + elapsed_us), now.wall_us)

    def to_monotonic(self, deadline: MonotonicUs | None) -> MonotonicUs | None:
        """The monotonic time at which this clock reaches `deadline` at its current rate."""
        if deadline is None or (self.stretch == 1 and not self._behind_us):
            return deadline
        left_us = deadline + self._behind_us - self._sampled_at_us
        return MonotonicUs(self._sampled_at_us + max(0, left_us) * self.stretch)

    def ticked(self, now: Now, timer: MonotonicUs | None) -> None:
        """Samples the lag if that is due.

        `timer` is the monotonic deadline of a frequent timer. Sampling starts when it is late.
        """
        now_us = now.monotonic_us
        if self.deadline is not None:
            if now_us >= self.deadline:
                self._sample(now_us - self.deadline, now)
        elif timer is not None and now_us - timer >= LAG_STEP_US:
            self._sample(now_us - timer, now)

    def reset(self, now: Now) -> None:
        """Returns to the full rate, until timers are late again."""
        self._set_lag(0, now)

    def _sample(self, late_us: int, now: Now) -> None:
        """A sample adds less than one step, so a single pause or suspend stretches nothing."""
        change_us = (late_us - self._lag_us) // SAMPLE_WEIGHT_DIVISOR
        change_us = min(change_us, LAG_STEP_US - SAMPLED_LAG_MIN_US)
        self._set_lag(min(self._lag_us + change_us, STRETCH_MAX * LAG_STEP_US - 1), now)

    def _set_lag(self, lag_us: int, now: Now) -> None:
        now_us = now.monotonic_us
        self._behind_us = now_us - self.read(now).monotonic_us
        self._sampled_at_us = now_us
        self._lag_us = lag_us
        self.stretch = 1 + self._lag_us // LAG_STEP_US
        is_lagging = self._lag_us >= SAMPLED_LAG_MIN_US
        self.deadline = MonotonicUs(now_us + SAMPLE_INTERVAL_US) if is_lagging else None
