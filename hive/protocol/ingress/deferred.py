"""A bounded queue of arrivals that wait for trust records, earlier deltas or the clock.

When it is full, the organisation with the most entries loses its oldest, which reconciliation
fetches again. Entries are keyed by delta and sender, so a forged copy cannot displace a real one.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, TypeAlias

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.protocol.ingress.verdicts import Arrival
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.machine import earliest
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import DeltaId, Digest, PeerId, RecordId

Position: TypeAlias = tuple[Digest, int]
RELEASE_STEP_US: Final = 50 * MILLISECOND_US
"""Arrivals that wait for the clock are released at multiples of this, so that they share a tick."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeferredConfig:
    """Limits of the deferred queue, and of the arrivals awaiting verification."""

    count_max: int = 4_096
    """Arrivals held. Higher values tolerate more reordering. 64–65,536."""
    bytes_max: int = 32 * 1024 * 1024
    """Bytes held. 1 MiB–1 GiB."""

    record_retry_us: int = SECOND_US // 2
    """The first delay before a missing record is requested again, from any peer."""
    verifying_bytes_max: int = 64 * 1024 * 1024
    """Bytes of arrivals awaiting signature verification. Further arrivals are dropped, and
    reconciled later. 8 MiB–1 GiB.
    """

    def __post_init__(self) -> None:
        if min(self.count_max, self.bytes_max, self.verifying_bytes_max) < 1:
            raise ConfigError("the waiting buffer needs positive bounds")


@dataclass(frozen=True, slots=True)
class _Kept:
    arrival: Arrival
    record: RecordId | None
    position: Position | None
    until_us: int


_Key: TypeAlias = tuple[DeltaId, PeerId | None]


class DeferredQueue:
    """Deferred arrivals, indexed by the record, position or time that they wait for."""

    def __init__(self, config: DeferredConfig, org_of: Callable[[PeerId | None], bytes]) -> None:
        self.config = config
        self._org_of = org_of
        self._kept: SharedMap[_Key, _Kept] = SharedMap(config.count_max, config.bytes_max)
        self._by_record: dict[RecordId, dict[_Key, None]] = {}
        self._by_position: dict[Position, dict[_Key, None]] = {}
        self._timed: dict[_Key, int] = {}
        self.due_at_us: int | None = None
        """When to call `release_due`, on the wall clock."""
        self.dropped_count = 0

    def __len__(self) -> int:
        return len(self._kept)

    def has_any(self, envelopes: Sequence[bytes]) -> bool:
        """Scans the whole queue."""
        return any(kept.arrival.untrusted in envelopes for _, kept in self._kept.items())

    def for_record(self, delta: DeltaId, arrival: Arrival, record: RecordId) -> None:
        """Defers an arrival until a trust record is admitted."""
        self._keep(delta, _Kept(arrival, record, None, 0))

    def for_position(self, delta: DeltaId, arrival: Arrival, position: Position) -> None:
        """Defers an arrival until its position (log, sequence) is the next in its log."""
        self._keep(delta, _Kept(arrival, None, position, 0))

    def until(self, delta: DeltaId, arrival: Arrival, wall_us: int) -> None:
        """Defers an arrival until a wall-clock time."""
        self._keep(delta, _Kept(arrival, None, None, wall_us))

    def _keep(self, delta: DeltaId, kept: _Kept) -> None:
        key = (delta, kept.arrival.sender)
        self._take(key)
        if kept.record is not None:
            self._by_record.setdefault(kept.record, {})[key] = None
        if kept.position is not None:
            self._by_position.setdefault(kept.position, {})[key] = None
        if kept.until_us:
            self._timed[key] = kept.until_us
            self.due_at_us = earliest(self.due_at_us, _next_step_us(kept.until_us))
        org = self._org_of(kept.arrival.sender)
        for displaced, what in self._kept.put(org, key, kept, len(kept.arrival.untrusted)):
            self._unlist(displaced, what)
            self.dropped_count += 1

    def _take(self, key: _Key) -> Arrival | None:
        kept = self._kept.pop(key)
        if kept is None:
            return None
        self._unlist(key, kept)
        return kept.arrival

    def _unlist(self, key: _Key, kept: _Kept) -> None:
        self._timed.pop(key, None)
        if kept.record is not None:
            self._by_record[kept.record].pop(key)
            if not self._by_record[kept.record]:
                del self._by_record[kept.record]
        if kept.position is not None:
            self._by_position[kept.position].pop(key)
            if not self._by_position[kept.position]:
                del self._by_position[kept.position]

    def _release(self, keys: list[_Key]) -> list[Arrival]:
        return [arrival for key in keys if (arrival := self._take(key)) is not None]

    def release_record(self, record: RecordId) -> list[Arrival]:
        """Removes and returns the arrivals that waited for this record."""
        return self._release(list(self._by_record.get(record, {})))

    def release_run(self, chain: Digest, first: int) -> list[Arrival]:
        """Removes and returns the arrivals at position `first` and at consecutive ones after it."""
        released: list[Arrival] = []
        while waiting := self._by_position.get((chain, first)):
            released += self._release(list(waiting))
            first += 1
        return released

    def release_due(self, wall_us: int) -> list[Arrival]:
        """Removes and returns the arrivals whose time has come."""
        due = self._release([key for key, until_us in self._timed.items() if until_us <= wall_us])
        self.due_at_us = _next_step_us(min(self._timed.values())) if self._timed else None
        return due


def _next_step_us(wall_us: int) -> int:
    return wall_us + -wall_us % RELEASE_STEP_US
