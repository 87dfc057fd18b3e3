"""The token bucket behind every rate limit.

All arithmetic is in integer fractions of a token, so frequent refills lose nothing and simulations
are reproducible. The caller passes the time.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple, Protocol

from hive.wire.clock import SECOND_US

_PERMILLE: Final = 1_000


class Rate(NamedTuple):
    """The size and refill rate of a bucket, in fractions of a token. Buckets can share one."""

    token: int
    gain_per_us: int
    capacity: int

    @classmethod
    def of(cls, count: int, *, burst: int, per_us: int = SECOND_US) -> Rate:
        """`count` tokens every `per_us`, of which at most `burst` accumulate."""
        token = per_us * _PERMILLE
        return cls(token, count * _PERMILLE, burst * token)

    def scaled(self, permille: int) -> Rate:
        """This rate and burst, multiplied by `permille` / 1000."""
        token, gain, capacity = self
        return Rate(token, gain * permille // _PERMILLE, capacity * permille // _PERMILLE)


class TokenBucket:
    """Starts full. `take` is the usual call; `refill`, `has` and `spend` are its steps.

    `rate` may be replaced by a scaled version of itself, which applies from the last refill.
    """

    __slots__ = ("_level", "_refilled_at", "rate")

    def __init__(self, rate: Rate, now_us: int = 0) -> None:
        self.rate = rate
        self._level = rate.capacity
        self._refilled_at = now_us

    def take(self, now_us: int, count: int = 1) -> bool:
        """Spends `count` tokens and returns True, or spends nothing and returns False."""
        self.refill(now_us)
        if not self.has(count):
            return False
        self.spend(count)
        return True

    def refill(self, now_us: int) -> None:
        gained = (now_us - self._refilled_at) * self.rate.gain_per_us
        self._level = min(self.rate.capacity, self._level + gained)
        self._refilled_at = now_us

    def has(self, count: int) -> bool:
        """True if `count` tokens were left at the last refill; `has(0)` is False in debt."""
        return self._level >= count * self.rate.token

    def spend(self, count: int) -> None:
        """Spends even into debt. A negative count returns tokens, which the next refill caps."""
        self._level -= count * self.rate.token

    @property
    def tokens(self) -> int:
        """Whole tokens left at the last refill; negative in debt."""
        return self._level // self.rate.token

    def permille_of(self, rate: Rate) -> int:
        """The level at the last refill, relative to a full bucket of `rate`."""
        return self._level * _PERMILLE // rate.capacity

    def ready_at(self, count: int = 1) -> int:
        """When `count` tokens are available, ignoring the burst limit. It may be in the past."""
        return self._refilled_at - (self._level - count * self.rate.token) // self.rate.gain_per_us


class _Ordered(Protocol):
    def __lt__(self, other: Any, /) -> bool: ...

    def __hash__(self) -> int: ...


class TokenBuckets[N: _Ordered]:
    """One bucket per name, with `burst` tokens and one more every `refill_us`.

    At `names_max` names, full buckets are dropped, or else the one that will be full soonest.
    """

    def __init__(self, burst: int, refill_us: int, names_max: int) -> None:
        self._burst = burst
        self._rate = Rate.of(1, per_us=refill_us, burst=burst)
        self._names_max = names_max
        self._buckets: dict[N, TokenBucket] = {}

    def take(self, name: N, now_us: int, count: int = 1) -> bool:
        """Spends `count` tokens of this name and returns True, or spends nothing."""
        if (bucket := self._buckets.get(name)) is None:
            if len(self._buckets) >= self._names_max:
                self._make_room(now_us)
            bucket = self._buckets[name] = TokenBucket(self._rate, now_us)
        return bucket.take(now_us, count)

    def ready_at(self, name: N, count: int = 1) -> int:
        """When `take` will succeed, for a retry hint. It may be in the past."""
        bucket = self._buckets.get(name)
        return 0 if bucket is None else bucket.ready_at(count)

    def _make_room(self, now_us: int) -> None:
        full_at = [(bucket.ready_at(self._burst), name) for name, bucket in self._buckets.items()]
        for name in [name for at, name in full_at if at <= now_us] or [min(full_at)[1]]:
            del self._buckets[name]
