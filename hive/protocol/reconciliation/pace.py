"""Paces fetching: the window and the size of the requests to each peer, and their total rate."""

from __future__ import annotations

from typing import Final

from hive.protocol.limits.token_bucket import Rate, TokenBucket
from hive.protocol.reconciliation.messages import REQUEST_COUNT_MAX
from hive.protocol.settings.reconciliation import MEBIBYTE, ReconciliationConfig
from hive.wire.clock import SECOND_US, MonotonicUs

LATENCY_MULTIPLE: Final = 24
"""A window should last this many round trips. If it is one request, that wastes one round trip, and
two or three more while TCP starts slowly after the pause."""
TRANSFER_US_MAX: Final = 4 * SECOND_US
"""The most that this adds to two round trips, because other logs wait for the next request."""
GROWTH_MAX: Final = 8
WINDOW_BYTES_MAX: Final = 8 * MEBIBYTE
"""The most bytes in a window, going by the size of the deltas in the last reply."""
PART_DELTAS_MIN: Final = 1_024
"""A window is divided no further, because the end of a request may split a run, whose deltas then
travel and are verified one by one."""
PART_BYTES_MAX: Final = 2 * MEBIBYTE
"""A window of large deltas is divided anyway. This is half of what a peer sends for one request."""
_THOUSAND = 1_000


class Pace:
    """Sizes the window of one peer, so that it takes about `span_us` at the measured rate."""

    def __init__(self, config: ReconciliationConfig) -> None:
        self._config = config
        self._latency_us = 0
        self._is_answered = False
        self._heard_at = MonotonicUs(0)
        self._heard_bytes = 0
        self._delta_bytes = 1
        self.silence_us = 0
        """The longest wait for a frame since the window was empty."""
        self.size = config.ask_deltas_first
        """The window, in deltas."""
        self.rests_until = MonotonicUs(0)

    @property
    def span_us(self) -> int:
        latency_us = self._latency_us
        far_us = min(LATENCY_MULTIPLE * latency_us, 2 * latency_us + TRANSFER_US_MAX)
        return max(self._config.ask_span_us, far_us)

    def part_count(self, queued_max: int) -> int:
        """How many requests share the window, if the peer queues `queued_max` of them."""
        by_bytes = -(-self.size * self._delta_bytes // PART_BYTES_MAX)
        wanted = max(1, self.size // PART_DELTAS_MIN, by_bytes)
        return min(wanted, queued_max, REQUEST_COUNT_MAX, self.size)

    def begin(self, now_us: MonotonicUs) -> None:
        """Records that a request was sent while none was outstanding."""
        self._heard_at = now_us
        self._heard_bytes = 0
        self._is_answered = False
        self.silence_us = 0

    def heard(self, now_us: MonotonicUs, size: int) -> None:
        """Records a frame with `size` bytes of deltas. The first one measures the latency.

        The estimate rises slowly, so that one slow reply does not count as latency.
        """
        waited_us, self._heard_at = now_us - self._heard_at, now_us
        self._heard_bytes += size
        self.silence_us = max(self.silence_us, waited_us)
        if not self._is_answered:
            self._is_answered = True
            self._latency_us = min(waited_us, self._latency_us * 5 // 4 or waited_us)

    def served(self, count: int) -> None:
        """Records the end of a reply of `count` deltas."""
        if count and self._heard_bytes:
            self._delta_bytes = max(1, self._heard_bytes // count)
        self._heard_bytes = 0

    def end(self, window: int, took_us: int, now_us: MonotonicUs, *, is_in_vain: bool) -> None:
        """Adapts the size to a request that was sent in a window of `window` deltas.

        The duration of a request that yielded nothing never shrinks it.
        """
        took_us = max(1, took_us)
        fitting = min(window * self.span_us // took_us, window * GROWTH_MAX)
        size = max(self.size, fitting) if is_in_vain else fitting
        size_max = min(self._config.ask_deltas_max, WINDOW_BYTES_MAX // self._delta_bytes)
        self.size = max(1, min(size, size_max))
        rest_us = min(took_us, self._config.settle_us) * self._config.ask_rest_permille // _THOUSAND
        self.rests_until = MonotonicUs(now_us + rest_us)


class Allowance:
    """Limits the deltas requested from all peers together, with a burst of half a second."""

    def __init__(self, config: ReconciliationConfig) -> None:
        per_s = config.fetch_deltas_per_s
        self._bucket = TokenBucket(Rate.of(per_s, burst=per_s // 2))
        self._count_min = config.ask_deltas_first

    @property
    def ready_at(self) -> MonotonicUs:
        """The earliest time for the next request."""
        return MonotonicUs(max(0, self._bucket.ready_at(self._count_min)))

    def take(self, wanted: int, now_us: MonotonicUs, *, is_whole: bool) -> int:
        """How many of the `wanted` deltas may be requested now. With `is_whole`, all or none."""
        if now_us < self.ready_at:
            return 0
        self._bucket.refill(now_us)
        if is_whole and not self._bucket.has(wanted):
            return 0
        count = max(1, min(wanted, self._bucket.tokens))
        self._bucket.spend(count)
        return count
