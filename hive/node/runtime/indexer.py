"""Feeds new and erased rows from the store to the search index.

Indexing is off the ingest path. A search first catches up, so it finds acknowledged writes. The
index is loaded on first use.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import lru_cache, partial
from typing import Final, TypeVar

import trio

from hive.errors import ConfigError, StoreError
from hive.memory.authority import org_in
from hive.memory.filters import NO_FILTER, RecallFilter
from hive.memory.log import Held
from hive.memory.ranking import Candidate
from hive.node import clocks
from hive.protocol.ports import Row, StoreReader
from hive.search.backend import IndexFull, Query, SearchBackend
from hive.search.entries import entry_of, stored_entry_of
from hive.search.reranking import Reranker, rerank
from hive.search.version_scan import VersionScan
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId

FEED_ROWS: Final = 256
ERASED_ROWS: Final = 4_096
"""Page size when the store's erased rows are compared with the index."""
FEW_ROWS: Final = 16
"""Background batch size while a client is waiting for an answer."""
GIVE_WAY_S: Final = 0.02
"""The pause between such batches."""
TAIL_COUNT: Final = 8_192
"""With a longer backlog the pause shrinks, so that the index cannot fall far behind."""
BEHIND_COUNT: Final = 256
"""A longer backlog makes the driver slow down bulk replication."""
GRAPHED_ROWS: Final = 32
"""Rows added to an HNSW graph per step. A search waits for at most one step."""
FEW_GRAPHED_ROWS: Final = 4
"""The same while a client is waiting."""
FORGOTTEN_ROWS: Final = 128
"""Rows removed per step. A search waits for at most one step."""
GATHER_S: Final = 0.1
"""Background indexing starts this long after a write, to batch rows and let gossip go first."""
RETRY_S: Final = 2
UNSAVED_S: Final = 60
"""The pause after a failed snapshot or a model that could not be loaded."""
SAVE_AFTER_ROWS: Final = 5_000
SAVE_SHARE: Final = 50
"""The pause between snapshots, as a multiple of the time that the last one took."""

Result = TypeVar("Result")
Load = Callable[[DeltaId], Held | None]


