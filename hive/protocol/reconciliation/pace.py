"""Paces fetching: the size of requests and the pauses between them, per peer and in total."""

from __future__ import annotations

from hive.protocol.limits.token_bucket import Rate, TokenBucket
from hive.protocol.reconciliation.config import ReconciliationConfig
from hive.wire.clock import MonotonicUs

_THOUSAND = 1_000


class Pace:
    """The request size for one peer, which doubles after fast replies and halves after slow ones.

    A request that took about as long as the previous one is limited by latency, and counts as fast.
    Between regions, the round trips for deltas and for their authors' records alone exceed
    `ask_span_us`.
    """

    def __init__(self, config: ReconciliationConfig) -> None:
        self._config = config
        self._began_at = MonotonicUs(0)
        self._took_us = 0
        self.size = config.ask_deltas_first
        self.rests_until = MonotonicUs(0)

    def begin(self, now_us: MonotonicUs) -> None:
        """Records that a request was sent."""
        self._began_at = now_us

    def end(self, now_us: MonotonicUs, *, is_in_vain: bool) -> None:
        """Adapts the size and starts the pause. A request that yielded nothing never shrinks it."""
        took_us = min(now_us - self._began_at, self._config.settle_us)
        is_steady = 4 * abs(took_us - self._took_us) <= min(took_us, self._took_us)
        is_latency = is_steady and not is_in_vain and took_us < self._config.settle_us
        self._took_us = took_us
        if took_us <= self._config.ask_span_us or is_latency:
            self.size = min(self._config.ask_deltas_max, 2 * self.size)
        elif not is_in_vain:
            self.size = max(1, self.size // 2)
        rest_us = took_us * self._config.ask_rest_permille // _THOUSAND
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
