"""Shares the issuer records that were signed in advance. The latest schedule wins."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hive.node.concurrency.committing import commit_in_order
from hive.node.issuer.schedule import SCHEDULE_META
from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.base import SnapshotKind
from hive.protocol.ports import PutMeta

CHANGED_META: Final = "issuer-schedule-changed"
_TIME_BYTES: Final = 8


class IssuerSchedule(SnapshotKind):
    name = "issuer-schedule"

    async def replace(self, schedule: bytes, now_ms: int) -> None:
        at_ms = max(now_ms, int.from_bytes(self._value()[:_TIME_BYTES]) + 1)
        await self._save(at_ms.to_bytes(_TIME_BYTES) + schedule)
        self.publish()

    def _value(self) -> bytes:
        store = self._node.store
        schedule = store.meta(SCHEDULE_META)
        return (store.meta(CHANGED_META) or bytes(_TIME_BYTES)) + schedule if schedule else b""

    def _compute_rows(self) -> Iterable[Row]:
        if value := self._value():
            yield Row(b"schedule", value)

    async def _merge(self, rows: Sequence[Row]) -> None:
        for row in rows:
            if row.value > self._value():
                await self._save(row.value)

    async def _save(self, value: bytes) -> None:
        time = PutMeta(CHANGED_META, value[:_TIME_BYTES])
        await commit_in_order(self._node.store, [time, PutMeta(SCHEDULE_META, value[_TIME_BYTES:])])
