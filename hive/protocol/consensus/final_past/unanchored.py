"""Tracks the author logs that may lack an anchor, at a cost proportional to the writes.

A node's own logs are urgent, because the frontier waits for them only for the grace period. Other
writers' logs are checked a round after they change, and become due if they stay unanchored for this
node's back-off (see `schedule`). After a start, the stored logs of other writers are added a page
at a time, newest first. With a saved mark, only its pending logs and the later rows are checked.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Final, NamedTuple

from hive.memory.deltas.log import Head, head_after
from hive.protocol.consensus.final_past.finality import Finality
from hive.protocol.consensus.schedule import AnchorSchedule
from hive.protocol.core import Core
from hive.protocol.ports import Row
from hive.protocol.state.marks import Mark, Marker
from hive.protocol.state.namespace_scan import namespaces_under
from hive.trust.capability import covers_namespace
from hive.wire.clock import Hlc, hlc_wall_us
from hive.wire.ids import Digest

CHECK_COUNT_MAX: Final = 512
"""The most urgent logs that one call checks. The same limit applies to watched logs."""
PAGE_COUNT: Final = 256
HEADS_PER_ROW: Final = 4
"""About how many heads can be read for the cost of one delta."""


class _Watch(NamedTuple):
    """What this node expects of a log that another node writes."""

    sequence: int = 0
    """The length that should be anchored by `check_at_us`."""
    check_at_us: int = 0
    late_since: int | None = None
    """The schedule's `confirmed_count` when the log was first found late."""


class UnanchoredLogs:
    """The author logs that may need an anchor, under the prefixes that this organisation owns."""

    def __init__(
        self,
        core: Core,
        finality: Finality,
        owned: tuple[str, ...],
        schedule: AnchorSchedule,
    ) -> None:
        self._schedule = schedule
        self._core, self._finality, self.owned = core, finality, owned
        self._row = Row(0)
        self._is_initial = True
        self._urgent: dict[Digest, None] = {}
        self._watched: dict[Digest, _Watch] = {}
        self._backlog: list[Digest] = []
        self._head_count = 0
        """How many heads the last scan found before it ended or gave up."""

    def resume(self, mark: Mark) -> None:
        """Continues from an earlier run."""
        self._row = Row(mark.row)
        self.recheck(mark.pending)

    def next_mark(self, marker: Marker) -> Mark | None:
        """The mark to store, if one is due."""
        if not marker.is_due(
            self._row, len(self._urgent) + len(self._watched) + len(self._backlog)
        ):
            return None
        return marker.make(self._row, (*self._urgent, *self._watched, *self._backlog))

    def scope_of(self, namespace: str) -> str | None:
        return next((each for each in self.owned if covers_namespace(each, namespace)), None)

    def recheck(self, chains: Iterable[Digest]) -> None:
        """Checks these logs again, because they may have lost their anchor."""
        heads = filter(None, map(self._core.reader.head, chains))
        for head in (each for each in heads if self.scope_of(each.namespace) is not None):
            if head.writer == self._core.own.inception:
                self._urgent[head.chain] = None
            elif head.chain not in self._urgent:
                self._watched.setdefault(head.chain, _Watch())

    def due(
        self,
        now_us: int,
        patience_us: int,
        *,
        is_first: bool,
        count_max: int,
        is_awaited: Callable[[bytes], bool],
    ) -> tuple[list[Head], bool]:
        """The heads to anchor in one command, and whether no other head is known to be due.

        Urgent logs are due in this node's turn. Before its first report (`is_first`), every log is
        urgent, except those of writers whose own first report `is_awaited`.
        """
        self._collect(now_us + patience_us, is_first=is_first)
        due: list[Head] = []
        urgent = self._urgent if self._schedule.is_turn else {}
        is_complete = len(urgent) <= count_max
        watched = (
            x for x, watch in self._watched.items() if is_first or watch.check_at_us <= now_us
        )
        for chain in (*islice(urgent, count_max), *islice(watched, CHECK_COUNT_MAX)):
            head = self._core.reader.head(chain)
            sequence, is_held = self._finality.covered(head) if head else (0, True)
            is_open = head is not None and sequence < head.sequence
            if is_open and len(due) == count_max:
                return due, False
            # A log that is still unanchored moves to the back, so busy logs cannot starve the
            # others.
            self._urgent.pop(chain, None)
            watch = self._watched.pop(chain, _Watch())
            if head is None or not is_open:
                continue
            is_history = is_first and is_held and not is_awaited(head.writer)
            if head.writer == self._core.own.inception or is_history:
                self._urgent[chain] = None
                due.append(head)
            elif watch.sequence <= sequence:
                waited_us = self._age_us(chain, sequence + 1) if watch.sequence else 0
                check_at_us = now_us + patience_us - waited_us
                self._watched[chain] = _Watch(sequence + 1, check_at_us)
            else:
                self._watched[chain] = watch
                due += [head] if is_held and self._is_back_off_over(head) else []
        return due, is_complete

    def _age_us(self, chain: Digest, sequence: int) -> int:
        """The time since a delta was written, by its stamp."""
        now, found = self._core.now, self._core.reader.chain_slice(chain, sequence, 1)
        if now is None or not found:
            return 0
        return max(0, now.wall_us - hlc_wall_us(Hlc(found[0].delta.header.hlc)))

    def _is_back_off_over(self, head: Head) -> bool:
        """Starts or continues the back-off for a late log."""
        schedule, now, watch = self._schedule, self._core.now, self._watched[head.chain]
        if now is None:
            return True
        since = schedule.confirmed_count if watch.late_since is None else watch.late_since
        self._watched[head.chain] = watch._replace(late_since=since)
        schedule.confirm(now)
        return schedule.confirmed_count - since >= schedule.back_off_count(head)

    def _collect(self, check_at_us: int, *, is_first: bool) -> None:
        for head in self._changed():
            if head.chain in self._watched or head.chain in self._urgent:
                continue
            if is_first or head.writer == self._core.own.inception:
                self._urgent[head.chain] = None
            elif self._is_initial:
                self._backlog.append(head.chain)
            else:
                self._watched[head.chain] = _Watch(head.sequence, check_at_us)
        self._is_initial = False
        for chain in self._backlog[-PAGE_COUNT:]:
            self._watched.setdefault(chain, _Watch())
        del self._backlog[-PAGE_COUNT:]

    def _changed(self) -> list[Head]:
        """The logs with new rows. Reads those rows or all heads, whichever is cheaper."""
        reader = self._core.reader
        row, self._row = self._row, reader.last_row()
        count_max = (self._row - row) * HEADS_PER_ROW
        heads: list[Head] = []
        if count_max > self._head_count:
            for name in namespaces_under(reader, self.owned):
                heads += reader.heads(name, count_max - len(heads))
                if len(heads) >= count_max:
                    break
            self._head_count = len(heads)
        if self._head_count < count_max and not row:
            return sorted(heads, key=lambda head: head.hlc)
        if self._head_count < count_max:
            return [
                h for h in heads if max(reader.chain_rows(h.chain, h.sequence), default=0) > row
            ]
        heads = []
        while row < self._row and (page := reader.rows_after(row, PAGE_COUNT)):
            heads += [head_after(held.delta) for held in page]
            row = Row(page[-1].row)
        return [head for head in heads if self.scope_of(head.namespace) is not None]
