"""Feeds new and erased rows from the store to the search index.

Indexing is off the ingest path. A search first catches up, so it finds acknowledged writes. The
index is loaded on first use.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

import trio

from hive.errors import MalformedFrame, StoreError
from hive.memory.bodies import parse_body_untrusted, searchable_text
from hive.memory.log import Held, State
from hive.node import clocks
from hive.protocol.ports import Row, StoreReader
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.search.index import Entry, SearchIndex

FEED_ROWS: Final = 256
ERASED_ROWS: Final = 4_096
"""Looked at together at the start."""
FEW_ROWS: Final = 4
"""Fed at once while somebody waits for an answer: each takes some 100 µs of the interpreter."""
GIVE_WAY_S: Final = 0.005
"""Between two such steps; less the longer the tail is, so that no search is ever far behind."""
TAIL_COUNT: Final = 8_192
"""From this tail on; the next search feeds all of it, some 50 µs a short text."""
BEHIND_COUNT: Final = 256
"""With a longer tail more comes in than such steps take."""
GRAPHED_ROWS: Final = 32
"""Brought into graphs at once, some 0.5 ms each, while nobody waits: a search that comes waits for
them, and more at once are no faster."""
FORGOTTEN_ROWS: Final = 128
"""Taken out at once, some 2 ms each where a graph holds them: a search waits for no more."""
GATHER_S: Final = 0.1
"""New rows are fed together, away from the moment in which they spread; a search waits for none."""
RETRY_S: Final = 2
"""Between two tries to put on disk what it did not take."""
UNSAVED_S: Final = 60
"""At least, between a snapshot for which the disk had no room and the next try."""
SAVE_AFTER_ROWS: Final = 5_000
SAVE_SHARE: Final = 50
"""A snapshot waits so many times as long as the one before took: while the graph is written, 1 ms
for each thousand rows, nothing else of the node runs. What a crash leaves unsaved is fed again."""


class Indexer:
    """One projection and how far it has followed the store."""

    def __init__(
        self,
        reader: StoreReader,
        make: Callable[[], SearchIndex],
        failed: Callable[[str], None] = lambda reason: None,
    ) -> None:
        """`make` opens the projection, once, at its first use and in a worker thread."""
        self._reader = reader
        self._make = make
        self._failed = failed
        self._unforgotten: list[int] = []
        self._projection: SearchIndex | None = None
        self._opening = threading.Lock()
        self._is_started = False
        self.is_behind = False
        """Whether the tail was long when the background looked last."""
        self._begin: Callable[[], None] = lambda: None
        self._row = Row(0)
        self._erased_row = Row(0)
        self._save_at_us = 0
        self._graphed_count = 0
        self._wake = trio.Event()
        self._lock = trio.Lock()

    @property
    def projection(self) -> SearchIndex:
        """The projection, opened where it is not yet."""
        with self._opening:
            if self._projection is None:
                made = self._make()
                self._row = Row(made.last_row)
                self._projection = made
            return self._projection

    @property
    def followed_row(self) -> Row | None:
        """How far the projection has followed the store; None while nothing of it is loaded."""
        return None if self._projection is None else self._row

    def start(self) -> None:
        """Follows the store from now on, not only from the first search."""
        if not self._is_started:
            self._is_started = True
            self._begin()

    def begun_by(self, begin: Callable[[], None]) -> None:
        """Whoever has tasks says how `run` begins: once somebody wants it, which may be never."""
        self._begin = begin
        if self._is_started:
            begin()

    def wake(self) -> None:
        """The store has new rows."""
        self._wake.set()

    async def run(self, is_awaited: Callable[[], bool]) -> None:
        """Follows the store; what a full disk refused is tried again.

        `is_awaited` tells whether somebody waits for an answer of this node: that goes first.
        """
        while True:
            self._wake = trio.Event()
            try:
                await self._follow(is_awaited)
            except (OSError, StoreError) as error:
                self._failed(str(error))
                await trio.sleep(RETRY_S)
                continue
            await self._wake.wait()
            await trio.sleep(GATHER_S)

    async def catch_up(self) -> None:
        """Feeds everything up to what is the store's last row now; saves on the way.

        Writers may be faster for as long as they like: neither a search nor a snapshot waits for
        them to rest.
        """
        self.start()
        async with self._lock:
            projection = await trio.to_thread.run_sync(lambda: self.projection)
            last = self._reader.last_row()
            while self._row < last:
                await self._advance(projection, FEED_ROWS)

    async def _follow(self, is_awaited: Callable[[], bool]) -> None:
        """The same in the background, graphs and what the disk did not forget at first included: a
        search need not wait for all of it, nor does a writer."""
        projection = await trio.to_thread.run_sync(lambda: self.projection)
        while True:
            await self.forget([])
            tail = self._reader.last_row() - self._row
            self.is_behind = tail > BEHIND_COUNT
            if tail > 0:
                await self._feed_background(projection, tail, is_awaited)
            elif not await self._grow_graphs(projection, is_awaited):
                return

    async def _feed_background(
        self, projection: SearchIndex, tail: int, is_awaited: Callable[[], bool]
    ) -> None:
        count = FEED_ROWS
        if is_awaited():
            await trio.sleep(GIVE_WAY_S * TAIL_COUNT / max(TAIL_COUNT, tail))
            count = FEW_ROWS
        async with self._lock:
            await self._advance(projection, count)

    async def _grow_graphs(self, projection: SearchIndex, is_awaited: Callable[[], bool]) -> bool:
        """Whether there was anything to bring into a graph."""
        count = GRAPHED_ROWS
        if is_awaited():
            await trio.sleep(GATHER_S)
            count = FEW_ROWS
        grown_count = await trio.to_thread.run_sync(projection.grow_graphs, count)
        self._graphed_count += grown_count
        if self._graphed_count > SAVE_AFTER_ROWS:
            await self._save(projection)
        return grown_count > 0

    async def _advance(self, projection: SearchIndex, count: int) -> None:
        await trio.to_thread.run_sync(self._feed_some, count)
        if projection.unsaved_count > SAVE_AFTER_ROWS:
            await self._save(projection)

    async def _save(self, projection: SearchIndex) -> None:
        """A disk without room for a snapshot stops neither a search nor what follows the store."""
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
        entries = [entry for each in held if (entry := _entry(each)) is not None]
        if entries:
            self.projection.feed(entries)
        self._row = Row(held[-1].row)

    async def forget(self, rows: list[int]) -> None:
        """Takes erased rows out of every index; what the disk refused is remembered for `run`."""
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
        """Saves what the disk takes; what it does not take is rebuilt from the store."""
        if self._projection is None:
            return
        try:
            self._projection.close()
        except (OSError, StoreError) as error:
            self._failed(str(error))

    async def forget_erased(self) -> None:
        """Takes out what was erased while nobody told the projections (a crash, a restore).

        That is little of all that ever was; and what is still to be fed comes without its body.
        """
        while rows := self._reader.erased_rows(self._erased_row, ERASED_ROWS):
            try:
                found = await trio.to_thread.run_sync(self._still_found, rows)
            except OSError as error:
                raise StoreError(f"the recall index cannot be opened: {error}") from error
            await self.forget(found)
            self._erased_row = rows[-1]

    def _still_found(self, rows: Sequence[Row]) -> list[int]:
        return self.projection.still_found(rows)

    async def search(
        self, text: str, namespaces: tuple[str, ...], count: int, is_exact: bool
    ) -> tuple[tuple[tuple[DeltaId, int], ...], bool]:
        """Ids and scores, best first, and whether the search was exact."""
        try:
            await self.catch_up()
        except OSError as error:
            raise StoreError(f"the recall index cannot be written: {error}") from error

        def ask() -> tuple[tuple[tuple[DeltaId, int], ...], bool]:
            try:
                self.projection.flush()
            except StoreError as error:  # a full disk: only the newest words of many are missed
                self._failed(str(error))
            found = self.projection.search(text, namespaces, count, is_exact)
            return tuple((DeltaId(hit.delta_id), hit.score) for hit in found.hits), found.exact

        return await trio.to_thread.run_sync(ask)


def is_made_from(projection: SearchIndex, reader: StoreReader) -> bool:
    """Whether the rows of a saved projection are those of this store.

    Where an older store took the place of the one that was followed, its next rows have numbers
    that the projection holds already: what is remembered from then on would never be found.
    """
    last = Row(projection.last_row)
    if not last:
        return True
    held = reader.rows_after(Row(last - 1), 1)
    if held and held[0].row == last:
        return held[0].delta.id == projection.last_delta
    return reader.erased_rows(Row(last - 1), 1) == (last,)


def _entry(held: Held) -> Entry | None:
    if held.state is not State.LIVE or not held.delta.body:
        return None
    from hive.search.index import Entry

    header = held.delta.header
    try:
        text = searchable_text(parse_body_untrusted(header.kind, held.delta.body))
    except MalformedFrame:
        return None
    return Entry(held.row, held.delta.id, header.namespace, text) if text else None
