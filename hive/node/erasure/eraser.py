"""Removes erased text from the files of the store and the indexes, on demand and on a schedule.

The indexes are purged after the store's snapshot is taken and before its file is replaced. The
rename is thus the only commit point: a row marked as scrubbed is gone from every file of the home.

Apart from the schedule, a pass runs at these times:

- Node stopping: before it exits. After 5 s it gives up and logs `erasure_postponed`.
- After a kill or a postponed pass: within a minute of the next start, or at the end of the next
  command that uses the store.

A scheduled pass starts at half of `erase_within_s`, which leaves room for retries.

Without a running node, commands also apply retention, at most once per half of `erase_within_s`,
and only while the home has recent freshness statements.
"""

from __future__ import annotations

import math
import shutil
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from hive.errors import HiveError, StoreError
from hive.memory.deltas.log import Held
from hive.node import clocks
from hive.node.erasure.places import Places
from hive.node.facades.storage import until
from hive.node.home import FILE_META, PLACE_META, Home
from hive.node.runtime.driver import Driver
from hive.node.runtime.followers.follower import Followers
from hive.node.runtime.followers.graph_indexer import GraphIndexer
from hive.protocol.erasure.receipts import EditsChecked, Progress
from hive.protocol.gc.collection import CollectRecords, RecordsCollected
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Token
from hive.protocol.policy.held_outcomes import Drops
from hive.protocol.policy.retirement import PURGED, SCRUBBED, tombstone, tombstones
from hive.protocol.ports import PutMeta, Write
from hive.store.errors import fault_of
from hive.store.lmdb.erasure.rewrite import rewrite, unscrubbed_count
from hive.store.lmdb.store import LmdbStore
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.node.runtime.maintenance.postgres_follower import PostgresFollower

POLL_S_MAX: Final = 60
SHUTDOWN_S: Final = 5
"""How long a stopping daemon tries to erase; service managers kill one that takes much longer."""
SWEEP_S_MAX: Final = 60
"""How long a command waits for a sweep. Without a limit, a steady stream of forgets would keep it
waiting."""
FRESHNESS_WAIT_S: Final = 0.5
COLLECTED_BYTES: Final = 700
FREED_DIVISOR: Final = 8
"""A pass also runs once collected trust records, at this size each, were an eighth of the store."""
EMPTIED_COUNT_MAX: Final = 4_096
SWEPT_META: Final = "retention-swept"


