"""Keeps Postgres in step with the store, and reports its commits for storage receipts.

LMDB is written first and is the only queue, so an outage of any length needs no memory.
"""

from __future__ import annotations

import shutil
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

import trio

from hive.errors import HiveError
from hive.node.config import NodeConfig
from hive.node.home import Home
from hive.node.runtime.driver import Driver
from hive.node.runtime.indexer import is_made_from
from hive.protocol.consensus.archive import next_page
from hive.protocol.durability.commands import BackendCommitted
from hive.protocol.ports import PutMeta, Row
from hive.search.backend import SearchBackend
from hive.store.lmdb.rewrite import erased_count
from hive.store.lmdb.store import LmdbStore
from hive.store.postgres.database import Database
from hive.store.postgres.mirror import BATCH_ROWS, Mirror
from hive.store.postgres.progress import ATTACHED_META, SCRUBBED_META, erasure_backlog, is_attached

if TYPE_CHECKING:
    from hive.search.embedders.static import Embedder
    from hive.search.index import SearchIndexConfig

BACKEND: Final = "postgres"
POLL_S: Final = 1
"""The pause between retries, and between health checks of an idle connection."""
SHUTDOWN_S: Final = 3
ERASED_ROWS_MAX: Final = 65_536
"""With more erasures waiting, the list is dropped and all erased rows are compared."""


class PostgresFollower:
    """One node's link to its database."""

    def __init__(
        self, home: Home, settings: NodeConfig, store: LmdbStore, driver: Driver, *, is_copy: bool
    ) -> None:
        own = driver.peer.core.own
        # A copy still has the identity of its original, whose database it must not touch.
        self.database = Database(settings.postgres_url, own.org, b"" if is_copy else own.inception)
        self.mirror = Mirror(self.database, store, self._governance_page)
        self.searches = settings.postgres_search
        self.row = 0
        """The last row known to be committed."""
        self.failure: HiveError | None = None
        """Why the last attempt failed, until one succeeds."""
        self._store, self._driver, self._zone = store, driver, settings.postgres_zone
        self._erased: list[int] = []
        self._attached_at: int | None = None
        """The database's `loss_count` when it was last compared with the store."""
        self._wake, self._lock = trio.Event(), trio.Lock()
        if self.searches and home.recall.exists():
            shutil.rmtree(home.recall)  # erasures would no longer reach it

    @property
    def unscrubbed_count(self) -> int:
        """How many erased rows may still have bytes in the tables' files."""
        return erasure_backlog(self._store)

    def open_index(self, embedder: Embedder, config: SearchIndexConfig) -> SearchBackend:
        """Opens the search backend. Blocks."""
        from hive.search.postgres.index import PostgresIndex

        index = PostgresIndex(self.database, embedder, config)
        if not is_made_from(index, self._store):
            index.clear()
        return index

    def store_changed(self, erased_rows: Sequence[int]) -> None:
        """The store committed a write."""
        self._erased += erased_rows
        if len(self._erased) > ERASED_ROWS_MAX:
            self._erased, self._attached_at = [], None
        self._wake.set()

    async def run(self, *, task_status: trio.TaskStatus[None]) -> None:
        """Follows the store until cancelled. It starts after one attempt, successful or not."""
        await self._report(0)
        await self._attempt()
        task_status.started()
        while True:
            if self.failure is not None:
                await trio.sleep(POLL_S)
            elif self.row >= self._store.last_row():
                with trio.move_on_after(POLL_S):
                    await self._wake.wait()
            await self._attempt()

    async def finish(self) -> None:
        """Copies the last writes before the node closes. The next start copies any rest."""
        with trio.move_on_after(SHUTDOWN_S):
            while not self.failure and (self._wake.is_set() or self.row < self._store.last_row()):
                await self._attempt()

    async def catch_up(self) -> None:
        """Copies everything that is stored now. Raises `StoreError`."""
        last = self._store.last_row()
        await self._step()
        while self.row < last:
            await self._step()

    async def scrub(self) -> None:
        """Removes all rows erased so far from the tables' files. Raises `StoreError`."""
        count = erased_count(self._store)
        async with self.paused():
            pass  # the next step compares every erased row
        await self.catch_up()
        async with self._lock:
            await trio.to_thread.run_sync(self.mirror.drop_leftovers)
        await trio.to_thread.run_sync(self.mirror.rewrite, abandon_on_cancel=True)
        done = PutMeta(SCRUBBED_META, count.to_bytes(8))
        await trio.to_thread.run_sync(self._store.apply, [done])

    @asynccontextmanager
    async def paused(self) -> AsyncIterator[None]:
        """Stops copying. Afterwards the database is compared with the store again."""
        async with self._lock:
            self._attached_at = None
            yield

    async def _attempt(self) -> None:
        try:
            await self._step()
        except HiveError as error:
            if str(error) != str(self.failure):
                log = self._driver.log
                log.write("error", "postgres_failed", reason=str(error), hint=error.hint)
            self.failure = error

    async def _step(self) -> None:
        async with self._lock:
            has_work, self._wake = self._wake.is_set(), self._fresh_wake()
            try:
                if self._attached_at != self.database.loss_count:
                    has_work = True
                    await self._attach()
                has_work |= self.row < self._store.last_row()
                work = self.mirror.copy_batch if has_work else self.mirror.verify
                if (row := await trio.to_thread.run_sync(work)) != self.row:
                    await self._report(row)
                while self._erased:
                    rows, self._erased = self._erased[:BATCH_ROWS], self._erased[BATCH_ROWS:]
                    await trio.to_thread.run_sync(self.mirror.erase, rows)
            except BaseException as error:
                self._attached_at = None
                if isinstance(error, HiveError):  # the data may be lost, so sign no new receipts
                    await self._driver.ask(BackendCommitted(BACKEND, self._zone, 0))
                raise
            if self.failure is not None:
                self.failure = None
                self._driver.log.write("info", "postgres_recovered", row=self.row)

    def _governance_page(self, charter: bytes, last: int) -> list[tuple[int, bytes]] | None:
        """Reads the running log: a delta can reach the store before the entry that allowed it."""
        return trio.from_thread.run_sync(next_page, self._driver.peer.governance.log, charter, last)

    def _fresh_wake(self) -> trio.Event:
        """Keeps an event that is not set, because `run` may be waiting for it."""
        return trio.Event() if self._wake.is_set() else self._wake

    async def _attach(self) -> None:
        """Finds out what the database has, and applies every erasure that it missed."""
        self._attached_at = self.database.loss_count
        await self._report(await trio.to_thread.run_sync(self.mirror.verify))
        if not is_attached(self._store):
            await trio.to_thread.run_sync(self._store.apply, [PutMeta(ATTACHED_META, b"1")])
        last = Row(0)
        while rows := self._store.erased_rows(last, BATCH_ROWS):
            await trio.to_thread.run_sync(self.mirror.erase, rows)
            last = rows[-1]
        if self.searches:
            await self._driver.projector.reopen()
        else:
            await trio.to_thread.run_sync(self.mirror.clear_search)

    async def _report(self, row: int) -> None:
        self.row = row
        await self._driver.ask(BackendCommitted(BACKEND, self._zone, row))
