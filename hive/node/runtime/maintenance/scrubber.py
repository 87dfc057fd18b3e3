"""Checks the store in the background, and asks the peer to repair what is damaged.

A scan runs once a day, and when a read has met damage. It uses about a tenth of one core. The time
of the last clean scan is saved as a mark; without a valid mark, a scan runs soon after the start.

The first scan runs 2 s after a start if the store has fewer than 256 deltas, or was restored,
repaired or truncated since the last clean scan.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

import trio

from hive.errors import (
    REBUILD_HINT,
    HiveError,
    RebuildNeeded,
    StoreDamaged,
    StoreError,
)
from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.runtime.driver import Driver
from hive.protocol.persistence.damage import DAMAGE_COUNT_MAX, Damage, find_damage
from hive.protocol.ports import PutMeta
from hive.protocol.recovery.repair import Repair, RepairProgress
from hive.protocol.state.marks import Marker, invalidate_marks, may_have_marks
from hive.store.lmdb.reindex import UNREADABLE
from hive.store.lmdb.store import LmdbStore
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import DeltaId

MARK_META: Final = "marks/scanned"
POLL_S: Final = 2
RETRIES: Final = delays_s(60, 3_600)
INTERVAL_S: Final = 24 * 3_600
BURST_US: Final = SECOND_US // 4
"""A background scan works this long without a pause, which is enough for a small store."""
IDLE_FACTOR: Final = 9


@dataclass(frozen=True, slots=True)
class Scan:
    """The damage that needs a copy from elsewhere, and how many index entries were wrong."""

    damage: Damage
    index_fault_count: int


class Scrubber:
    """The scans of one node."""

    def __init__(self, store: LmdbStore, driver: Driver) -> None:
        self._store, self._driver = store, driver
        self._is_requested = False
        self._unsaved: PutMeta | None = None
        self._lock = trio.Lock()
        self._pacing = False
        self._known = Damage()

    def request(self, id: bytes = b"") -> None:
        """Schedules a scan because a read found damage. `id` is the damaged delta, if known."""
        self._is_requested |= id not in self._known.entries

    async def run(self) -> None:
        """Scans when it is due, until cancelled."""
        log, failures = self._driver.log, Failures()
        due, unread_count, repaired_count = trio.current_time() + self._first_delay_s(), 0, 0
        while True:
            await trio.sleep(POLL_S)
            if self._unsaved and may_have_marks(self._store):
                mark, self._unsaved = self._unsaved, None
                await self._save([mark])
            repairs = self._driver.facades.storage.status()
            if repairs.repaired_count > repaired_count and not repairs.pending_repair_count:
                log.write("info", "damage_repaired", count=repairs.repaired_count - repaired_count)
                repaired_count = repairs.repaired_count
                self._is_requested = True  # a repaired delta may name another that is lost
            is_noticed = self._is_requested or self._store.damaged_count > unread_count
            if not is_noticed and trio.current_time() < due:
                continue
            self._is_requested, due = False, trio.current_time() + INTERVAL_S
            if is_noticed and may_have_marks(self._store):  # a restart must not cancel this scan
                await self._save([PutMeta(MARK_META, b"")])
            try:
                await self.scan(is_background=True)
            except HiveError as error:
                log.write("error", "scan_failed", reason=str(error), hint=error.hint)
                due = trio.current_time() + failures.next_pause_s(RETRIES)
            else:
                failures.reset()
            unread_count = self._store.damaged_count

    def _marker(self) -> Marker:
        return Marker(self._store, self._driver.facades.own.inception)

    def _first_delay_s(self) -> float:
        mark = self._marker().load(MARK_META)
        age_s = clocks.read().wall_us / SECOND_US - mark.at_ms / 1_000 if mark else INTERVAL_S
        return INTERVAL_S - age_s if age_s >= 0 else 0

    async def _save(self, writes: Sequence[PutMeta]) -> None:
        if not writes or self._store.is_read_only:
            return
        try:
            await trio.to_thread.run_sync(self._store.apply, writes)
        except StoreError as error:  # scans must work on a full disk
            self._driver.log.write("warning", "scan_mark_not_saved", reason=str(error))

    async def scan(self, *, is_background: bool = False, is_dry_run: bool = False) -> Scan:
        """Reads the whole store, repairs its indexes and starts to fetch damaged data from peers.

        In the background, bodies that have yet to arrive are left to reconciliation.
        """
        self._pacing = False  # a background scan that is under way speeds up
        async with self._lock:
            self._pacing = is_background
            mark = self._marker().make(0, at_ms=clocks.read().wall_us // MILLISECOND_US)
            try:
                found = await trio.to_thread.run_sync(self._scan, is_background, is_dry_run)
            except UNREADABLE as error:
                is_damage = isinstance(error, StoreDamaged | RebuildNeeded)
                if isinstance(error, HiveError) and error.hint and not is_damage:
                    raise
                raise RebuildNeeded(f"the store is damaged: {error}", hint=REBUILD_HINT) from None
            if not (found.damage or found.index_fault_count):
                self._unsaved = PutMeta(MARK_META, mark.to_body())
            elif not is_dry_run:
                await self._save(invalidate_marks(self._store))
                await self._unindex_lost(found.damage)
                await self._driver.ask(Repair(found.damage, bool(found.index_fault_count)))
                self._driver.log.write(
                    "warning",
                    "damage_found",
                    entries=len(found.damage.entries),
                    bodies=len(found.damage.bodies),
                    records=len(found.damage.records),
                    index_entries=found.index_fault_count,
                    hint="the node repairs it from peers; `hive repair` shows what remains",
                )
            self._known = self._known if is_dry_run else found.damage
            return found

    async def _unindex_lost(self, damage: Damage) -> None:
        """Removes lost entries from the indexes before they are fetched again.

        Otherwise each would be indexed twice, and a forget would remove only one of the two.
        """
        lost = (id for id, at in damage.entries.items() if at.sequence)
        if any(id not in self._known.entries for id in lost):
            rows = await trio.to_thread.run_sync(self._store.erase_unlisted_rows)
            self._driver.followers.store_changed(rows)
            await self._driver.indexer.apply_erasures()

    def damaged_ids(self) -> list[DeltaId]:
        """The deltas for which a good copy is wanted."""
        return self._driver.facades.storage.damaged_ids()

    async def progress(self) -> RepairProgress:
        """What is still being fetched."""
        answer = await self._driver.ask(Repair(Damage()))
        assert isinstance(answer, RepairProgress)
        return answer

    def _scan(self, is_background: bool, is_dry_run: bool) -> Scan:
        store, federation, pause = self._store, self._driver.facades.federation, self._pacer()
        store.clear_damaged()
        awaited = set(store.missing_bodies(DAMAGE_COUNT_MAX) if is_background else ())

        def find() -> Damage:
            found = find_damage(store, federation, pause)
            lost = {id: at for id, at in found.bodies.items() if id not in awaited}
            return replace(found, bodies=lost)

        try:
            damage = find()
        except UNREADABLE:  # an index that cannot be followed
            count = store.reindex(is_dry_run=is_dry_run)
            return Scan(Damage() if is_dry_run else find(), count)
        if is_background and not (damage or damage.has_unlisted) and store.looks_consistent():
            return Scan(damage, 0)
        count = store.reindex(is_dry_run=is_dry_run)
        return Scan(find() if count and not is_dry_run else damage, count)

    def _pacer(self) -> Callable[[], None]:
        resumed_us = clocks.read().monotonic_us + BURST_US

        def pause() -> None:
            nonlocal resumed_us
            trio.from_thread.check_cancelled()
            worked_us = clocks.read().monotonic_us - resumed_us
            if self._pacing and worked_us > 0:
                time.sleep(min(0.2, IDLE_FACTOR * worked_us / SECOND_US))
                resumed_us = clocks.read().monotonic_us

        return pause
