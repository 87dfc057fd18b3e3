"""Measures how busy a node is with deltas, and derives the time that it wants between batches.

A batch costs a wake-up, a pass through ingress and a commit, however few deltas it holds. The node
counts as busy while any batch is queued, verified or committed. That includes waiting for a CPU or
for the disk, so the rule needs no knowledge of the machine.

A *spacing* delays every write, so a node wants one only if it could not take writes singly. Its
*demand* estimates the share of time that this would need. For example, a node that is busy for 20%
of the time with batches of six has a demand of 120%. While the demand is high, the spacing is the
shortest that keeps the node's busy time between `LOW_BUSY_PERCENT` and `HIGH_BUSY_PERCENT`. It also
halves while the demand is low.

The busy time is mostly waiting, so a node can afford a high share of it. A low limit costs much
delay: each neighbour sends its own batches, and every hop of a write waits again.

The meter has no timer. It uses the monotonic clock, not the `TimeoutClock`.
"""

from __future__ import annotations

from typing import Final

from hive.protocol.machine import Token
from hive.wire.clock import MILLISECOND_US, SECOND_US

SPACING_US_MIN: Final = 64 * MILLISECOND_US
SPACING_US_MAX: Final = 1_024 * MILLISECOND_US
TRUSTED_SPACING_US: Final = SPACING_US_MAX // 2
"""The most of a neighbour's spacing that lengthens this node's own waits. It may be a lie."""
RISE_US: Final = SECOND_US // 2
FALL_US: Final = SECOND_US // 2
"""How long the node must be busy before the spacing doubles, and idle before it halves."""
PAYLOAD_COUNT_MIN: Final = 2
"""With fewer new payloads in a sample there is nothing to merge, as in a catch-up."""
HIGH_DEMAND_PERCENT: Final = 80
LOW_DEMAND_PERCENT: Final = 60
HIGH_BUSY_PERCENT: Final = 80
LOW_BUSY_PERCENT: Final = 50
"""The spacing doubles above the first and halves below the second."""
SAMPLE_DEMAND_PERCENT_MAX: Final = 200
SATURATED_PERCENT: Final = 95
"""A node that is this busy cannot measure how much more is waiting, and assumes the maximum.
Its spacing doubles twice."""
DEMAND_WEIGHT_DIVISOR: Final = 4
"""A sample moves the demand by this fraction of their difference, so one stall is not overload."""
JOBS_PER_BATCH: Final = 2
"""A verification and a commit."""


class LoadMeter:
    """`spacing_us` is 0, or a power of two times `SPACING_US_MIN`."""

    def __init__(self) -> None:
        self.spacing_us = 0
        self.stretch = 1
        """That of the `TimeoutClock`. Above 1, timers are late, which also counts as busy."""
        self.has_queued = False
        """Whether pushes wait in the inbox."""
        self.payload_count = 0
        """The pushed and local payloads that have passed ingress in the current sample."""
        self._running: dict[Token, None] = {}
        self._sample_began_us = 0
        self._updated_us = 0
        self._busy_us = 0
        self._job_count = 0
        self._demand_percent = 0
        self._idle_since_us = 0

    def began(self, token: Token, now_us: int) -> None:
        """A batch is being verified or committed. `ended` must follow."""
        self.update(now_us)
        self._running[token] = None
        self._job_count += 1

    def ended(self, token: Token, now_us: int) -> None:
        self.update(now_us)
        self._running.pop(token, None)

    def update(self, now_us: int) -> None:
        """Accounts for the time since the last call."""
        if self._running or self.has_queued or self.stretch > 1:
            self._busy_us += now_us - self._updated_us
        self._updated_us = now_us
        sample_us = now_us - self._sample_began_us
        if sample_us < RISE_US:
            return
        self._estimate_demand(sample_us)
        self._adjust_spacing(sample_us, now_us)
        self._sample_began_us = now_us
        self._busy_us = 0
        self._job_count = 0
        self.payload_count = 0

    def _estimate_demand(self, sample_us: int) -> None:
        job_count = max(JOBS_PER_BATCH, self._job_count)
        unbatched_count = max(job_count, JOBS_PER_BATCH * self.payload_count)
        percent = 100 * self._busy_us * unbatched_count // (sample_us * job_count)
        if 100 * self._busy_us >= SATURATED_PERCENT * sample_us:
            percent = SAMPLE_DEMAND_PERCENT_MAX
        change = min(percent, SAMPLE_DEMAND_PERCENT_MAX) - self._demand_percent
        weight = min(sample_us // RISE_US, DEMAND_WEIGHT_DIVISOR)
        self._demand_percent += change * weight // DEMAND_WEIGHT_DIVISOR

    def _adjust_spacing(self, sample_us: int, now_us: int) -> None:
        busy_percent = 100 * self._busy_us // sample_us
        doublings = (busy_percent >= HIGH_BUSY_PERCENT) + (busy_percent >= SATURATED_PERCENT)
        can_merge = self.payload_count >= PAYLOAD_COUNT_MIN
        if doublings and can_merge and self._demand_percent >= HIGH_DEMAND_PERCENT:
            from_us = max(self.spacing_us, SPACING_US_MIN // 2)
            self.spacing_us = min(from_us << doublings, SPACING_US_MAX)
        is_busy = busy_percent >= LOW_BUSY_PERCENT and (self.payload_count > 0 or self.has_queued)
        if is_busy and self._demand_percent >= LOW_DEMAND_PERCENT:
            self._idle_since_us = now_us
        elif halvings := (now_us - self._idle_since_us) // FALL_US:
            halved_us = self.spacing_us >> halvings
            self.spacing_us = halved_us if halved_us >= SPACING_US_MIN else 0
            self._idle_since_us = now_us