class Eraser:
    """The erasure passes of one node."""

    def __init__(
        self,
        home: Home,
        store: LmdbStore,
        driver: Driver,
        followers: Followers,
        within_s: int,
        postgres: PostgresFollower | None,
        graph: GraphIndexer,
        places: Places,
    ) -> None:
        self._postgres = postgres
        self._graph = graph
        self._places = places
        self._held_writes, self._storage = driver.facades.approvals.drafts, driver.facades.storage
        self._home, self._store, self._driver, self._followers = home, store, driver, followers
        self._poll_s = min(POLL_S_MAX, within_s / 10)
        self._delay_us = within_s * SECOND_US // 2  # the other half is for the pass and retries
        self._due_us = 0  # erasures left by an earlier process may be overdue
        self._lock, self._wake = trio.Lock(), trio.Event()
        self._collected_count = 0
        """`Collector.dropped_count` at the last pass."""
        self._scrubbed_us = 0
        """When the last complete pass began."""
        self._emptied_us: BoundedMap[tuple[str, int], int] = BoundedMap(EMPTIED_COUNT_MAX)
        """When a handed-over namespace was first found empty, by its name and policy epoch."""
        self.failure: HiveError | None = None
        """Why the last automatic pass failed, until a pass succeeds."""

    @property
    def pending_count(self) -> int:
        """How many erased deltas and dropped pending writes may still have bytes in the files."""
        return self._places.pending_count()

    @property
    def next_pass_s(self) -> int:
        """Seconds until the pass for the pending erasures is due."""
        return max(0, (self._due_us - clocks.read().monotonic_us) // SECOND_US)

    def progress(self, held: Held) -> Progress:
        """Whether a forgotten or expired body has left the home's files and Postgres."""
        return self._places.progress(held)

    async def needs_pass(self, held: Held) -> bool:
        """Whether the files may still have an erased body, or an edit that repeats its text."""
        return self.progress(held) is Progress.PENDING or await self._places.has_edits_of(held)

    async def check_edits(self, token: Token, held: Held) -> None:
        """Answers the peer, which signs no receipt without this check."""
        are_erased = False
        try:
            are_erased = not await self._places.has_edits_of(held)
        except HiveError as error:
            self._driver.log.write("error", "erasure_not_checked", reason=str(error))
        self._driver.tell(EditsChecked(token, are_erased))

    def draft_progress(self, action: bytes) -> Progress:
        """Whether one of this node's pending or queued writes has left the home's files."""
        progress = self._held_writes.progress(action)
        is_in_old_store = progress is Progress.ERASED and self._home.replaced_stores
        return Progress.OLD_STORE if is_in_old_store else progress

    def handover_progress(self, namespace: str) -> Progress:
        """Whether a namespace that this node may no longer hold has left its files and Postgres.

        A busy node always has pending erasures, so a pass since the namespace was empty counts too.
        """
        key = namespace, self._driver.facades.access.policies.of(namespace).epochs[-1]
        if (progress := self._places.handover_progress(namespace)) is not Progress.ERASED:
            self._emptied_us.pop(key)
            return progress
        emptied_us = self._emptied_us.get(key) or clocks.read().monotonic_us
        self._emptied_us.put(key, emptied_us)
        is_scrubbed = emptied_us < self._scrubbed_us or not self.pending_count
        return Progress.ERASED if is_scrubbed else Progress.PENDING

    async def run(self) -> None:
        """Erases on schedule until cancelled."""
        while True:
            now_us = clocks.read().monotonic_us
            if not self.pending_count and not self._has_garbage():
                self._due_us = now_us + self._delay_us
            with trio.move_on_after(self._poll_s):
                await self._wake.wait()
            self._wake = trio.Event()
            if clocks.read().monotonic_us >= self._due_us:
                await self._erase_pending()

    def _purged(self) -> list[str]:
        """The retired prefixes that were purged since the last pass."""
        return [prefix for prefix, state in tombstones(self._store).items() if state == PURGED]

    def _has_garbage(self) -> bool:
        """Whether a pass is worthwhile although no body was erased."""
        count = self._storage.status().collected_record_count - self._collected_count
        is_much = count * COLLECTED_BYTES * FREED_DIVISOR > self._store.usage().bytes_used
        return is_much or bool(self._purged() or self._held_writes.unscrubbed_count)

    async def collect(self) -> RecordsCollected:
        """Finishes the purge of retired namespaces, and deletes the uncited trust records."""
        await self._finish_purge()
        with trio.move_on_after(SWEEP_S_MAX):
            answer = await self._driver.ask(CollectRecords())
            assert isinstance(answer, RecordsCollected)
            return answer
        return RecordsCollected(0, "it takes longer, and continues in the background")

    async def _finish_purge(self) -> None:
        if self._storage.status().is_purging and not self._store.is_read_only:
            with trio.move_on_after(SWEEP_S_MAX):
                await until(lambda: not self._storage.status().is_purging)

    def erase_soon(self) -> None:
        """Makes the next scheduled pass due at once."""
        self._due_us = 0
        self._wake.set()

    async def finish(self, *, is_daemon: bool) -> None:
        """Erases before the node closes, because it may not run again before the deadline."""
        with trio.move_on_after(SHUTDOWN_S if is_daemon else math.inf) as scope:
            await self._erase_pending(sweeps=not is_daemon)
        if scope.cancelled_caught:
            self._driver.log.write("warning", "erasure_postponed", hint="run `hive compact`")

    async def erase(self, *, packs_all: bool = False) -> tuple[int, int]:
        """Runs one pass now; returns the size of the store's file before and after."""
        await self.sweep_cut_off()
        await self._places.review()
        async with self._lock:
            return await self._erase(packs_all)

    async def sweep_cut_off(self) -> None:
        """Applies the erasures that are due to cut-off deltas and reissues."""
        if not (self._store.cut_off_ids(b"", 1) or self._store.restored_pairs(1)):
            return
        with trio.move_on_after(SWEEP_S_MAX):
            await self._storage.sweep_cut_off()
        await trio.to_thread.run_sync(self._store.apply, [])  # waits for all earlier writes

    async def _erase_pending(self, *, sweeps: bool = False) -> None:
        try:
            if sweeps:
                await self._finish_purge()
                await self.sweep_expired()
                await self._sweep_cut_off_offline()
            if self._store.is_in_place():  # or the review would edit another home's files
                await self._places.review()
            async with self._lock:
                if unscrubbed_count(self._store) or self._has_garbage():
                    await self._erase()
                else:
                    await self._scrub_postgres()
        except HiveError as error:
            self.failure = error
            self._driver.log.write("error", "erasure_failed", reason=str(error), hint=error.hint)

    def drop_bodies(self, ids: Sequence[DeltaId]) -> None:
        """Has the peer erase these bodies, so that quotas and followers learn of it."""
        if not self._store.is_read_only:
            self._storage.drop_bodies(ids)

    async def _drop_forgotten_edits(self) -> None:
        """Erases the edits that repeat a forgotten text. The forget could not name them."""
        with trio.move_on_after(SWEEP_S_MAX):
            while ids := await self._graph.forgotten_edits():
                self.drop_bodies(ids)
                await trio.sleep(0.02)
            return
        raise StoreError(
            "edits of a forgotten text could not be erased", hint="check the free disk space"
        )

    async def _erase(self, packs_all: bool = False) -> tuple[int, int]:
        self._store.require_in_place()
        began_us = clocks.read().monotonic_us
        await self._drop_forgotten_edits()
        collected_count, purged = self._storage.status().collected_record_count, self._purged()
        if purged and self._postgres:
            await self._postgres.mark_stale()  # deltas without a body are not listed as erased
        if self._held_writes.unscrubbed_count:
            await trio.to_thread.run_sync(self._store.apply, [])  # waits for drops in flight
        drops = Drops.load(self._store)
        before, after = await trio.to_thread.run_sync(self._rewrite, bool(purged), packs_all)
        self._collected_count = collected_count
        done = [tombstone(prefix, SCRUBBED) for prefix in purged]
        done += [drops.scrubbed_write()] if self._held_writes.unscrubbed_count else []
        if done:
            await trio.to_thread.run_sync(self._store.apply, done)
        self._driver.log.write("info", "store_rewritten", bytes_before=before, bytes=after)
        await self._scrub_postgres()
        self._due_us, self.failure = began_us + self._delay_us, None
        self._scrubbed_us = began_us
        return before, after

    async def _scrub_postgres(self) -> None:
        """Erases in Postgres. It runs last, so that an outage cannot delay the local rewrite."""
        if self._postgres and self._postgres.unscrubbed_count:
            await self._postgres.scrub()
            self.failure = None

    def _rewrite(self, sweeps: bool = False, packs_all: bool = False) -> tuple[int, int]:
        abandoned = self._home.store.with_suffix(".compact")  # left by a killed compaction
        try:
            if abandoned.exists():
                shutil.rmtree(abandoned)
        except OSError as error:
            raise fault_of(error) from None
        return rewrite(
            self._store,
            copied=partial(trio.from_thread.run, self._followers.scrub),
            last_writes=self._place,
            checkpoint=trio.from_thread.check_cancelled,
            sweeps=sweeps,
            packs_all=packs_all,
        )

    def _place(self, data: Path) -> list[Write]:
        """The writes that update `Home.marks` for the rewritten file.

        An original store must still count as the original afterwards, and a clone as a clone.
        """
        if self._home.is_original(self._store):
            return [*self._home.marks(data)]
        file_mark = self._home.file_mark(data) if self._home.has_same_file(self._store) else b""
        return [PutMeta(PLACE_META, b"copy"), PutMeta(FILE_META, file_mark)]

    async def _sweep_cut_off_offline(self) -> None:
        """Sweeps cut-off deltas at the end of a command.

        They expire only once a freshness statement confirms the clock, so this waits briefly for
        one.
        """
        facades = self._driver.facades
        if facades.history.has_timed_out_entries(facades.retention.confirmed_ms()):
            with trio.move_on_after(FRESHNESS_WAIT_S):
                await until(facades.network.is_fresh_within_org)
            await self.sweep_cut_off()
        elif self._storage.status().is_sweeping_cut_off:
            await self.sweep_cut_off()

    def may_keep_expired(self) -> bool:
        """After a sweep: whether it may have left expired text, for lack of a confirmed time."""
        if self._storage.is_time_confirmed():
            return False
        now_ms = clocks.read().wall_us // 1_000
        return self._has_retention() or self._storage.may_hold_expired(now_ms)

    def _has_retention(self) -> bool:
        return any(map(self._driver.facades.access.rules.retention_ms, self._store.namespaces()))

    async def sweep_expired(self, *, is_requested: bool = False) -> None:
        """Applies expiries and retention without waiting for the peer's periodic sweep."""
        facades = self._driver.facades
        now_us = facades.retention.confirmed_ms() * 1_000
        swept_us = int.from_bytes(self._store.meta(SWEPT_META) or b"")
        is_recent = 0 <= now_us - swept_us < self._delay_us
        has_retention = (is_requested or not is_recent) and self._has_retention()
        has_work = (
            self._storage.may_hold_expired if is_requested else self._storage.has_due_expiries
        )
        if not (has_retention or has_work(now_us // 1_000)):
            return
        with trio.move_on_after(FRESHNESS_WAIT_S):
            await until(facades.network.is_fresh_within_org)
        await self._storage.sweep_expired()
        # The writer works in order, so this also waits for the sweep's writes.
        await trio.to_thread.run_sync(self._store.apply, [PutMeta(SWEPT_META, now_us.to_bytes(8))])
