"""The DHT records stored for other peers: a bounded `IStorage` that reads no clock.

A record is replaced only by a newer one for the same slot. There are limits per key, per
organisation and in total. At the total limit, the record farthest from this node's id is evicted,
so a flood of keys cannot push out the records that this node is responsible for.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import IntEnum

from kademlia.storage import IStorage

from hive.lazy_dataclass import dataclass
from hive.protocol.discovery.contact import to_integer
from hive.protocol.discovery.records import Opened
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.clock import Now
from hive.wire.ids import Inception, PeerId


class StoreVerdict(IntEnum):
    """The result of a store request."""

    STORED = 0
    MALFORMED = 1
    ENDED = 2
    UNKNOWN_SIGNER = 3
    FOREIGN_ORG = 4
    BAD_SIGNATURE = 5
    STALE = 6
    FULL = 7
    BUSY = 8


@dataclass(frozen=True, slots=True)
class StoredRecord:
    """A stored record. Times are in monotonic microseconds."""

    opened: Opened
    org: Inception
    kept_at: int
    expires_at: int


class RecordStore(IStorage):  # type: ignore[misc]  # kademlia carries no types
    """Live records by key; call `advance` before reading."""

    def __init__(self, own: PeerId, config: DiscoveryConfig) -> None:
        self._own = to_integer(own)
        self._config = config
        self._records: dict[bytes, dict[tuple[str, Inception], StoredRecord]] = {}
        self._of_org: dict[Inception, int] = {}
        self._count = 0
        self._farthest = b""
        """Cache of the stored key farthest from this node's id. Empty if it must be recomputed."""
        self._now_us = 0

    def __len__(self) -> int:
        return self._count

    def advance(self, now: Now) -> None:
        """Sets the time and drops expired records. It scans the store, so call it from a timer."""
        self._now_us = now.monotonic_us
        ended = [
            kept
            for slots in self._records.values()
            for kept in slots.values()
            if kept.expires_at <= now.monotonic_us or kept.opened.has_ended(now.wall_us)
        ]
        for kept in ended:
            self._forget(kept)

    def verdict_on(self, opened: Opened, org: Inception) -> StoreVerdict:
        """The verdict that a record would get if its signature is valid."""
        slots = self._records.get(opened.key, {})
        known = slots.get(opened.slot)
        if known is not None:
            return StoreVerdict.STALE if opened.rank < known.opened.rank else StoreVerdict.STORED
        if (
            len(slots) >= self._config.records_per_key_max
            and self._eviction_candidate(opened.key, org) is None
        ):
            return StoreVerdict.FULL
        if self._of_org.get(org, 0) >= self._config.records_per_org_max:
            return StoreVerdict.FULL
        if self._count >= self._config.records_max and not self._is_nearer(opened.key):
            return StoreVerdict.FULL
        return StoreVerdict.STORED

    def held(self, opened: Opened) -> StoredRecord | None:
        """The stored copy, if it is identical and so needs no second verification."""
        known = self._records.get(opened.key, {}).get(opened.slot)
        return known if known is not None and known.opened.signed == opened.signed else None

    def __setitem__(self, key: bytes, value: StoredRecord) -> None:
        if self.verdict_on(value.opened, value.org) is not StoreVerdict.STORED:
            return
        known = self._records.get(key, {}).get(value.opened.slot)
        crowder = None
        if known is None and len(self._records.get(key, {})) >= self._config.records_per_key_max:
            crowder = self._eviction_candidate(key, value.org)
        if known is not None:
            self._forget(known)
        elif crowder is not None:
            self._forget(crowder)
        elif self._count >= self._config.records_max:
            self._forget_farthest()
        if self._farthest and self._distance(key) > self._distance(self._farthest):
            self._farthest = key
        self._records.setdefault(key, {})[value.opened.slot] = value
        self._of_org[value.org] = self._of_org.get(value.org, 0) + 1
        self._count += 1

    def __getitem__(self, key: bytes) -> tuple[StoredRecord, ...]:
        return tuple(self._records[key].values())

    def get(
        self, key: bytes, default: tuple[StoredRecord, ...] | None = None
    ) -> tuple[StoredRecord, ...] | None:
        """The records under a key, in the order in which they were stored."""
        return self[key] if key in self._records else default

    def iter_older_than(self, seconds_old: int) -> list[tuple[bytes, StoredRecord]]:
        """The (key, record) pairs stored at least `seconds_old` ago."""
        oldest = self._now_us - seconds_old * 1_000_000
        return [(key, kept) for key, kept in self if kept.kept_at <= oldest]

    def __iter__(self) -> Iterator[tuple[bytes, StoredRecord]]:
        return iter(
            [(key, kept) for key, slots in self._records.items() for kept in slots.values()]
        )

    def _eviction_candidate(self, key: bytes, org: Inception) -> StoredRecord | None:
        """The record to evict from a full key: the oldest of the organisation with the most.

        Returns None unless that organisation has at least two more records there than `org`.
        """
        of_org: dict[Inception, int] = {}
        for kept in self._records[key].values():
            of_org[kept.org] = of_org.get(kept.org, 0) + 1
        crowder = max(of_org, key=lambda each: of_org[each])
        if of_org[crowder] <= of_org.get(org, 0) + 1:
            return None
        return next(kept for kept in self._records[key].values() if kept.org == crowder)

    def _is_nearer(self, key: bytes) -> bool:
        return self._distance(key) < self._distance(self._farthest_key())

    def _distance(self, key: bytes) -> int:
        return to_integer(key) ^ self._own

    def _farthest_key(self) -> bytes:
        """The stored key farthest from this node. Cached, because any store request may need it."""
        if not self._farthest:
            self._farthest = max(self._records, key=self._distance)
        return self._farthest

    def _forget_farthest(self) -> None:
        self._forget(next(iter(self._records[self._farthest_key()].values())))

    def _forget(self, kept: StoredRecord) -> None:
        slots = self._records[kept.opened.key]
        del slots[kept.opened.slot]
        if not slots:
            del self._records[kept.opened.key]
            if self._farthest == kept.opened.key:
                self._farthest = b""
        self._of_org[kept.org] -= 1
        if not self._of_org[kept.org]:
            del self._of_org[kept.org]
        self._count -= 1
