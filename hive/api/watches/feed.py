"""One caller's position in the change feed: it reads pages, and waits for more."""

from __future__ import annotations

import math
from collections import ChainMap
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import compress
from typing import Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.cursors import seal_cursor
from hive.api.calls.results import Change, Changes
from hive.api.watches.dispatcher import Dispatcher
from hive.api.watches.entries import change_of
from hive.api.watches.events import Event, plain_event
from hive.api.watches.feed_filter import FeedFilter
from hive.api.watches.summaries import may_be_relevant, may_pass
from hive.api.watches.topic import Topic
from hive.api.watches.waiter import Examined, Waiter
from hive.batches import batched
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.node.concurrency.pacing import paced_map
from hive.node.storage.row_epochs import NO_EPOCH
from hive.protocol.ports import Row
from hive.search.embedders.errors import ModelUnavailable

SCAN_COUNT: Final = 32
FEW_ROWS: Final = 8
"""A filtered feed that is further behind uses the summaries that it shares with other feeds."""
SCAN_ROWS_MAX: Final = 65_536
"""One call examines at most so many deltas, readable or not."""
FILTERED_ROWS_MAX: Final = 4_096
FILTERED_BYTES_MAX: Final = 4 * 2**20
"""One call tests at most so many deltas against a query or filter, with bodies of this size."""
REMOTE_POLL_S: Final = 2
REMOTE_LAG_MS: Final = 3_600_000
"""How late a delta may reach another holder and still be reported."""
_FIELDS_BYTES_MAX: Final = 32


@dataclass(slots=True)
class Position:
    """The last row examined; for other holders, the oldest stamp wanted and the last event sent."""

    row: int
    since_ms: int
    seen_us: int = 0
    epoch: int = NO_EPOCH
    in_pool: bytes = b""
    """The position at each node of a pool: see `hive.node.pool.positions`."""

    @classmethod
    def parse(cls, position: bytes, now_ms: int) -> Position:
        in_pool = position[_FIELDS_BYTES_MAX:]
        position = position[:_FIELDS_BYTES_MAX]
        row, *remote = (int.from_bytes(part) for part in batched(position, 8))
        epoch = remote.pop() if len(remote) % 2 else NO_EPOCH
        since_ms, seen_us = remote or (now_ms, 0)
        return cls(row, since_ms, seen_us, epoch, in_pool)

    def to_bytes(self, *, is_remote: bool) -> bytes:
        has_all = is_remote or self.in_pool
        fields = (self.row, self.since_ms, self.seen_us) if has_all else (self.row,)
        return b"".join(each.to_bytes(8) for each in (*fields, self.epoch)) + self.in_pool


@dataclass(slots=True)
class _Work:
    """What one call has examined so far."""

    rows: int = 0
    filtered_rows: int = 0
    filtered_bytes: int = 0

    @property
    def is_spent(self) -> bool:
        return (
            self.rows >= SCAN_ROWS_MAX
            or self.filtered_rows >= FILTERED_ROWS_MAX
            or self.filtered_bytes >= FILTERED_BYTES_MAX
        )


