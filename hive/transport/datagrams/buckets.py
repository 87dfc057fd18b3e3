"""Token buckets in bounded memory: a keyed digest of the name picks one of `slot_count` slots.

Nothing is evicted, so a flood of new names, such as spoofed subnets, cannot reset a bucket. Names
that collide share a bucket, but an attacker cannot choose collisions without the key.
"""

from __future__ import annotations

from hive.protocol.limits.token_bucket import Rate, TokenBucket
from hive.trust.crypto.boxes import authenticate


class BucketTable:
    """`per_second` tokens a second and at most `burst` at once, per slot."""

    __slots__ = ("_buckets", "_key", "_rate")

    def __init__(self, key: bytes, *, slot_count: int, per_second: int, burst: int) -> None:
        self._key = key
        self._rate = Rate.of(per_second, burst=burst)
        self._buckets: list[TokenBucket | None] = [None] * slot_count

    def slot_of(self, name: bytes) -> int:
        """The slot that this name spends from; constant for the table's life."""
        return int.from_bytes(authenticate(self._key, name)[:8], "big") % len(self._buckets)

    def take(self, slot: int, now_us: int) -> bool:
        """Spends one token of the slot; False if it has none left."""
        if (bucket := self._buckets[slot]) is None:
            bucket = self._buckets[slot] = TokenBucket(self._rate, now_us)
        return bucket.take(now_us)
