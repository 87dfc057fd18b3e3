"""Measures how busy a node is with deltas, and derives the time that it wants between batches.

A batch costs a wake-up, a pass through ingress and a commit, however few deltas it holds. The node
counts as busy while any batch is queued, verified or committed. That includes waiting for a CPU or
for the disk, so the rule needs no knowledge of the machine. The *spacing* doubles for each third of
a sample that the node is busy, and halves while it is busy for under an eighth.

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
FALL_US: Final = 3 * SECOND_US // 2
"""How long the node must be busy before the spacing doubles, and idle before it halves."""
PAYLOAD_COUNT_MIN: Final = 4
"""With fewer new payloads in a sample there is nothing to merge, as in a catch-up."""


class LoadMeter:
    """`spacing_us` is 0, or a power of two times `SPACING_US_MIN`."""

    def __init__(self) -> None:
        self.spacing_us = 0
        self.stretch = 1
        """That of the `TimeoutClock`. Above 1, timers are late, which also counts as busy."""
        self.has_queued = False
        """Whether pushes wait in the inbox."""
        self.payload_count = 0
        """The payloads that were pushed to this node or written by it in the current sample."""
        self._running: dict[Token, None] = {}
        self._sample_began_us = 0
        self._updated_us = 0
        self._busy_us = 0
        self._idle_since_us = 0

    def began(self, token: Token, now_us: int) -> None:
        """A batch is being verified or committed. `ended` must follow."""
        self.update(now_us)
        self._running[token] = None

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
        doublings = 3 * self._busy_us // sample_us
        if doublings and self.payload_count >= PAYLOAD_COUNT_MIN:
            from_us = max(self.spacing_us, SPACING_US_MIN // 2)
            self.spacing_us = min(from_us << doublings, SPACING_US_MAX)
        if 8 * self._busy_us > sample_us and self.payload_count:
            self._idle_since_us = now_us
        elif halvings := (now_us - self._idle_since_us) // FALL_US:
            halved_us = self.spacing_us >> halvings
            self.spacing_us = halved_us if halved_us >= SPACING_US_MIN else 0
            self._idle_since_us = now_us
        self._sample_began_us = now_us
        self._busy_us = 0
        self.payload_count = 0
