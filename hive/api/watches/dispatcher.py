"""Wakes the watches that a commit may concern, whichever server they came through.

A watch that has read the log to its end becomes a `Waiter`, which passes through these states:

    joining   It is registered. Deltas that the index has passed meanwhile are examined again, once
              for all joining waiters.
    indexed   Each new delta is examined for it, and its position advances with the index.
    ready     A delta may concern it, or its rights have changed. Its position is fixed.
    woken     It reads the log from there with its own rights, and may become a new waiter.

The store is the only queue, so a slow client costs no memory. The dispatcher only decides which
rows a watch may skip, and never what it may read. In case of doubt it wakes the watch.

Rights expire by the wall clock, which can jump, so one timer checks them for all waiters. A waiter
whose rights have changed goes back to its position at the previous check, in case they grew.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from typing import Final

import trio

from hive.api.calls.call import OPERATOR, Call, SharedState
from hive.api.watches.index import Waiters, WatchIndex
from hive.api.watches.summaries import SummaryCache
from hive.api.watches.waiter import Waiter, rights_version
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.node.concurrency.signal import Signal
from hive.protocol.ports import Row
from hive.wire.ids import Inception, RecordId

BATCH_COUNT: Final = 128
BEHIND_ROWS_MAX: Final = 1_024
"""A waiter that joins further behind reads for itself, so that it does not delay the others."""
WAKE_COUNT: Final = 4
"""The waiters woken in one pass of the event loop. Other calls run between the passes."""
CHECK_S: Final = 0.25
_RUNNING: Final[dict[SharedState, Dispatcher]] = {}


class Dispatcher:
    """One node's waiters. It starts on first use, and runs until the node stops."""

    def __init__(self, operator: Call) -> None:
        self._operator = operator
        self._node = operator.node
        self.summaries = SummaryCache(operator)
        self._index = WatchIndex(operator, self._node.store.last_row())
        self._waiting: Waiters = {}
        """The joining and the indexed ones."""
        self._joining: Waiters = {}
        self._leaving: list[Waiter] = []
        """Still in the index, which only `_follow_commits` changes."""
        self._ready: deque[Waiter] = deque()
        self._became_ready = Signal()
        self._joined = Signal()
        self._idle = trio.CancelScope()
        # What held at the last check of rights. While it holds, no waiter needs a check.
        self._checked_row = 0
        self._checked_version: Hashable = None
        self._checked_records: dict[Inception, RecordId] = {}
        self._next_expiry_ms = math.inf

    @classmethod
    def of(cls, call: Call) -> Dispatcher:
        shared = call.shared
        if shared not in _RUNNING:
            _RUNNING[shared] = cls(Call(call.node, shared, OPERATOR, None, read_only=True))
            call.node.nursery.start_soon(_RUNNING[shared]._run)
        return _RUNNING[shared]

    @contextmanager
    def registered(self, waiter: Waiter) -> Iterator[None]:
        """After the block, `waiter.row` is where the watch continues."""
        self._waiting[waiter] = None
        self._joining[waiter] = None
        self._node.agents.waiting_count += 1
        self._next_expiry_ms = min(self._next_expiry_ms, waiter.expires_at_ms)
        if waiter.agent and waiter.record:
            self._checked_records.setdefault(waiter.agent, waiter.record)
        self._joined.notify()
        if waiter.row < self._node.store.last_row():
            self._idle.cancel()
        try:
            yield
        finally:
            self._node.agents.waiting_count -= 1
            self._remove(waiter, self._examined_row(waiter))

    def row_of(self, waiter: Waiter) -> int:
        """The last row that a registered waiter may skip."""
        return self._safe_row(waiter, self._examined_row(waiter))

    def _examined_row(self, waiter: Waiter) -> int:
        is_indexed = waiter in self._waiting and waiter in self._index.waiters
        return max(waiter.row, self._index.row) if is_indexed else waiter.row

    def _safe_row(self, waiter: Waiter, row: int) -> int:
        is_checked = waiter.is_checked(rights_version(self._operator), clocks.now_ms())
        if is_checked or waiter.recheck():
            return row
        return min(row, max(waiter.row, self._checked_row))

    def _remove(self, waiter: Waiter, row: int) -> None:
        if waiter in self._waiting:
            waiter.row = self._safe_row(waiter, row)
            del self._waiting[waiter]
            self._joining.pop(waiter, None)
            self._leaving.append(waiter)

    def _wake(self, waiter: Waiter, row: int) -> None:
        if waiter in self._waiting:
            self._remove(waiter, row)
            self._ready.append(waiter)
            self._became_ready.notify()

    async def _run(self) -> None:
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._follow_commits)
                nursery.start_soon(self._release_ready)
                nursery.start_soon(self._check_rights)
                nursery.start_soon(self.summaries.expire)
                await self._node.stop.wait()
                nursery.cancel_scope.cancel()
            for waiter in (*self._ready, *self._waiting):
                waiter.woken.set()
        finally:
            del _RUNNING[self._operator.shared]

    async def _follow_commits(self) -> None:
        store = self._node.store
        while True:
            leaving = self._leaving
            self._leaving = []
            await paced_map(self._index.discard, leaving)
            await self._admit_joining()
            if self._index.waiters and self._index.row < store.last_row():
                await self._advance(self._index, store.last_row())
            elif not (self._joining or self._leaving):
                news = self._node.driver.followers.committed if self._waiting else self._joined
                with trio.CancelScope() as self._idle:
                    await news.wait()
                continue
            await trio.lowlevel.checkpoint()

    async def _admit_joining(self) -> None:
        index = self._index
        joining = list(self._joining)
        self._joining = {}
        if not index.waiters:
            index.row = self._node.store.last_row()
        if late := [waiter for waiter in joining if waiter.row < index.row]:
            await self._catch_up(late)
        await paced_map(index.add, (waiter for waiter in joining if waiter in self._waiting))

    async def _catch_up(self, late: list[Waiter]) -> None:
        end = self._index.row
        behind = WatchIndex(self._operator, end)

        def add(waiter: Waiter) -> None:
            if waiter.row < end - BEHIND_ROWS_MAX:
                self._wake(waiter, waiter.row)
            else:
                behind.add(waiter)
                behind.row = min(behind.row, waiter.row)

        await paced_map(add, late)
        while behind.row < end:
            await self._advance(behind, end)

    async def _advance(self, index: WatchIndex, end: int) -> None:
        """Examines the next batch of the rows up to `end`."""
        try:
            batch = self._node.store.rows_after(Row(index.row), min(BATCH_COUNT, end - index.row))
            if not batch:  # the last rows were truncated
                index.row = end
                return
            first_rows, examined = await index.examine(batch)
        except Exception as error:  # noqa: BLE001 (each watch reads for itself, and reports it)
            self._node.log.write("warning", "watches_not_examined", reason=type(error).__name__)
            await paced_map(
                lambda waiter: self._wake(waiter, max(waiter.row, index.row)), index.waiters
            )
            index.row = end
            return

        def wake(waiter: Waiter) -> None:
            if waiter in self._waiting:
                waiter.examined = examined
                self._wake(waiter, first_rows[waiter] - 1)

        await paced_map(wake, first_rows)
        index.row = examined.last_row  # only now, or a concerned waiter could leave with it

    async def _release_ready(self) -> None:
        while True:
            if not self._ready:
                await self._became_ready.wait()
            for _ in range(min(WAKE_COUNT, len(self._ready))):
                self._ready.popleft().woken.set()
            await trio.lowlevel.checkpoint()

    async def _check_rights(self) -> None:
        while True:
            if not (self._waiting or self._leaving):
                await self._joined.wait()
            await trio.sleep(CHECK_S)
            row = self._index.row
            await self._check_waiters()
            self._checked_row = row
            if self._joining or self._leaving:
                self._idle.cancel()

    async def _check_waiters(self) -> None:
        version = rights_version(self._operator)
        records = self._node.records.local_agents
        now_ms = clocks.now_ms()
        is_same_version = version == self._checked_version
        is_same = is_same_version and records == self._checked_records
        if is_same and now_ms < self._next_expiry_ms:
            return
        self._checked_version = version
        self._checked_records = dict(records)
        self._next_expiry_ms = math.inf

        def check(waiter: Waiter) -> None:
            if waiter not in self._waiting:
                return
            if waiter.is_checked(version, now_ms) or waiter.recheck():
                self._next_expiry_ms = min(self._next_expiry_ms, waiter.expires_at_ms)
            else:
                self._wake(waiter, self._examined_row(waiter))
                self._ready.rotate()  # it goes first, so that a revocation takes effect at once

        def check_if_revoked(waiter: Waiter) -> None:
            if waiter.seems_revoked():
                check(waiter)

        waiters = list(self._waiting)
        if not is_same_version:  # the full check of thousands would delay the revoked ones
            await paced_map(check_if_revoked, waiters)
        await paced_map(check, waiters)
