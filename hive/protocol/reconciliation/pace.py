"""Paces fetching: the size of the requests to each peer, and their total rate."""

from __future__ import annotations

from typing import Final

from hive.protocol.limits.token_bucket import Rate, TokenBucket
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import SECOND_US, MonotonicUs

LATENCY_MULTIPLE: Final = 24
"""A request should last this many round trips. It wastes one, and two or three more while TCP
starts slowly after the pause."""
TRANSFER_US_MAX: Final = 4 * SECOND_US
"""The most that this adds to two round trips, because other logs wait for the next request."""
GROWTH_MAX: Final = 8
_THOUSAND = 1_000


class Pace:
    """Sizes the requests to one peer, so that each takes about `span_us` at the measured rate."""

    def __init__(self, config: ReconciliationConfig) -> None:
        self._config = config
        self._latency_us = 0
        self._is_answered = False
        self.began_at = self._heard_at = MonotonicUs(0)
        self.silence_us = 0
        """The longest wait for a frame of the current reply."""
        self.size = config.ask_deltas_first
        self.rests_until = MonotonicUs(0)

    @property
    def span_us(self) -> int:
        latency_us = self._latency_us
        far_us = min(LATENCY_MULTIPLE * latency_us, 2 * latency_us + TRANSFER_US_MAX)
        return max(self._config.ask_span_us, far_us)

    def begin(self, now_us: MonotonicUs) -> None:
        """Records that a request was sent."""
        self.began_at = self._heard_at = now_us
        self._is_answered, self.silence_us = False, 0

    def heard(self, now_us: MonotonicUs) -> None:
        """Records a frame of the reply. The first one measures the latency.

        The estimate rises slowly, so that one slow reply does not count as latency.
        """
        waited_us, self._heard_at = now_us - self._heard_at, now_us
        self.silence_us = max(self.silence_us, waited_us)
        if not self._is_answered:
            self._is_answered = True
            self._latency_us = min(waited_us, self._latency_us * 5 // 4 or waited_us)

    def end(self, now_us: MonotonicUs, *, is_in_vain: bool) -> None:
        """Adapts the size. A request that yielded nothing never shrinks it."""
        took_us = max(1, now_us - self.began_at)
        fitting = min(self.size * self.span_us // took_us, self.size * GROWTH_MAX)
        self.size = min(max(self.size if is_in_vain else 1, fitting), self._config.ask_deltas_max)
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

    def take(self, wanted: int, now_us: MonotonicUs) -> int:
        """How many of the `wanted` deltas may be requested now."""
        if now_us < self.ready_at:
            return 0
        self._bucket.refill(now_us)
        count = max(1, min(wanted, self._bucket.tokens))
        self._bucket.spend(count)
        return count
