"""Tells overload from a long queue.

A fixed pool of callers, each of which waits for its answer, keeps the queue long, but slows down
with the node. Refusing its calls would gain nothing. Under overload, calls arrive whether or not
earlier ones were answered, so the *unmet demand* keeps rising: the calls in the queue, plus those
that were lost because their callers gave up or had too many in progress.

A pool or a burst raises that demand once or twice. Overload is `RISE_COUNT` rises in a row, during
which the queue is never empty. If callers also give up, the third rise decides at once.
Until then, the load is `RISING` for as long as the demand keeps reaching new peaks.

Shedding then hides the evidence, because it keeps the queue short.
So it continues while calls are being shed, but for at most `EVIDENCE_S` after the last rise.
"""

from __future__ import annotations

import math
from enum import Enum, auto
from typing import Final

FEW_COUNT: Final = 8
BURST_S: Final = 1.0
"""A rise is at least `FEW_COUNT` calls, and comes at least `BURST_S` after the previous one."""
RISE_COUNT: Final = 4
DETECTION_S: Final = RISE_COUNT * BURST_S
POOL_COUNT: Final = 64
"""Up to this demand is never overload, because a pool that starts slowly also rises."""
OVERLOADED_S: Final = 5.0
"""Overload ends after this long without a rise or a shed call."""
EVIDENCE_S: Final = 30.0


class CallLoad(Enum):
    """The state of the call queue. It decides what happens to a call that would wait too long."""

    STEADY = auto()
    """The call waits."""
    RISING = auto()
    """The call lets newer ones go first."""
    OVERLOADED = auto()
    """The call is refused."""


class OverloadDetector:
    """Watches one queue. Times are in seconds, on any monotonic clock."""

    def __init__(self) -> None:
        self._detected_at = -math.inf
        self._overloaded_until = -math.inf
        self.restart(-math.inf, 0)

    def restart(self, now: float, queued_count: int) -> None:
        """Forgets the rises so far. Call it when the queue was empty."""
        self._lost_count = 0
        self._has_abandoned = False
        self._rise_count = 0
        self._level = queued_count
        self._rose_at = now - BURST_S
        self._peak = queued_count
        self._peaked_at = -math.inf

    def state(self, now: float) -> CallLoad:
        if now < self._overloaded_until:
            return CallLoad.OVERLOADED
        is_rising = self._rise_count > 0 and now < self._peaked_at + BURST_S
        return CallLoad.RISING if is_rising else CallLoad.STEADY

    def note_arrival(self, now: float, queued_count: int) -> None:
        """A call is about to queue behind `queued_count` others."""
        if now > self._rose_at + EVIDENCE_S:
            self.restart(now, queued_count)
        demand = queued_count + self._lost_count
        if demand > self._peak:
            self._peak = demand
            self._peaked_at = now
        is_certain = self._has_abandoned and self._rise_count >= 2
        if demand < self._level + FEW_COUNT or (now < self._rose_at + BURST_S and not is_certain):
            return
        is_last_rise = is_certain or self._rise_count >= RISE_COUNT - 1
        if is_last_rise and demand <= POOL_COUNT:
            return
        self._rise_count += 1
        self._level = demand
        self._rose_at = now
        if is_last_rise:
            self._detected_at = now
            self._overloaded_until = now + OVERLOADED_S

    def note_abandoned(self) -> None:
        """A caller gave up while its call was queued."""
        self._lost_count += 1
        self._has_abandoned = True

    def note_lost(self) -> None:
        """A call was refused for the number of calls in progress."""
        self._lost_count += 1

    def note_shed(self, now: float) -> None:
        """A call was refused because it would wait too long."""
        self._overloaded_until = min(now + OVERLOADED_S, self._detected_at + EVIDENCE_S)
