"""The discrete-event scheduler: integer time, a total event order and a hash of the history.

Events are delivered in the order (microsecond, destination, source, per-source number). The queue
is a calendar queue whose pages are sorted when they become due, so its cost barely grows with the
number of entities.

Each event's key and a mark chosen by the caller are hashed into its destination's trace. Equal
histories give equal digests.
"""

from __future__ import annotations

import hashlib
from bisect import insort
from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any, Final, TypeAlias

PAGE_US: Final = 128
"""The time span of one page.

Larger pages are fewer, but take longer to sort. Values from 1 (for ten entities) to 1,024 work
well.
"""

Item: TypeAlias = tuple[int, int, int, int, int, Any]
"""A queued event: time, destination, source, per-source sequence number, mark and payload."""

Deliver: TypeAlias = Callable[[int, int, Any], None]
"""The callback for each event. It receives (destination, source, event) at `Engine.now_us`."""

Journal: TypeAlias = Callable[[Item], None]


class Engine:
    """The event queue and the virtual clock."""

    __slots__ = (
        "_counts",
        "_cursor",
        "_deliver",
        "_end",
        "_journal",
        "_open",
        "_page_us",
        "_pages",
        "_turns",
        "event_count",
        "now_us",
        "traces",
    )

    def __init__(
        self,
        deliver: Deliver,
        entities: int = 0,
        *,
        page_us: int = PAGE_US,
        journal: Journal | None = None,
    ) -> None:
        self.now_us = 0
        self.event_count = 0
        self.traces: list[int] = [0] * entities
        self._counts: list[int] = [0] * entities
        self._deliver = deliver
        self._journal = journal
        self._page_us = page_us
        self._pages: dict[int, list[Item]] = {}
        self._turns: list[int] = []
        self._open: list[Item] = []
        self._cursor = 0
        self._end = 0

    def add_entity(self) -> int:
        """Adds an entity and returns its number."""
        self.traces.append(0)
        self._counts.append(0)
        return len(self.traces) - 1

    def post(self, delay_us: int, destination: int, source: int, event: Any, mark: int = 0) -> None:
        """Schedules an event. A negative delay counts as 0."""
        at_us = self.now_us + delay_us if delay_us > 0 else self.now_us
        number = self._counts[source] = self._counts[source] + 1
        item = (at_us, destination, source, number, mark, event)
        if at_us < self._end:
            insort(self._open, item, self._cursor)
            return
        page = at_us // self._page_us
        held = self._pages.get(page)
        if held is None:
            self._pages[page] = [item]
            heappush(self._turns, page)
        else:
            held.append(item)

    def run(self, until_us: int) -> int:
        """Delivers all events before `until_us` and advances the clock. Returns their count."""
        before = self.event_count
        while self._open_page(until_us):
            self._run_page(until_us)
        if until_us > self.now_us:
            self.now_us = until_us
        return self.event_count - before

    def _open_page(self, until_us: int) -> bool:
        """Opens the next page if necessary. Returns whether an event is due before `until_us`."""
        if self._cursor < len(self._open):
            return self._open[self._cursor][0] < until_us
        if not self._turns or self._turns[0] * self._page_us >= until_us:
            return False
        page = heappop(self._turns)
        self._open = self._pages.pop(page)
        self._open.sort()
        self._cursor = 0
        self._end = (page + 1) * self._page_us
        return self._open[0][0] < until_us

    def _run_page(self, until_us: int) -> None:
        items, traces, deliver, journal = self._open, self.traces, self._deliver, self._journal
        cursor = first = self._cursor
        try:
            # Delivering an event may insert others after the cursor.
            while cursor < len(items):
                item = items[cursor]
                at_us, destination, source, number, mark, event = item
                if at_us >= until_us:
                    break
                cursor += 1
                self._cursor = cursor
                self.now_us = at_us
                # Tuples of integers hash the same in every process; nothing here is salted.
                traces[destination] = hash((traces[destination], at_us, source, number, mark))
                if journal is not None:
                    journal(item)
                deliver(destination, source, event)
        finally:
            self.event_count += cursor - first

    @property
    def pending_count(self) -> int:
        """The number of queued events."""
        return len(self._open) - self._cursor + sum(map(len, self._pages.values()))

    def digest(self) -> str:
        """The digest of the whole history so far, in hex."""
        folded = hashlib.sha256()
        for trace in self.traces:
            folded.update(trace.to_bytes(8, "big", signed=True))
        return folded.hexdigest()
