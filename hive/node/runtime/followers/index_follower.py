"""A follower whose reads wait only for the rows that they could return.

The background loop indexes rows in the store's order. A read states its `Need`, and indexes those
rows itself, ahead of the others. There is one rule: it waits for all of them, unless it has a
`WaitBudget`. Then it waits for this node's own writes and for confirmed rows, and for the rest
while the budget lasts.

Each step handles one `Slice` under the follower's lock, which is fair. Work for other namespaces
therefore delays a read by a step, however long the backlog is. An index remembers which rows it got
ahead, and skips them when the background loop reaches them, also after a restart.

A recall takes the locks of both indexes several times. The background loops pause for it, or it
would wait for another step each time, and share the GIL with the other index's thread.
"""

from __future__ import annotations

from abc import abstractmethod
from bisect import bisect_right
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from functools import lru_cache, partial
from itertools import islice
from typing import ClassVar, Final, NamedTuple

import trio

from hive.batches import batched
from hive.memory.deltas.authority import org_in
from hive.memory.deltas.log import Held
from hive.node import clocks
from hive.node.concurrency import turns
from hive.node.runtime.followers.backlog import EVERYTHING, Backlog, Lane, Need, WaitBudget
from hive.node.runtime.followers.follower import StoreFollower
from hive.protocol.ports import Row, StoreReader
from hive.search.backend import IndexFull
from hive.wire.clock import SECOND_US

FEW_ROWS: Final = 16
"""Handling so many rows costs less than switching to a worker thread."""
LISTED_ROWS: Final = 4_096
"""Rows that are sorted into lanes at a time."""
PAGE_ROWS_MAX: Final = 128
UNREAD_S: Final = 5
"""For this long after a read, more reads are expected."""
PAUSE_S_MAX: Final = 0.25
"""The longest that a background step waits for a recall to end."""


class Slice(NamedTuple):
    """The limits of one step. It ends with the row that reaches either."""

    row_count: int
    body_bytes: int


