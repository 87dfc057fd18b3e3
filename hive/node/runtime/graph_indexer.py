"""Keeps the graph index up to date with the store, and runs graph queries in a worker thread.

The index is created by the first query or recall. From then on a running node updates it in the
background, and every query first catches up, so that it sees each acknowledged write and erasure.
"""

from __future__ import annotations

import shutil
import sqlite3
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final, TypeVar

import trio

from hive.errors import MalformedFrame, StoreError
from hive.graph.deltas import StoredDeltas
from hive.graph.index import GraphIndex, needs_origin
from hive.graph.model import Origin, Scope
from hive.graph.paging import Page, Pager, Query
from hive.memory.delta import Delta
from hive.memory.log import Held
from hive.memory.receipt import parse_receipt_untrusted
from hive.node.logs import Log
from hive.protocol.ports import Row, StoreReader
from hive.trust.state import TrustState
from hive.wire.ids import DeltaId, RecordId

T = TypeVar("T")

BATCH_COUNT_MAX: Final = 4_096
BATCH_BYTES: Final = 4 * 1_024 * 1_024
READ_COUNT: Final = 512
GATHER_S: Final = 1.0
"""How long the background task lets new rows accumulate."""


class GraphIndexer:
    """The knowledge graph of one node."""

    def __init__(
        self, folder: Path | None, store: StoreReader, trust: TrustState, log: Log
    ) -> None:
        self._folder = folder
        """None keeps the index in memory."""
        self._store = store
        self.deltas = StoredDeltas(store)
        self._trust = trust
        self._log = log
        self._index: GraphIndex | None = None
        self._pager = Pager()
        self._erased: list[int] = []
        self._lock = trio.Lock()
        self._changed = trio.Event()

    def store_changed(self, erased_rows: Sequence[int]) -> None:
        """Must be called after each commit, before the writer is answered."""
        self._erased += erased_rows
        self._changed.set()

    async def page(self, scope: Scope, query: Query[T], count: int, cursor: str | None) -> Page[T]:
        return await self.read(lambda index: self._pager.page(index, scope, query, count, cursor))

    async def read(self, function: Callable[[GraphIndex], T]) -> T:
        """Runs a function on the current index in a worker thread. Rebuilds a damaged index."""
        async with self._lock:
            try:
                try:
                    return await self._read(function)
                except sqlite3.DatabaseError as error:
                    if not _is_damage(error):
                        raise
                    self._log.write("warning", "graph_index_rebuilt", reason=str(error))
                    await trio.to_thread.run_sync(self._delete)
                    return await self._read(function)
            except (sqlite3.Error, OSError) as error:
                self._close()
                raise StoreError(
                    f"the graph index failed: {error}",
                    hint=f"free disk space, or delete {self._folder} to have it rebuilt",
                ) from error

    async def scrub(self) -> None:
        """Removes every remaining byte of erased text from the graph's files."""

        def rewrite(index: GraphIndex) -> None:
            self._pager.reset()
            index.scrub()

        if self._folder and self._folder.exists():
            async with self._lock:  # reopening finds erasures that the driver has yet to report
                await trio.to_thread.run_sync(self._close)
            await self.read(rewrite)

    async def run(self) -> None:
        """Follows the store until cancelled."""
        while True:
            await self._changed.wait()
            await trio.sleep(GATHER_S)
            self._changed = trio.Event()
            await self._update()

    async def close(self) -> None:
        if self._erased:
            await self._update()
        async with self._lock:
            await trio.to_thread.run_sync(self._close)

    async def _update(self) -> None:
        if self._index is None and not (self._folder and self._folder.exists()):
            self._erased.clear()
            return
        try:
            await self.read(lambda index: None)
        except StoreError as error:
            self._log.write("error", "graph_index_failed", reason=str(error), hint=error.hint)

    async def _read(self, function: Callable[[GraphIndex], T]) -> T:
        if self._index is None:
            self._erased.clear()  # opening reads all erasures from the store
            index = await trio.to_thread.run_sync(self._open)
        else:
            index = self._index
        last = self._store.last_row()
        while index.last_row < last:
            batch = await trio.to_thread.run_sync(self._next_batch, Row(index.last_row))
            if not batch:
                break
            self._pager.reset()
            await trio.to_thread.run_sync(index.add, self._with_origins(batch), self._store)
        if erased := self._erased[:]:
            self._pager.reset()
            await trio.to_thread.run_sync(index.erase, erased)
            del self._erased[: len(erased)]
        return await trio.to_thread.run_sync(function, index)

    def _open(self) -> GraphIndex:
        index = self._index = GraphIndex(self._folder, self.deltas)
        last = self._store.delta(DeltaId(index.last_id)) if index.last_row else None
        if index.last_row != (last.row if last else 0):
            raise sqlite3.DatabaseError("it does not match the store")
        row = Row(0)
        while rows := self._store.erased_rows(row, BATCH_COUNT_MAX):
            index.erase(rows)
            row = rows[-1]
        return index

    def _next_batch(self, after: Row) -> list[Held]:
        batch: list[Held] = []
        size = 0
        while len(batch) < BATCH_COUNT_MAX and size < BATCH_BYTES:
            found = self._store.rows_after(after, READ_COUNT)
            if not found:
                break
            batch += found
            size += sum(len(held.delta.body) for held in found)
            after = Row(found[-1].row)
        return batch

    def _with_origins(self, batch: Sequence[Held]) -> list[tuple[Held, Origin | None]]:
        """Runs on the event loop, because the trust state is not thread-safe."""
        origins: dict[tuple[str, bytes, bytes], Origin | None] = {}

        def origin_of(delta: Delta) -> Origin | None:
            header = delta.header
            if not needs_origin(header):
                return None
            key = header.namespace, header.leaf, header.writer
            if key not in origins:
                origins[key] = delta_origin(self._trust, delta)
            return origins[key]

        return [(held, origin_of(held.delta)) for held in batch]

    def _close(self) -> None:
        self._pager.reset()
        if self._index is not None:
            self._index.close()
            self._index = None

    def _delete(self) -> None:
        self._close()
        if self._folder:
            shutil.rmtree(self._folder)


def delta_origin(trust: TrustState, delta: Delta) -> Origin | None:
    """None where the author's chain no longer verifies."""
    header = delta.header
    leaf = trust.chain_of(RecordId(header.leaf))
    if leaf is None:
        return None
    try:
        node = trust.chain_of(RecordId(parse_receipt_untrusted(delta.receipt).receipt.node_record))
    except MalformedFrame:  # a receipt damaged on disk costs only the writer's name
        node = None
    return Origin(
        header.namespace,
        leaf.org.hex(),
        leaf.org_name,
        header.author.hex(),
        leaf.name,
        header.writer.hex(),
        node.name if node else "",
    )


def _is_damage(error: sqlite3.DatabaseError) -> bool:
    """SQLite reports corruption as the base class, and a full or failing disk as a subclass."""
    return type(error) is sqlite3.DatabaseError
