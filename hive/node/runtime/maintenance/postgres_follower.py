"""Keeps Postgres in step with the store, and reports its commits for storage receipts.

LMDB is written first and is the only queue, so an outage of any length needs no memory.

The node retries every second. When the server is back, it applies the missed erasures and resumes
at the position stored in the database. An emptied database is filled again. A starting node does
not wait for Postgres, and a stopping one disconnects after 9 s.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

import trio

from hive.errors import HiveError, StoreError
from hive.node.concurrency.waiting import delays_s
from hive.node.config import NodeConfig
from hive.node.home import Home
from hive.node.index_files import remove_index
from hive.node.runtime.driver import Driver
from hive.node.runtime.followers.follower import StoreFollower
from hive.node.runtime.followers.indexer import is_made_from
from hive.protocol.durability.commands import BackendCommitted
from hive.protocol.limits.backoff import Delays
from hive.protocol.ports import PutMeta, Row
from hive.search.backend import SearchBackend
from hive.search.entries import entry_of
from hive.store.lmdb.erasure.rewrite import erased_count
from hive.store.lmdb.store import LmdbStore
from hive.store.postgres.database import OWNER_HINT, Database
from hive.store.postgres.mirror import BATCH_ROWS, ERASABLE_TABLES, Mirror
from hive.store.postgres.progress import (
    ATTACHED_META,
    FILE_META,
    SCRUBBED_META,
    STALE_META,
    erasure_backlog,
    is_attached,
)

if TYPE_CHECKING:
    from hive.search.embedders.static import Embedder
    from hive.search.index import SearchIndexConfig
    from hive.search.postgres.index import PostgresIndex
    from hive.search.storage.shares import IndexShares

BACKEND: Final = "postgres"
POLL_S: Final = 1
"""The pause between retries, and between health checks of an idle connection."""
SAMPLE_INTERVAL_S: Final = 5
SHUTDOWN_S: Final = 3
DISCONNECT_S: Final = 9
"""How long a stopping daemon stays connected, to copy its last writes and erase once more."""


class PostgresFollower(StoreFollower):
    """One node's link to its database. `row` is the last row known to be committed there."""

    gather_s = 0
    idle_s = POLL_S
    erase_count = BATCH_ROWS

    def __init__(
        self,
        home: Home,
        settings: NodeConfig,
        store: LmdbStore,
        driver: Driver,
        *,
        is_copy: bool,
        on_stale: Callable[[], None],
    ) -> None:
        super().__init__(store, is_local=False)
        own = driver.facades.own
        # A clone still has the identity of its original, whose database it must not touch.
        self.database = Database(settings.postgres_url, own.org, b"" if is_copy else own.inception)
        self.mirror = Mirror(self.database, store, self._governance_page)
        self.searches = settings.postgres_search
        self.failure: HiveError | None = None
        """Why the last attempt failed, until one succeeds."""
        self.may_rewrite = True
        """False while the role is known to lack the right to vacuum."""
        self.on_stale = on_stale
        """Called when Postgres may hold erased data again, and so needs another erasure pass."""
        self._store, self._driver, self._zone = store, driver, settings.postgres_zone
        self._reported_row = 0
        """The last row for which receipts may be signed."""
        self._is_started = False
        self._has_changes = False
        """True after a commit, which may have added records or log entries but no row."""
        self._attached_at: int | None = None
        """The database's `loss_count` when it was last compared with the store."""
        self._checked_at: int | None = None
        """The database's `loss_count` when `_check_server` last looked for the erasure pass."""
        self._hidden_mark: object = None
        """Of the hidden deltas whose bodies the connected database is known to lack."""
        self._connected = trio.CancelScope()
        self._index: PostgresIndex | None = None
        self._sampled_row = 0
        """A row that the search table must have; 0 if none is known."""
        self._sample_at_s = 0.0
        if self.searches:
            remove_index(home.recall)  # erasures would no longer reach it

    @property
    def backlog_count(self) -> int:
        """The stored rows that Postgres is not known to have, also while it is unreachable."""
        return max(0, self._store.last_row() - self.row)

    @property
    def unscrubbed_count(self) -> int:
        """How many erased rows may still have bytes in the tables' files."""
        return erasure_backlog(self._store)

    @property
    def has_last_pass(self) -> bool:
        """Whether the connected server is known to have applied the last erasure pass."""
        return self._checked_at == self.database.loss_count and not self._store.meta(STALE_META)

    def open_index(
        self, embedder: Embedder, config: SearchIndexConfig, shares: IndexShares
    ) -> SearchBackend:
        """Opens the search backend, or reopens it and keeps its in-memory data. Blocks."""
        from hive.search.postgres.index import PostgresIndex

        if self._index is None:
            self._index = PostgresIndex(self.database, embedder, config, shares)
        else:
            self._index.reopen()
        if not is_made_from(self._index, self._store) or self._has_lost_entries(self._index):
            self._index.clear()
        return self._index

    def _has_lost_entries(self, index: PostgresIndex) -> bool:
        """Whether the search table was emptied, or restored without its rows. Blocks."""
        last_row = index.complete_row
        row = self._sampled_row
        if not (0 < row <= last_row and self._is_searchable(row)):
            recent = range(max(1, last_row - BATCH_ROWS), last_row + 1)
            row = next(filter(self._is_searchable, recent), 0)
            self._sampled_row = row
        # The store is read again, because the row may have been erased meanwhile.
        return bool(row) and not index.still_found([row]) and self._is_searchable(row)

    def _is_searchable(self, row: int) -> bool:
        found = self._store.rows_after(Row(row - 1), 1)
        return any(held.row == row and entry_of(held, lambda leaf: None) for held in found)

    def store_changed(self, erased_rows: Sequence[int]) -> None:
        self._has_changes = True
        super().store_changed(erased_rows)

    async def run(self, is_daemon: bool = False, *, task_status: trio.TaskStatus[None]) -> None:
        """Starts copying, and disconnects when cancelled.

        A short-lived command waits for the first connection, and a daemon does not. Disconnecting
        unblocks threads that wait for the server, which cancellation alone cannot do.
        """
        await self._report(0)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._disconnect_at_end)
            if not is_daemon:
                await self._connect()
            self._is_started = True
            self._changed.set()
            task_status.started()

    async def _disconnect_at_end(self) -> None:
        try:
            with self._connected:
                await trio.sleep_forever()
        finally:
            self.database.close()

    async def finish(self, *, is_daemon: bool = False) -> None:
        """Copies the last writes before the node closes. The next start copies what remains."""
        if is_daemon:
            self._connected.deadline = trio.current_time() + DISCONNECT_S
        with trio.move_on_after(SHUTDOWN_S):
            while not self.failure and (
                self._has_changes or self._erased or self.row < self._store.last_row()
            ):
                await self._attempt()

    async def catch_up(self) -> None:
        """Copies everything that is stored now. Raises `StoreError`."""
        if self.is_open:
            await self._step(self._add)  # with nothing to copy, this checks the connection
        await super().catch_up()
        if self._has_changes:
            await self._step(self._add)

    async def scrub(self) -> None:
        """Removes all rows erased so far from the tables' files. Raises `StoreError`."""
        count = erased_count(self._store)
        async with self.paused():
            pass  # reconnecting compares every erased row, also in the search tables
        await self.catch_up()
        checked_at = self._checked_at
        async with self._lock:
            await trio.to_thread.run_sync(self.mirror.drop_leftovers)
        await trio.to_thread.run_sync(self.mirror.rewrite_search, abandon_on_cancel=True)
        async with self._lock:
            await trio.to_thread.run_sync(self.mirror.rewrite, abandon_on_cancel=True)
            file = await trio.to_thread.run_sync(self.mirror.file)
            if checked_at != self.database.loss_count:  # another server may still have the rows
                raise StoreError(
                    "the connection to Postgres was lost during the erasure pass",
                    hint="run `hive compact`",
                )
            done = {SCRUBBED_META: count.to_bytes(8), FILE_META: file, STALE_META: b""}
            writes = [PutMeta(key, value) for key, value in done.items()]
            await trio.to_thread.run_sync(self._store.apply, writes)
            self._checked_at, self.may_rewrite = checked_at, True

    async def mark_stale(self) -> None:
        """Withholds erasure receipts until another pass, and asks for that pass."""
        await trio.to_thread.run_sync(self._store.apply, [PutMeta(STALE_META, b"1")])
        self.on_stale()

    @asynccontextmanager
    async def paused(self) -> AsyncIterator[None]:
        """Stops copying. Afterwards the database is compared with the store again."""
        async with self._lock:
            self._attached_at = None
            yield

    async def _connect(self) -> None:
        """Applies missed erasures and copies only one batch, so that a short-lived command does not
        wait for the whole backfill."""
        try:
            await self._step(self._add)  # while closed, a step only opens the database
            await self.apply_erasures()
            await self._step(self._add)
        except HiveError as error:
            self._failed(error)

    async def _attempt(self) -> None:
        try:
            await self.catch_up()
        except HiveError as error:
            self._failed(error)

    # Following the store.

    @property
    def is_open(self) -> bool:
        return self._attached_at == self.database.loss_count

    def _is_needed(self) -> bool:
        return self._is_started

    def _failed(self, error: Exception) -> Delays:
        failure = error if isinstance(error, HiveError) else StoreError(str(error))
        if str(failure) != str(self.failure):
            self._driver.log.write("error", "postgres_failed", reason=str(error), hint=failure.hint)
        self.failure = failure
        return delays_s(POLL_S, POLL_S)  # writes may be waiting for the database

    async def _open(self) -> None:
        """Compares the database with the store, to find where copying must resume."""
        self._attached_at, self._has_changes = self.database.loss_count, True
        self._hidden_mark = None
        if (row := await trio.to_thread.run_sync(self.mirror.verify)) < self._reported_row:
            await self._report(row)
        self.row = min(self.row, row)
        await trio.to_thread.run_sync(self.mirror.rewind_archive)
        await self._check_server(self._attached_at)
        if not is_attached(self._store):
            await trio.to_thread.run_sync(self._store.apply, [PutMeta(ATTACHED_META, b"1")])
        if self.searches:
            await self._driver.indexer.reopen()
        else:
            await trio.to_thread.run_sync(self.mirror.clear_search)

    async def _add(self) -> None:
        retention = self._driver.facades.retention
        if (mark := retention.hidden_mark()) != self._hidden_mark:
            await trio.to_thread.run_sync(self.mirror.withhold, retention.hidden_ids())
            self._hidden_mark = mark
        has_work, self._has_changes = self._has_changes or self.row < self._store.last_row(), False
        work = self.mirror.copy_batch if has_work else self.mirror.verify
        row = await trio.to_thread.run_sync(work)
        # A row that is merely visible may come from a commit that no standby confirmed.
        if row < self.row or (has_work and row != self._reported_row):
            await self._report(row)
        if self.failure is not None:
            self.failure = None
            self._driver.log.write("info", "postgres_recovered", row=self.row)
        if self._index is not None and trio.current_time() >= self._sample_at_s:
            self._sample_at_s = trio.current_time() + SAMPLE_INTERVAL_S
            if await trio.to_thread.run_sync(self._has_lost_entries, self._index):
                await self._driver.indexer.reopen()

    async def _erase(self, rows: Sequence[int]) -> None:
        await trio.to_thread.run_sync(self.mirror.erase, rows)

    async def _interrupted(self, error: BaseException) -> None:
        self._attached_at = None
        if isinstance(error, HiveError):  # the data may be lost, so sign no new receipts
            self._reported_row = 0
            await self._driver.ask(BackendCommitted(BACKEND, self._zone, 0))

    def _governance_page(self, charter: bytes, last: int) -> list[tuple[int, bytes]] | None:
        """The next page of governance entries to copy, read from the peer's log.

        The store may not have them yet: a delta can be stored before the entry that allowed it.
        """
        return trio.from_thread.run_sync(
            self._driver.facades.governance.archive_page, charter, last
        )

    async def _check_server(self, loss_count: int) -> None:
        file = await trio.to_thread.run_sync(self.mirror.file)
        had_pass = any(self._store.meta(SCRUBBED_META) or b"")
        is_known = self._store.meta(STALE_META) or file == self._store.meta(FILE_META)
        if had_pass and not is_known and self._checked_at != loss_count:
            self._driver.log.write("warning", "postgres_erasure_repeated")
            await self.mark_stale()
        self._checked_at = loss_count
        may_rewrite = await trio.to_thread.run_sync(self.database.may_rewrite, ERASABLE_TABLES)
        if self.may_rewrite and not may_rewrite:
            self._driver.log.write("warning", "postgres_cannot_erase", hint=OWNER_HINT)
        self.may_rewrite = may_rewrite

    async def _report(self, row: int) -> None:
        self.row = self._reported_row = row
        await self._driver.ask(BackendCommitted(BACKEND, self._zone, row))