@dataclass(slots=True)
class Feed:
    """It lasts for one long poll or one stream."""

    call: Call
    prefix: str
    count: int
    cursor_key: bytes
    at: Position
    topic: Topic | None
    only: FeedFilter | None
    asks_remote_at: float
    """When other holders are asked next; infinite if they never are."""
    is_behind: bool = False
    """The last read ended at its count or its work limit."""
    _examined: Examined | None = None
    """The batch that has woken it, until the next read is over."""
    _last_waiter: Waiter | None = None

    async def next_page(self, wait_s: float = 0) -> Changes:
        """The next changes. It waits up to `wait_s` for the first."""
        call = self.call
        deadline = trio.current_time() + wait_s
        page: Changes = {"changes": [], "cursor": ""}
        work = _Work()
        while True:
            call.authorise()
            await self._read(page, work)
            is_over = work.is_spent or trio.current_time() >= deadline or call.node.stop.is_set()
            if page["changes"] or is_over:
                await self.await_pool(has_changes=bool(page["changes"]))
                page["cursor"] = await self._cursor()
                return page
            await self.prepare_to_wait()
            with self.waiting() as waiter:
                await waiter.wait(min(deadline, self.asks_remote_at))

    async def await_pool(self, *, has_changes: bool) -> None:
        """Raises on a node that is cut off from its pool, whose silence would mislead.

        A change is reported once the other nodes have it, because the client may act on it there.
        """
        if (pool := self.call.node.pool) and not self.call.node.stop.is_set():
            await pool.await_current()
            if has_changes:
                await pool.spread(self.at.row)

    async def prepare_to_wait(self) -> None:
        """Lets the dispatcher compare writes with the query."""
        if self.topic:
            with suppress(ModelUnavailable):  # the next write wakes the watch, which reports it
                await self.topic.load_matcher()

    @contextmanager
    def waiting(self) -> Iterator[Waiter]:
        """Waits with the dispatcher. Afterwards, the feed skips the rows that were ruled out."""
        renewed = self._last_waiter.renewed(self.at.row) if self._last_waiter else None
        waiter = renewed or Waiter(self.call, self.prefix, self.topic, self.only, self.at.row)
        self._last_waiter = waiter
        if self.call.node.stop.is_set():
            waiter.woken.set()
            yield waiter
            return
        with Dispatcher.of(self.call).registered(waiter):
            yield waiter
        self.at.row = waiter.row
        if waiter.examined and self.topic:
            verdicts = filter(None, map(waiter.examined.verdicts.get, waiter.prefixes))
            merged = ChainMap(*verdicts)
            self.topic.verdicts = merged if waiter.matcher else {}
        self._examined = waiter.examined
        waiter.examined = None

    async def cursor_of(self, waiter: Waiter) -> str:
        """The cursor during `waiting`."""
        if not self.call.node.stop.is_set():
            self.at.row = Dispatcher.of(self.call).row_of(waiter)
        return await self._cursor()

    async def _cursor(self) -> str:
        self.at.epoch = await self.call.node.storage.row_epochs.epoch_of(self.at.row)
        if pool := self.call.node.pool:
            at = self.at
            at.in_pool = pool.positions.advanced(at.in_pool, at.epoch, at.row, at.seen_us)
        is_remote = self.asks_remote_at < math.inf
        return seal_cursor(self.cursor_key, self.at.to_bytes(is_remote=is_remote))

    async def _read(self, page: Changes, work: _Work) -> None:
        store = self.call.node.store
        if not self._examined:  # a live event does not wait for the index
            await self.call.node.graph.await_expired_versions()
        # The dispatcher will compare later rows with this query together with all others.
        last = self._examined.last_row if self._examined and self.topic else store.last_row()
        if self._examined or last - self.at.row <= SCAN_COUNT:
            page["changes"] = await self._scan(last, work)
        else:
            async with self.call.shared.watches.catching_up.admitted(self.call.caller.agent):
                page["changes"] = await self._scan(store.last_row(), work)
        self._examined = None
        if work.is_spent and self.at.row < store.last_row():
            page["has_more"] = True
        if self.topic:
            self.topic.verdicts = {}
            if self.topic.state.has_unfollowed_matches:
                page["has_unfollowed_matches"] = True
            if self.asks_remote_at <= trio.current_time():
                await self._add_remote(self.topic, page)
                is_full = len(page["changes"]) == self.count
                self.asks_remote_at = trio.current_time() + (0 if is_full else REMOTE_POLL_S)
            self.call.shared.watches.put(self.topic.state)
        if self.only:
            self.call.shared.watches.put(self.only.state)
        self.is_behind = work.is_spent or len(page["changes"]) == self.count

    async def _scan(self, last: int, work: _Work) -> list[Change]:
        """The readable changes up to a row. It advances the position."""
        found: list[Change] = []
        node = self.call.node
        at = self.at
        has_verdicts = self._examined and self.topic
        is_filtered = bool(self.topic or self.only)
        is_shared = is_filtered and last - at.row > FEW_ROWS and not has_verdicts
        while at.row < last and not work.is_spent:
            count = min(SCAN_COUNT, last - at.row)
            compared = self.topic.compared_characters if self.topic else 0
            if is_shared and not node.stop.is_set():
                batch, candidates = await self._shared_batch(count, work)
            else:
                batch = node.store.rows_after(Row(at.row), count, with_proof=False)
                candidates = self._readable(batch, work)
            events = await self._with_states(await self._events_in(candidates))
            if self.topic:
                work.filtered_bytes += self.topic.compared_characters - compared
            if events := events[: self.count - len(found)]:
                found += map(self._render, events)
                node.driver.followers.confirm([event.held.row for event in events])
                if len(found) == self.count:
                    at.row = events[-1].held.row
                    return found
            at.row = batch[-1].row if batch else last  # empty if the last rows were truncated
            if at.row < last:
                await trio.lowlevel.checkpoint()
        return found

    def _render(self, event: Event) -> Change:
        """Streams that see the same event share the result. Other callers might modify it."""
        call = self.call
        if not (self._examined and call.caller.on_feed) or event.about:
            return change_of(call, event)
        delta = event.held.delta
        is_uncommitted = delta.id in call.node.graph.uncommitted
        is_withheld = call.node.retention.as_of_now(event.held) is not event.held
        source = event, is_withheld, is_uncommitted
        known = self._examined.rendered.get(event.held.row)
        if known is None or known[0] != source:
            known = source, change_of(call, event)
            self._examined.rendered[event.held.row] = known
        return known[1]

    async def _shared_batch(self, count: int, work: _Work) -> tuple[Sequence[Held], list[Held]]:
        """The next rows as they were cached, and those that may be events as they are now."""
        summaries = Dispatcher.of(self.call).summaries.after(self.at.row, count)
        batch = [summary.held for summary in summaries]
        readable = {held.row for held in self._readable(batch, work)}
        summaries = [summary for summary in summaries if summary.held.row in readable]
        rows = sorted(readable)
        if self.topic:
            rows = list(compress(rows, await may_be_relevant(self.call, self.topic, summaries)))
        elif self.only:
            rows = list(compress(rows, await may_pass(self.only, summaries)))
        if not rows:
            return batch, []
        stored = self.call.node.store.rows_after(Row(rows[0] - 1), rows[-1] - rows[0] + 1)
        return batch, [held for held in stored if held.row in rows]

    def _readable(self, batch: Sequence[Held], work: _Work) -> list[Held]:
        call = self.call
        names = {held.delta.header.namespace for held in batch}
        names = {
            name for name in names if call.scope.covers(self.prefix, name) and call.may_read(name)
        }
        readable = [held for held in batch if held.delta.header.namespace in names]
        readable = [held for held in readable if held.delta.header.kind != Kind.READS]
        work.rows += len(batch)
        if self.topic or self.only:
            work.filtered_rows += len(readable)
        if self.only:
            work.filtered_bytes += sum(len(held.delta.body or b"") for held in readable)
        return readable

    async def _events_in(self, readable: Sequence[Held]) -> Sequence[Event]:
        if not readable:
            return ()
        await self.call.node.key_order.await_commits(readable)
        if self.topic:
            return await self._passing(await self.topic.relevant(readable))
        return await self._passing([plain_event(self.call, held) for held in readable])

    async def _with_states(self, events: Sequence[Event]) -> Sequence[Event]:
        """Marks replayed versions that were replaced. A live event does not wait for the index."""
        if self._examined or not events:
            return events
        replaced = await self.call.node.lives.superseded([event.held for event in events])
        return [
            event._replace(is_superseded=True) if event.held.row in replaced else event
            for event in events
        ]

    async def _add_remote(self, topic: Topic, page: Changes) -> None:
        call = self.call
        at = self.at
        events, page["reach"] = await topic.remote(at.since_ms)
        now_us = max(call.now_ms * 1_000, at.seen_us + 1)
        seen = {topic.first_seen_us(event, now_us): event for event in await self._passing(events)}
        new = sorted(seen_us for seen_us in seen if seen_us > at.seen_us)
        room = self.count - len(page["changes"])
        for at.seen_us in new[:room]:
            page["changes"].append(change_of(call, seen[at.seen_us]))
        if len(new) <= room and page["reach"]["complete"]:
            at.since_ms = max(at.since_ms, call.now_ms - REMOTE_LAG_MS)

    async def _passing(self, events: Sequence[Event]) -> Sequence[Event]:
        if (only := self.only) is None:
            return events
        verdicts = await paced_map(
            lambda event: only.passes(event.held, event.targets, event.about), events
        )
        return [event for event, passes in zip(events, verdicts, strict=True) if passes]
