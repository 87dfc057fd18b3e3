"""The rows that an index still lacks, and which of them a read must wait for."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final, NamedTuple

from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.reissue import origins_of
from hive.trust.capability import covers_namespace

WAIT_S: Final = 0.12
"""A plain recall starts no step for other nodes' rows after waiting this long. That leaves room
within 200 ms for the steps that are under way."""
CONFIRMED_COUNT_MAX: Final = 65_536
"""With more confirmed rows pending, every row up to the newest of them counts as confirmed."""
PRUNE_ROWS: Final = 16_384


class WaitBudget:
    """How long one plain recall may still wait for other nodes' rows, in all indexes together."""

    def __init__(self) -> None:
        self.left_s = WAIT_S
        self.skipped: list[Sequence[int]] = []
        """For each wait that was cut short, the rows that were left out, ascending."""

    def has_skipped(self, row: int) -> bool:
        return any(bisect_left(rows, row) < bisect_right(rows, row) for rows in self.skipped)

    def is_unchecked_edit(self, held: Held) -> bool:
        """An edit or restored copy may repeat a forgotten text, which only the graph can tell."""
        header = held.delta.header
        is_derived = header.kind == Kind.SUPERSEDE or bool(origins_of(header))
        return is_derived and self.has_skipped(held.row)


WAIT_BUDGET: Final = ContextVar[WaitBudget | None]("wait_budget", default=None)
"""The budget of the current call. It applies only to the reads that put it in their `Need`."""


@contextmanager
def limited_wait() -> Iterator[WaitBudget]:
    """Sets `WAIT_BUDGET`, which nested blocks share. The caller must report skipped rows."""
    budget = WAIT_BUDGET.get() or WaitBudget()
    token = WAIT_BUDGET.set(budget)
    try:
        yield budget
    finally:
        WAIT_BUDGET.reset(token)


class Lane(NamedTuple):
    """Rows that every read treats alike."""

    namespace: str
    org: bytes
    is_required: bool
    """True if even a read with a budget waits for them, as for this node's own writes."""
    is_plain: bool = False
    """See `RowSpan.is_plain`."""


class Need(NamedTuple):
    """The rows that a read could return. The default is all rows."""

    namespaces: Collection[str] | None = None
    accepts: Callable[[Lane], bool] | None = None
    """Narrows the new rows further. Erasures are selected by `namespaces` alone."""
    budget: WaitBudget | None = None

    @classmethod
    def under(cls, prefix: str) -> Need:
        return cls(accepts=lambda lane: covers_namespace(prefix, lane.namespace))

    @classmethod
    def of_org(cls, namespace: str, org: bytes) -> Need:
        """The rows that decide an organisation's memories: its own, and anybody's forgets."""
        return cls([namespace], lambda lane: lane.org == org or lane.is_required)


EVERYTHING: Final = Need()


class Backlog:
    """Row numbers by lane, for rows after the index's position. Only the event loop uses it."""

    def __init__(self) -> None:
        self.listed_row = 0
        """Every row up to this one is indexed or in a lane."""
        self._row = 0
        self._pruned_row = 0
        self._lanes: dict[str, dict[Lane, array[int]]] = {}
        self._ahead: set[int] = set()
        self._confirmed: set[int] = set()
        self._confirmed_row = 0

    def restart(self, row: int) -> None:
        """Starts again from the position of an index that was just opened."""
        self.listed_row = self._row = self._pruned_row = row
        self._lanes.clear()
        self._ahead.clear()

    def extend(self, spans: Iterable[tuple[Lane, range]], listed_row: int) -> None:
        """Adds those of the rows that follow `self.listed_row`."""
        for lane, rows in spans:
            if new := range(max(rows.start, self.listed_row + 1), rows.stop):
                lanes = self._lanes.setdefault(lane.namespace, {})
                lanes.setdefault(lane, array("q")).extend(new)
        self.listed_row = max(self.listed_row, listed_row)

    def confirm(self, rows: Iterable[int]) -> None:
        """Makes these rows required in whichever lane they are."""
        self._confirmed.update(row for row in rows if row > self._row)
        if len(self._confirmed) > CONFIRMED_COUNT_MAX:
            self.confirm_up_to(max(self._confirmed))
            self._confirmed.clear()

    def confirm_up_to(self, row: int) -> None:
        self._confirmed_row = max(self._confirmed_row, row)

    def indexed_ahead(self, rows: Iterable[int]) -> None:
        self._ahead.update(rows)

    def indexed_up_to(self, row: int) -> None:
        self._row = row
        if row >= self._pruned_row + PRUNE_ROWS:
            self._pruned_row = row
            self._confirmed = set(filter(self.is_pending, self._confirmed))
            self._ahead = {later for later in self._ahead if later > row}
            for namespace in list(self._lanes):
                self._pending_lanes(namespace)
        if row >= self.listed_row:
            self.listed_row = row
            self._lanes.clear()
            self._ahead.clear()

    def is_pending(self, row: int) -> bool:
        return row > self._row and row not in self._ahead

    def select(self, need: Need, last_row: int) -> tuple[list[int], list[int]]:
        """The rows that a read must wait for, and those that its budget limits, both ascending.

        Some may have been indexed ahead already.
        """
        required: list[int] = []
        optional: list[int] = []
        names = list(self._lanes) if need.namespaces is None else need.namespaces
        for namespace in sorted(self._lanes.keys() & names):
            for lane, rows in self._pending_lanes(namespace).items():
                if need.accepts is None or need.accepts(lane):
                    chosen = optional if need.budget and not lane.is_required else required
                    chosen += rows[: bisect_right(rows, last_row)]
        optional.sort()
        confirmed_count = bisect_right(optional, self._confirmed_row)
        required += optional[:confirmed_count]
        del optional[:confirmed_count]
        if self._confirmed and (confirmed := self._confirmed.intersection(optional)):
            required += confirmed
            optional = [row for row in optional if row not in confirmed]
        return sorted(required), optional

    def _pending_lanes(self, namespace: str) -> dict[Lane, array[int]]:
        """Drops the indexed rows from the front of a namespace's lanes, and returns the rest."""
        lanes = self._lanes[namespace]
        for lane, rows in list(lanes.items()):
            first = bisect_right(rows, self._row)
            while first < len(rows) and rows[first] in self._ahead:
                first += 1
            del rows[:first]
            if not rows:
                del lanes[lane]
        if not lanes:
            del self._lanes[namespace]
        return lanes