class IndexFollower(StoreFollower):
    """The base of the search and graph indexers."""

    full_slice: ClassVar[Slice]
    short_slice: ClassVar[Slice]
    """For steps that a read may have to wait for. One takes 20 to 40 ms."""
    requires_forgets: ClassVar[bool] = False
    """True if no read may skip the forget deltas of its namespaces."""

    def __init__(self, store: StoreReader, *, is_local: bool = True) -> None:
        super().__init__(store, is_local=is_local)
        self.waiting_count = 0
        """The reads that wait for the index to open, or to work off a long backlog."""
        self._org_of = lru_cache(maxsize=1_024)(partial(org_in, store.record))
        self._backlog = Backlog()
        self._own_writer: bytes | None = None
        self._open_count = 0
        self._unread_from_us = 0
        self._erased_namespaces: dict[int, str | None] = {}
        """The namespace of each queued erasure that was looked up; None if its row is gone."""
        self._background_task: trio.lowlevel.Task | None = None
        self._recall_count = 0
        self._recall_ended = trio.lowlevel.ParkingLot()

    @abstractmethod
    async def _index_rows(self, rows: Sequence[int], bytes_max: int, *, is_ahead: bool) -> int:
        """Indexes what `_load` returns for these rows, and returns the last row that it covered."""

    def allow_reads_ahead(self, own_writer: bytes, confirmed_row: int) -> None:
        """For a daemon. A command's read indexes everything, because no background loop will."""
        self._own_writer = own_writer
        self._backlog.confirm_up_to(confirmed_row)

    def confirm(self, rows: Iterable[int]) -> None:
        self._backlog.confirm(rows)

    def _opened_at(self, row: int) -> None:
        self.row = row
        self._open_count += 1
        self._backlog.restart(row)

    @property
    def _shared_slice(self) -> Slice:
        """The step size beside reads. Those of a remote index run in parallel with a step."""
        return self.short_slice if self.is_local else self.full_slice

    def _expects_reads(self) -> bool:
        return clocks.read().monotonic_us < self._unread_from_us

    def _note_read(self) -> None:
        self._unread_from_us = clocks.read().monotonic_us + UNREAD_S * SECOND_US

    # Priority of recalls.

    async def follow(self) -> None:
        self._background_task = trio.lowlevel.current_task()
        await super().follow()

    @contextmanager
    def prioritise_recall(self) -> Iterator[None]:
        """Pauses the background loop. It gets a step whenever a block ends, so it cannot starve."""
        self._recall_count += 1
        try:
            yield
        finally:
            self._recall_count -= 1
            self._recall_ended.unpark_all()

    async def _step(self, work: Callable[[], Awaitable[None]]) -> None:
        task = trio.lowlevel.current_task()
        is_competing = self._recall_count and self.is_local and task is self._background_task
        if is_competing and self._lock.statistics().owner is not task:
            await self._await_recall_end()
        await super()._step(work)

    async def _await_recall_end(self) -> None:
        with trio.move_on_after(PAUSE_S_MAX):
            await self._recall_ended.park()

    # Steps. The caller holds the lock.

    async def _add(self, limit: Slice | None = None) -> None:
        limit = limit or self.full_slice
        last = min(self._reader.last_row(), self.row + limit.row_count)
        if rows := range(self.row + 1, last + 1):
            self.row = await self._index_rows(rows, limit.body_bytes, is_ahead=False)
            self._backlog.indexed_up_to(self.row)

    async def _add_from(self, wanted: list[int], limit: Slice) -> None:
        """Indexes one slice of the ascending rows, and removes it from the list."""
        is_pending = self._backlog.is_pending
        if rows := list(islice(filter(is_pending, wanted), limit.row_count)):
            leading = range(self.row + 1, rows[-1] + 1)
            if len(leading) <= 2 * len(rows) and sum(map(is_pending, leading)) == len(rows):
                await self._add(Slice(len(leading), limit.body_bytes))  # they are next anyway
            else:
                reached = await self._index_rows(rows, limit.body_bytes, is_ahead=True)
                self._backlog.indexed_ahead(rows[: bisect_right(rows, reached)])
        self._drop_indexed(wanted)

    def _drop_indexed(self, rows: list[int]) -> None:
        pending = (at for at, row in enumerate(rows) if self._backlog.is_pending(row))
        del rows[: next(pending, len(rows))]

    def _load(self, rows: Sequence[int], bytes_max: int) -> tuple[list[Held], int]:
        """The deltas in the first of these ascending rows, and the last row that was covered."""
        batch: list[Held] = []
        size = 0
        at = 0
        while at < len(rows):
            count = min(len(rows) - at, 2 + 3 * at, PAGE_ROWS_MAX)  # the bodies may be long
            while rows[at + count - 1] - rows[at] >= count:
                count //= 2
            for held in self._reader.rows_after(Row(rows[at] - 1), count, with_proof=False):
                if held.row < rows[at] + count:
                    batch.append(held)
                    size += len(held.delta.body)
                    if size >= bytes_max:
                        return batch, held.row
            at += count
        return batch, rows[-1]

    # Waiting for new rows.

    async def _list_next(self) -> None:
        first = self._backlog.listed_row
        last = min(self._reader.last_row(), first + LISTED_ROWS)
        lanes = await trio.to_thread.run_sync(self.lanes_of, first, last)
        if first <= self._backlog.listed_row:  # else the index was reopened meanwhile
            self._backlog.extend(lanes, last)

    def lanes_of(self, after_row: int, last_row: int) -> list[tuple[Lane, range]]:
        """The stored rows in a range, each run with its lane. Any thread may call it."""
        found = []
        for span in self._reader.row_spans(after_row, last_row):
            is_own = span.writer == self._own_writer
            is_required = is_own or (span.has_forget and self.requires_forgets)
            org = self._org_of(span.leaf) or b""
            found.append((Lane(span.namespace, org, is_required, span.is_plain), span.rows))
        return found

    async def _await_rows(self, need: Need) -> None:
        """Indexes the rows that a read needs, of those that are committed now."""
        last = self._reader.last_row()
        if need == EVERYTHING:
            await self._await_all(last)
        elif self._own_writer is None:
            need = need._replace(budget=None)
            with suppress(IndexFull):  # it is raised again below if a needed row does not fit
                await self._await_all(last)
        while not self.is_open or self.row < last:
            await self._list_up_to(last)
            open_count = self._open_count
            required, optional = self._backlog.select(need, last)
            try:
                await self._await_listed(required)
            except IndexFull:
                if need.budget is None:
                    raise
                # A partner's confirmed rows may never fit. Only this node's own writes must.
                own = Need(need.namespaces, lambda lane: lane.is_required)
                own_rows, _ = self._backlog.select(own, last)
                await self._await_listed(own_rows)
                need.budget.skipped.append(list(filter(self._backlog.is_pending, required)))
            if optional and need.budget:
                await self._await_within(need.budget, optional)
            if open_count == self._open_count:
                return

    async def _await_listed(self, rows: list[int]) -> None:
        with self._waiting() if len(rows) > FEW_ROWS else nullcontext():
            while rows:
                await self._step(partial(self._add_from, rows, self._shared_slice))

    async def _await_all(self, last: int) -> None:
        with self._waiting() if not self.is_open or last - self.row > FEW_ROWS else nullcontext():
            while not self.is_open or self.row < last:
                await self._step(self._add)

    async def _list_up_to(self, last: int) -> None:
        backlog = self._backlog
        if not self.is_open:
            await self._await_all(0)
        if 0 < last - backlog.listed_row <= PAGE_ROWS_MAX:
            backlog.extend(self.lanes_of(backlog.listed_row, last), last)
        while backlog.listed_row < last:
            await self._list_next()

    async def _await_within(self, budget: WaitBudget, rows: list[int]) -> None:
        """Indexes rows while the budget lasts. A few rows get one step even without any."""
        deadline_s = trio.current_time() + budget.left_s
        is_few = len(rows) <= FEW_ROWS

        async def add_in_time() -> None:
            if is_few or trio.current_time() < deadline_s:
                await self._add_from(rows, self.short_slice)

        # The background loop reports a full index, and this answer is marked as incomplete.
        with suppress(IndexFull), nullcontext() if is_few else turns.waiting():
            while rows and (is_few or trio.current_time() < deadline_s):
                await self._step(add_in_time)
                is_few = False
        budget.left_s = deadline_s - trio.current_time()
        self._drop_indexed(rows)
        if rows:
            budget.skipped.append(rows)

    @contextmanager
    def _waiting(self) -> Iterator[None]:
        self.waiting_count += 1
        try:
            with turns.waiting():
                yield
        finally:
            self.waiting_count -= 1

    # Waiting for erasures.

    async def _await_erasures(self, need: Need) -> None:
        """Applies or hides the erasures in a read's namespaces, however long that takes."""
        if (need.namespaces is None and not need.budget) or self._own_writer is None:
            await self.apply_erasures()
            return
        while self._erased_page(1):
            await self._step(self._erase_next)
        if self._erased:
            rows = await self._blocking_erasures(need)
            if need.namespaces is not None:
                rows = await self._erased_in(set(need.namespaces), rows)
            with turns.waiting() if len(rows) > self.erase_count else nullcontext():
                for batch in batched(rows, self.erase_count):
                    await self._step(partial(self._erase_first, batch))

    async def _blocking_erasures(self, need: Need) -> list[int]:
        """The queued erasures that the index cannot hide from this read without applying them."""
        return list(self._erased)

    async def _erased_in(self, namespaces: set[str], queued: list[int]) -> list[int]:
        """Those of the queued erasures that may concern these namespaces."""
        known = self._erased_namespaces
        unknown = [row for row in queued if row not in known]
        if len(unknown) <= FEW_ROWS:
            known |= self._namespaces_of(unknown)
        else:
            known |= await trio.to_thread.run_sync(self._namespaces_of, unknown)
        return [row for row in queued if known[row] is None or known[row] in namespaces]

    def _namespaces_of(self, rows: Sequence[int]) -> dict[int, str | None]:
        found: dict[int, str | None] = dict.fromkeys(rows)
        for row in rows:
            for span in self._reader.row_spans(row - 1, row):
                found[row] = span.namespace
        return found

    async def _erase_first(self, rows: Sequence[int]) -> None:
        chosen = set(rows)
        # After an overflow, the queue no longer says what is left.
        if self._recheck_after is not None or not chosen.isdisjoint(self._erased):
            queue = self._erased
            count = len(queue)  # a row can be queued again during the await
            await self._erase(rows)
            queue[:count] = [row for row in queue[:count] if row not in chosen]
            self._prune_erased_namespaces()

    async def _erase_next(self) -> None:
        await super()._erase_next()
        self._prune_erased_namespaces()

    def _prune_erased_namespaces(self) -> None:
        if len(self._erased_namespaces) > 2 * len(self._erased):
            known = self._erased_namespaces
            self._erased_namespaces = {row: known[row] for row in self._erased if row in known}