class Indexer:
    """Keeps one `SearchBackend` in step with the store and runs queries in worker threads."""

    def __init__(
        self,
        reader: StoreReader,
        make: Callable[[], SearchBackend],
        failed: Callable[[str], None] = lambda reason: None,
        reranker: Reranker | None = None,
    ) -> None:
        """`make` opens the index on first use, in a worker thread. `failed` logs errors."""
        self._reranker = reranker
        self._org_of = lru_cache(maxsize=1_024)(partial(org_in, reader.record))
        self._reader = reader
        self._version_scan = VersionScan(reader, self._org_of)
        self._make = make
        self._failed = failed
        self._unforgotten: list[int] = []
        self.erasure_count = 0
        """Grows with every commit that erases something."""
        self._projection: SearchBackend | None = None
        self._opening = threading.Lock()
        self._is_started = False
        self._is_skipping = False
        """The last step found nothing to index, as in an import of links. Small steps would then
        only decode each stored batch many times over."""
        self.is_behind = False
        """Whether the tail was long when the background looked last."""
        self._begin: Callable[[], None] = lambda: None
        self._row = Row(0)
        self._save_at_us = 0
        self._graphed_count = 0
        self._wake = trio.Event()
        self._lock = trio.Lock()

    @property
    def projection(self) -> SearchBackend:
        """The index, opened if necessary."""
        with self._opening:
            if self._projection is None:
                made = self._make()
                self._row = Row(made.last_row)
                self._projection = made
            return self._projection

    @property
    def followed_row(self) -> Row | None:
        """The last row indexed; None until the index is opened."""
        return None if self._projection is None else self._row

    def start(self) -> None:
        """Starts background indexing without waiting for the first search."""
        if not self._is_started:
            self._is_started = True
            self._begin()

    def begun_by(self, begin: Callable[[], None]) -> None:
        """Sets the callback that spawns `run` when indexing is first needed."""
        self._begin = begin
        if self._is_started:
            begin()

    def wake(self) -> None:
        """The store has new rows."""
        self._wake.set()

    async def run(self, is_awaited: Callable[[], bool]) -> None:
        """Indexes in the background, yielding to clients while `is_awaited()` is true."""
        while True:
            self._wake = trio.Event()
            try:
                await self._follow(is_awaited)
            except (OSError, StoreError, ConfigError) as error:
                self._failed(str(error))
                self.is_behind = False  # slowing replication down would not help
                is_lasting = isinstance(error, ConfigError | IndexFull)
                await trio.sleep(UNSAVED_S if is_lasting else RETRY_S)
                continue
            await self._wake.wait()
            await trio.sleep(GATHER_S)

    async def catch_up(self) -> None:
        """Indexes up to the store's current last row; later writes do not prolong it."""
        self.start()
        projection = await trio.to_thread.run_sync(lambda: self.projection)
        last = self._reader.last_row()
        while self._row < last:
            async with self._lock:
                await self._advance(projection, FEED_ROWS)

    async def reopen(self) -> None:
        """Resumes where a remote index really is, and removes the erased rows that it still has."""
        async with self._lock:
            if self._projection is not None:
                self._projection = await trio.to_thread.run_sync(self._make)
                self._row = Row(self._projection.last_row)
                self.wake()
            await self.forget_erased()

    async def _follow(self, is_awaited: Callable[[], bool]) -> None:
        """Works off pending removals, new rows and graph building, in that order.

        Rows that arrive meanwhile wait for a full batch or the next pass.
        """
        if self._projection is None:
            await trio.to_thread.run_sync(lambda: self.projection)
        projection, last = self.projection, self._reader.last_row()
        while True:
            await self.forget([])
            tail = self._reader.last_row() - self._row
            self.is_behind = tail > BEHIND_COUNT
            if tail >= FEED_ROWS or (tail > 0 and self._row < last):
                await self._feed_background(projection, tail, is_awaited)
            elif not await self._grow_graphs(projection, is_awaited):
                return

    async def _feed_background(
        self, projection: SearchBackend, tail: int, is_awaited: Callable[[], bool]
    ) -> None:
        count = FEED_ROWS
        if is_awaited():
            await trio.sleep(GIVE_WAY_S * TAIL_COUNT / max(TAIL_COUNT, tail))
            count = FEED_ROWS if self._is_skipping else FEW_ROWS
        async with self._lock:
            await self._advance(projection, count)

    async def _grow_graphs(self, projection: SearchBackend, is_awaited: Callable[[], bool]) -> bool:
        """Returns whether there was any work."""
        count = GRAPHED_ROWS
        if is_awaited():
            await trio.sleep(GATHER_S)
            count = FEW_GRAPHED_ROWS
        grown_count = await trio.to_thread.run_sync(projection.grow_graphs, count)
        self._graphed_count += grown_count
        if max(self._graphed_count, projection.unsaved_count) > SAVE_AFTER_ROWS:
            await self._save(projection)
        return grown_count > 0

    async def _advance(self, projection: SearchBackend, count: int) -> None:
        await trio.to_thread.run_sync(self._feed_some, count)
        if projection.unsaved_count > SAVE_AFTER_ROWS:
            await self._save(projection)

    async def _save(self, projection: SearchBackend) -> None:
        """Takes a snapshot if one is due. A failure is logged and retried later."""
        began_us = clocks.read().monotonic_us
        if began_us < self._save_at_us:
            return
        self._graphed_count = 0
        pause_us = 0
        try:
            await trio.to_thread.run_sync(projection.snapshot)
        except (OSError, StoreError) as error:
            self._failed(str(error))
            pause_us = UNSAVED_S * SECOND_US
        ended_us = clocks.read().monotonic_us
        self._save_at_us = ended_us + max(pause_us, SAVE_SHARE * (ended_us - began_us))

    def _feed_some(self, count: int) -> None:
        last = self._reader.last_row()  # asked first: what is written meanwhile is still to come
        held = self._reader.rows_after(self._row, count)
        if not held:
            self._row = last
            return
        found = (stored_entry_of(self._reader, each, self._org_of) for each in held)
        entries = [entry for entry in found if entry is not None]
        self._is_skipping = not entries and len(held) == count
        if entries:
            self.projection.feed(entries)
        self._row = Row(held[-1].row)

    async def forget(self, rows: list[int]) -> None:
        """Removes erased rows from the index. If that fails, `run` retries."""
        self._unforgotten += rows
        if not self._unforgotten:
            return
        self.start()
        wanted = list(self._unforgotten)
        try:
            for start in range(0, len(wanted), FORGOTTEN_ROWS):
                some = wanted[start : start + FORGOTTEN_ROWS]
                await trio.to_thread.run_sync(self._forget_some, some)
        except (OSError, StoreError) as error:
            self.wake()
            raise StoreError(
                f"cannot remove forgotten memories from the recall index: {error}"
            ) from error
        done = dict.fromkeys(wanted)  # others may have forgotten some of them meanwhile
        self._unforgotten = [row for row in self._unforgotten if row not in done]

    def _forget_some(self, rows: list[int]) -> None:
        self.projection.forget(rows)

    def close(self) -> None:
        """Saves the index. Whatever cannot be saved is rebuilt from the store."""
        if self._projection is None:
            return
        try:
            self._projection.close()
        except (OSError, StoreError) as error:
            self._failed(str(error))

    async def purge(self) -> None:
        """Removes every trace of the store's erased rows from the index's files.

        Raises `StoreError` if that could not be completed.
        """
        async with self._lock:  # no row that was read before its erasure is still being fed
            await self.forget_erased()
            try:
                await trio.to_thread.run_sync(lambda: self.projection.purge())
            except OSError as error:
                raise _unwritable(error) from error

    async def forget_erased(self) -> None:
        """Removes erased rows that the index was not told about, as after a crash or restore."""
        last = Row(0)
        while rows := self._reader.erased_rows(last, ERASED_ROWS):
            try:
                found = await trio.to_thread.run_sync(self._still_found, rows)
            except OSError as error:
                raise StoreError(f"the recall index cannot be opened: {error}") from error
            await self.forget(found)
            last = rows[-1]

    def _still_found(self, rows: Sequence[Row]) -> list[int]:
        return self.projection.still_found(rows)

    async def search(
        self,
        text: str,
        namespaces: tuple[str, ...],
        count: int,
        is_exact: bool,
        filter: RecallFilter = NO_FILTER,
        is_keyword: bool = False,
    ) -> tuple[tuple[tuple[DeltaId, int], ...], bool]:
        """Ids and scores, best first, and whether every node would give the same answer."""
        query = Query(text, namespaces, count, is_exact, filter, is_keyword)
        hits, exact = await self.rank(query)
        return tuple((DeltaId(hit.delta_id), hit.score) for hit in hits), exact

    async def rank(self, query: Query) -> tuple[list[Candidate], bool]:
        """The hits as of now, best first, and whether every node would give the same answer."""
        return await self.read(partial(self.rank_in, query=query), drops_erased=True)

    def rank_in(
        self, index: SearchBackend, query: Query, load: Load | None = None
    ) -> tuple[list[Candidate], bool]:
        """The blocking part of `rank`, for use inside `read`. `load` replaces the store's reads."""
        from hive.search.page import rank_page

        reranker = None if query.is_keyword or query.is_exact else self._reranker
        query = replace(query, now_ms=query.now_ms or clocks.read().wall_us // 1_000)

        def text_of(id: bytes) -> str:
            held = (load or self._reader.delta)(DeltaId(id))
            entry = entry_of(held, self._org_of) if held else None
            return entry.text if entry else ""

        def ask(asked: Query) -> tuple[list[Candidate], bool]:
            if reranker is None:
                return index.query(asked)
            found, _ = index.query(replace(asked, count=max(asked.count, reranker.depth)))
            return rerank(reranker, asked.text, found, text_of), False

        return rank_page(ask, query, text_of)

    async def matches(self, query: str, texts: Sequence[str]) -> list[bool]:
        """Whether each text would be a strong hit for the query. It need not be stored."""
        return await trio.to_thread.run_sync(lambda: self.projection.matches(query, texts))

    async def select(
        self,
        namespaces: Sequence[str],
        filter: RecallFilter,
        count: int,
        before: tuple[int, bytes] | None = None,
    ) -> list[DeltaId]:
        """Matching memories, newest first, starting below the (hlc, id) `before`."""
        ids = await self._read(lambda index: index.select(namespaces, filter, count, before))
        return list(map(DeltaId, ids))

    async def counts(
        self, namespaces: Sequence[str], filter: RecallFilter = NO_FILTER
    ) -> dict[str, int]:
        """The number of matching memories in each namespace."""
        return await self._read(lambda index: index.counts(namespaces, filter))

    async def versions(self, id: DeltaId) -> list[DeltaId]:
        """The versions of a memory that are not erased, oldest first and current last."""
        if (held := self._reader.delta(id)) is None:
            return []
        try:
            ids = await self._read(lambda index: index.versions(held.row))
        except StoreError:  # `run` reports it
            ids = await trio.to_thread.run_sync(self._version_scan.versions, id)
        return list(map(DeltaId, ids))

    async def keyed(self, namespace: str, org: bytes, keys: Sequence[str]) -> list[list[DeltaId]]:
        """Like `versions`, for the memory with each of these keys."""

        def look_up(index: SearchBackend | VersionScan) -> list[list[DeltaId]]:
            return [list(map(DeltaId, index.keyed(namespace, org, key))) for key in keys]

        try:
            return await self._read(look_up)
        except StoreError:  # `run` reports it
            return await trio.to_thread.run_sync(look_up, self._version_scan)

    async def invalidations(self, ids: Sequence[bytes]) -> list[bytes]:
        """The ids of the invalidations of these memories."""
        rows = (held.row for id in ids if (held := self._reader.delta(DeltaId(id))))
        return await self._read(lambda index: index.invalidations(list(rows)), removals_max=0)

    async def read(
        self, function: Callable[[SearchBackend], Result], *, drops_erased: bool = False
    ) -> Result:
        """Runs `function` in a worker thread once the index reflects all acknowledged writes.

        A caller that itself drops erased hits need not wait for a bulk removal.
        """
        return await self._read(function, FORGOTTEN_ROWS if drops_erased else sys.maxsize)

    async def _read(
        self, read: Callable[[SearchBackend], Result], removals_max: int = sys.maxsize
    ) -> Result:
        """Runs `read` in a worker thread once the index reflects all acknowledged writes."""
        await trio.lowlevel.checkpoint()  # lets the task of a just-acknowledged forget start
        if 0 < len(self._unforgotten) <= removals_max:
            try:
                await self.forget([])
            except StoreError as error:  # `run` retries; a full disk must not stop reads
                self._failed(str(error))
        self.start()
        last = self._reader.last_row()

        def feed_and_read() -> Result:
            while self._row < last:
                self._feed_some(FEED_ROWS)
            return read(self.projection)

        try:
            if self._projection is None or last - self._row > FEED_ROWS:
                await self.catch_up()
            if self._row >= last:
                return await trio.to_thread.run_sync(read, self.projection)
            async with self._lock:  # a short backlog shares the query's thread switch
                return await trio.to_thread.run_sync(feed_and_read)
        except OSError as error:
            raise _unwritable(error) from error


def _unwritable(error: OSError) -> StoreError:
    return StoreError(f"cannot write the search index: {error}", hint="check the free disk space")


def is_made_from(projection: SearchBackend, reader: StoreReader) -> bool:
    """Whether a saved index was built from this store.

    A restored, older store reuses row numbers, and the index would skip those rows.
    """
    last = Row(projection.last_row)
    if not last:
        return True
    held = reader.rows_after(Row(last - 1), 1)
    if held and held[0].row == last:
        return held[0].delta.id == projection.last_delta
    return reader.erased_rows(Row(last - 1), 1) == (last,)
