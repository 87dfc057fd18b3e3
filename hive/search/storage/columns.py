"""Columnar storage of one namespace: rows, delta ids, vectors and hashed terms.

Rows are appended in any order. A forgotten row is zeroed in place, and the columns are
compacted when there are many. A namespace that outgrows them continues as `SegmentedColumns`.
"""

from __future__ import annotations

import json
import weakref
from abc import ABC, abstractmethod
from bisect import bisect_right
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.filters import NOTHING_ENDED, UNBOUNDED, Ended, RecallFilter
from hive.search.backend import NO_ATTRIBUTES, Attributes
from hive.search.storage.catalogue import Catalogue, Integers, Mask, sole_org_in
from hive.search.storage.contents import DELTA_ID_BYTES, ContentArrays, Contents, grown
from hive.search.storage.ended import EndedSlots
from hive.search.storage.layout import Layout
from hive.search.storage.snapshots import Chunk, SnapshotBroken
from hive.wire.clock import hlc_wall_ms

CAPACITY_MIN = 16
LAYOUT_COUNT_MAX = 2
"""Two, because flood protection repeats a query with another filter."""


class OrgUsage(NamedTuple):
    """What one organisation has in a namespace."""

    org: bytes
    row_count: int
    term_count: int
    fields_bytes: int
    mapped_count: int = 0
    """Further rows, whose vectors, terms and fields are in mapped files."""


class _Located(NamedTuple):
    """The slots, among the first `slot_count`, that have one of the `ids`."""

    ids: weakref.ref[frozenset[bytes]]
    slot_count: int
    slots: Integers


class BaseColumns(ABC):
    """The row ids and attributes of a namespace, wherever its vectors and terms are."""

    count: int
    dimensions: int
    catalogue: Catalogue
    _hidden: _Located | None = None
    _ended: EndedSlots | None = None

    def __init__(self) -> None:
        self.live_count = 0
        self._rows = np.zeros(1, dtype=np.int64)
        self._live = np.zeros(1, dtype=np.bool_)
        self._layouts: dict[bytes, Layout] = {}
        """The layouts of the latest filters by `layout_key`, oldest first."""

    @abstractmethod
    def ids_at(self, slots: Integers) -> NDArray[np.void]: ...

    @abstractmethod
    def word_counts(self, first: int = 0) -> NDArray[np.int32]: ...

    @property
    def rows(self) -> NDArray[np.int64]:
        """The row id of each slot."""
        return self._rows[: self.count]

    @property
    def live(self) -> NDArray[np.bool_]:
        """Whether the row of a slot may be found."""
        return self._live[: self.count]

    @property
    def last_row(self) -> int:
        """The newest row id, forgotten or not; 0 where there is none."""
        return int(self.rows.max(initial=0))

    def searchable(self, filter: RecallFilter) -> Mask:
        """The rows that a search with this filter sees now."""
        found = self.matching(filter)
        found[self.catalogue.unindexed()] = False
        return found

    def earliest_valid_at(self, filter: RecallFilter) -> int | None:
        """The earliest `valid_at_ms` that matches the same rows; None if it leaves out no row.

        "Valid now" is another filter every millisecond. With this time instead, its layout lasts.
        """
        if (at_ms := filter.valid_at_ms) is None:
            return None
        times = [end_ms for _, end_ms in filter.corrections.ends_ms if end_ms <= at_ms]
        if (since_ms := self.catalogue.steady_since(at_ms)) is not None:
            times.append(since_ms)
        return max(times, default=None)

    def has_ended(self, ended: Ended) -> Mask:
        """Which slots have ended. Cutoffs and withheld entries must be this namespace's."""
        found = np.zeros(self.count, dtype=np.bool_)
        if ended.rows:
            self._ended = EndedSlots.of(ended.rows, self.rows, self._ended)
            found[self._ended.slots] = True
        for cutoff in ended.cutoffs:
            found |= hlc_wall_ms(self.catalogue.stamps) <= cutoff.up_to_ms
        for _, org, up_to_ms in ended.withheld:
            is_of_org = self.catalogue.org_numbers({org: 0}) == 0
            found |= is_of_org & (hlc_wall_ms(self.catalogue.stamps) <= up_to_ms)
        return found

    def total_word_count(self) -> int:
        return int(self.word_counts().sum())

    def has_layout(self, key: bytes) -> bool:
        """Whether the layout for this `layout_key` is up to date."""
        layout = self._layouts.get(key)
        return layout is not None and len(layout.visible) == self.count and not layout.forgotten

    def visible(self, filter: RecallFilter, key: bytes) -> Mask:
        """`searchable`, which the caller must not change. `key` is the filter's `layout_key`."""
        return self.layout(filter, key).visible

    def layout(self, filter: RecallFilter, key: bytes, visible: Mask | None = None) -> Layout:
        """The layout of the `searchable` rows, which the caller may give as `visible`."""
        if self.has_layout(key):
            current = self._layouts.pop(key)
        else:
            visible = self.searchable(filter) if visible is None else visible
            # Any layout saves work, and each expiry gives the same query another key.
            latest = next(reversed(self._layouts.values()), None)
            current = Layout(self, visible, filter, self._layouts.pop(key, latest))
        self._layouts[key] = current
        if len(self._layouts) > LAYOUT_COUNT_MAX:
            del self._layouts[next(iter(self._layouts))]
        return current

    def matching(self, filter: RecallFilter) -> NDArray[np.bool_]:
        """The live memories that pass the filter."""
        fixes = filter.corrections
        live = self._written(filter)
        found = self._passing(live, filter)
        if fixes.current and not filter.include_superseded:
            versions = self._passing(live, replace(filter, include_superseded=True))
            found |= versions & self._among(fixes.current)
        if filter.ended != NOTHING_ENDED:
            found &= ~self.has_ended(filter.ended)
        if fixes.forgotten:
            found[self._hidden_slots(fixes.forgotten)] = False
        if (left_out := fixes._replace(forgotten=frozenset()).left_out(filter)) and found.any():
            found[self._slots_of(left_out)] = False
        return found

    def _passing(self, live: Mask, filter: RecallFilter) -> Mask:
        """`Catalogue.matching`, for which an imported version counts as having the source."""
        found = self.catalogue.matching(live, filter)
        if not filter.imported:
            return found
        if self.count < len(filter.imported):  # one query can cover thousands of small namespaces
            ids = self.ids_at(np.arange(self.count)).tolist()
            is_imported = np.array([id in filter.imported for id in ids], dtype=np.bool_)
        else:
            is_imported = self._among(filter.imported)
        return found | is_imported & self.catalogue.matching(live, replace(filter, source=None))

    def _hidden_slots(self, ids: frozenset[bytes]) -> Integers:
        """`_slots_of` for a large set that every query repeats. Only new rows are tested again."""
        known = self._hidden
        if known is None or known.ids() is not ids:
            known = _Located(weakref.ref(ids), 0, np.zeros(0, dtype=np.int64))
        if self.count - known.slot_count > len(ids):
            slots = np.array(self._slots_of(ids), dtype=np.int64)
        elif len(added := np.arange(known.slot_count, self.count)):
            is_hidden = [id in ids for id in self.ids_at(added).tolist()]
            slots = np.append(known.slots, added[is_hidden])
        else:
            return known.slots
        self._hidden = _Located(known.ids, self.count, slots)
        return slots

    def times(self, filter: RecallFilter, slots: Integers | None = None) -> Integers:
        """`Catalogue.times`, by the invalidations that the filter does not hide."""
        known = self._written(filter)
        times = self.catalogue.times(self.catalogue.written_by(filter.as_of_ms, known), slots)
        if ends_ms := dict(filter.corrections.ends_ms):
            times = times.copy()
            is_ended = self._among(ends_ms)
            places = np.flatnonzero(is_ended if slots is None else is_ended[slots])
            ids = self.ids_at(places if slots is None else slots[places]).tolist()
            for at, id in zip(places.tolist(), ids, strict=True):
                times[2, at] = min(times[2, at], ends_ms[id])
        return times

    def _written(self, filter: RecallFilter) -> Mask:
        """The live rows, without those that the filter treats as never written."""
        live = self.live & ~self._among(filter.hidden) if filter.hidden else self.live
        if snapshot := filter.snapshot:
            if snapshot.last_row != UNBOUNDED:
                live = live & (self.rows <= snapshot.last_row)
            if snapshot.last_hlc != UNBOUNDED:
                live = live & (self.catalogue.stamps <= snapshot.last_hlc)
        if filter.ended != NOTHING_ENDED and len(slots := self.catalogue.invalidating()):
            live = live.copy()
            live[slots[self.has_ended(filter.ended)[slots]]] = False
        return live

    def _among(self, ids: Collection[bytes]) -> Mask:
        found = np.zeros(self.count, dtype=np.bool_)
        found[self._slots_of(ids)] = True
        return found

    def _slots_of(self, ids: Collection[bytes]) -> list[int]:
        """The ascending slots with these ids."""
        slots = self.catalogue.with_id_prefixes(ids)
        candidates = zip(slots.tolist(), self.ids_at(slots).tolist(), strict=True)
        return [slot for slot, id in candidates if id in ids]

    def _add_row(self, row_id: int, delta_id: bytes, attributes: Attributes) -> int:
        """Fills the next slot and returns it. The caller then adds its contents and counts it."""
        slot = self.count
        targets = self._slots_of([attributes.target]) if attributes.target else ()
        self.catalogue.append(delta_id, attributes, targets[-1] if targets else None)
        if slot == len(self._rows):
            self._rows = grown(self._rows, slot + 1 + slot // 2)
            self._live = grown(self._live, len(self._rows))
        self._rows[slot] = row_id
        self._live[slot] = True
        self.live_count += 1
        return slot


class Columns(Contents, BaseColumns):
    """A namespace in memory: append-only columns with tombstones. The caller holds the lock."""

    def __init__(self, dimensions: int) -> None:
        Contents.__init__(self, dimensions)
        BaseColumns.__init__(self)
        self.catalogue = Catalogue()

    @classmethod
    def around(cls, rows: Integers, arrays: ContentArrays, catalogue: Catalogue) -> Columns:
        """Live rows, to be read only."""
        made = cls(arrays.vectors.shape[1])
        made._adopt(arrays)
        made.live_count = made.count
        made._rows = rows
        made._live = np.ones(made.count, dtype=np.bool_)
        made.catalogue = catalogue
        return made

    @classmethod
    def of(
        cls,
        ids: Sequence[bytes],
        vectors: NDArray[np.int8],
        terms: Sequence[bytes],
        catalogue: Catalogue,
    ) -> Columns:
        """Rows numbered from 1, to be read only. Terms are little-endian."""
        arrays = ContentArrays(
            np.frombuffer(b"".join(ids), np.uint8).reshape(-1, DELTA_ID_BYTES),
            vectors,
            np.cumsum([len(each) // 4 for each in terms]),
            np.frombuffer(b"".join(terms), "<u4").astype(np.uint32),
        )
        return cls.around(np.arange(1, len(ids) + 1), arrays, catalogue)

    @property
    def blocks(self) -> Sequence[Contents]:
        """As `SegmentedColumns.blocks`."""
        return (self,)

    @property
    def fields_bytes(self) -> int:
        """An estimate of the memory that keys and metadata take."""
        return self.catalogue.fields_bytes

    def usage_by_org(self) -> list[OrgUsage]:
        numbers: dict[bytes, int] = {}
        owners = self.catalogue.org_numbers(numbers)
        if len(numbers) == 1:
            return [OrgUsage(next(iter(numbers)), self.count, self.term_count, self.fields_bytes)]
        weights = (None, self.lengths, self.catalogue.fields_bytes_by_slot())
        totals = [np.bincount(owners, weight, len(numbers)) for weight in weights]
        return [
            OrgUsage(org, *(int(total[number]) for total in totals))
            for org, number in numbers.items()
        ]

    def append(
        self,
        row_id: int,
        delta_id: bytes,
        vector: NDArray[np.int8],
        terms: NDArray[np.uint32],
        attributes: Attributes = NO_ATTRIBUTES,
    ) -> int:
        """Adds a row; returns its slot."""
        slot = self._add_row(row_id, delta_id, attributes)
        self.add_contents(delta_id, vector, terms)
        return slot

    def forget(self, slot: int) -> None:
        """Overwrites what the row said; its ids stay so that order and slots stay."""
        self.erase_contents(slot)
        self._live[slot] = False
        self.live_count -= 1
        self.catalogue.forget(slot)
        self._layouts = {}

    def without_forgotten(self) -> Columns:
        """The same rows in new slots. The newest stays in any case: it tells how far this goes."""
        kept = self.live | (self.rows == self.last_row)
        made = Columns(self.dimensions)
        made.count, made.live_count = int(np.count_nonzero(kept)), self.live_count
        made._rows, made._ids = self.rows[kept], self._ids[: self.count][kept]
        made._vectors, made._live = self.vectors[kept], self.live[kept]
        made._ends = np.cumsum(self.lengths[kept])
        made._terms = self.terms[np.repeat(kept, self.lengths)]
        made.catalogue = self.catalogue.compacted(kept)
        return made

    def chunks(self) -> Iterator[Chunk]:
        """What `from_bytes` reads back."""
        header = json.dumps([self.dimensions, self.count, self.term_count]).encode()
        yield len(header).to_bytes(4, "little") + header
        ids = self._ids[: self.count]
        for column in (self.rows, ids, self.vectors, self.live, self.ends, self.terms):
            yield column.ravel().data
        yield self.catalogue.to_bytes(self.live)

    @classmethod
    def from_bytes(cls, content: memoryview, dimensions: int) -> Columns:
        """Reads our own checksummed snapshot; raises `SnapshotBroken` for another shape."""
        header_end, count, terms_count = _read_header(content, dimensions)
        columns = cls(dimensions)
        columns.count = count
        reader = _Reader(content, header_end)
        columns._rows = reader.take(np.int64, count)
        columns._ids = reader.take(np.uint8, count * DELTA_ID_BYTES).reshape(-1, DELTA_ID_BYTES)
        columns._vectors = reader.take(np.int8, count * dimensions).reshape(-1, dimensions)
        columns._live = reader.take(np.bool_, count)
        columns._ends = reader.take(np.int64, count)
        columns._terms = reader.take(np.uint32, terms_count)
        columns.live_count = int(np.count_nonzero(columns._live))
        columns.catalogue = Catalogue.from_bytes(reader.rest())
        return columns


class EncodedColumns:
    """`Columns` in their saved form, with the totals that are needed without decoding them.

    A small namespace takes a fraction of the memory and loading time in this form.
    """

    __slots__ = (
        "_content",
        "_dimensions",
        "_sole_org",
        "_start",
        "count",
        "live_count",
        "term_count",
    )

    def __init__(self, content: bytes, dimensions: int) -> None:
        self._content, self._dimensions = content, dimensions
        self._start, self.count, self.term_count = _read_header(content, dimensions)
        self._sole_org: bytes | None = None
        live_at = self._start + self.count * (8 + DELTA_ID_BYTES + dimensions)
        self.live_count = content.count(1, live_at, live_at + self.count)

    @property
    def rows(self) -> NDArray[np.int64]:
        """The row id of each slot."""
        return np.frombuffer(self._content, np.int64, self.count, self._start)

    @property
    def fields_bytes(self) -> int:
        """An upper bound on the memory that keys and metadata take in this form."""
        return len(self._content) - self.count * self._dimensions

    def chunks(self) -> Iterator[Chunk]:
        """The same bytes as `Columns.chunks`."""
        yield self._content

    def usage_by_org(self) -> list[OrgUsage]:
        """Decodes the columns only if several organisations have rows in them."""
        if self._sole_org is None:
            row_bytes = 8 + DELTA_ID_BYTES + self._dimensions + 1 + 8  # see `Columns.chunks`
            catalogue_at = self._start + self.count * row_bytes + 4 * self.term_count
            self._sole_org = sole_org_in(memoryview(self._content)[catalogue_at:])
        if self._sole_org is None:
            return self.decode().usage_by_org()
        return [OrgUsage(self._sole_org, self.count, self.term_count, self.fields_bytes)]

    def decode(self) -> Columns:
        """Columns that share no memory with this object."""
        return Columns.from_bytes(memoryview(self._content), self._dimensions)


def _read_header(content: bytes | memoryview, dimensions: int) -> tuple[int, int, int]:
    """The header's length, and the counts of rows and terms."""
    end = 4 + int.from_bytes(content[:4], "little")
    saved_dimensions, count, term_count = _parse_header(bytes(content[4:end]))
    if saved_dimensions != dimensions:
        raise SnapshotBroken("the snapshot's vectors have a different dimension")
    return end, count, term_count


@lru_cache(maxsize=1_024)
def _parse_header(header: bytes) -> tuple[int, ...]:
    """Cached, because most small namespaces have one of a few headers."""
    return tuple(json.loads(header))


class Places:
    """Where each row of a node lies: row id → (namespace number, slot), rows ascending."""

    def __init__(self) -> None:
        self.count = 0
        self._rows = np.zeros(CAPACITY_MIN, dtype=np.int64)
        self._numbers = np.zeros(CAPACITY_MIN, dtype=np.int32)
        self._slots = np.zeros(CAPACITY_MIN, dtype=np.int32)

    def append(self, row_id: int, number: int, slot: int) -> None:
        """Adds a row. Any newer ones move up by one."""
        if self.count == len(self._rows):
            capacity = self.count + self.count // 2
            self._rows = grown(self._rows, capacity)
            self._numbers = grown(self._numbers, capacity)
            self._slots = grown(self._slots, capacity)
        at = self.count
        if at and row_id < self._rows.item(at - 1):
            at = int(self._rows[:at].searchsorted(row_id))
            for column in (self._rows, self._numbers, self._slots):
                column[at + 1 : self.count + 1] = column[at : self.count]
        self._rows[at] = row_id
        self._numbers[at] = number
        self._slots[at] = slot
        self.count += 1

    def find(self, row_id: int) -> tuple[int, int] | None:
        """Namespace number and slot of a row, None where it was never held."""
        at = int(np.searchsorted(self._rows[: self.count], row_id))
        if at < self.count and self._rows[at] == row_id:
            return int(self._numbers[at]), int(self._slots[at])
        return None

    def held_among(self, row_ids: Sequence[int]) -> list[int]:
        """Those that `find` would find."""
        held, wanted = self._rows[: self.count], np.array(row_ids, dtype=np.int64)
        is_held = held.searchsorted(wanted, "right") > held.searchsorted(wanted, "left")
        found: list[int] = wanted[is_held].tolist()
        return found

    @property
    def last_row(self) -> int:
        return self._rows.item(self.count - 1) if self.count else 0

    def run_end(self, row_id: int) -> int:
        """The last of the consecutive rows that follow this one; itself if the next is missing."""
        later = self._rows[: self.count]
        later = later[later.searchsorted(row_id, "right") :]
        return row_id + bisect_right(range(len(later)), row_id + 1, key=lambda n: later.item(n) - n)

    def above(self, row_id: int) -> Iterator[tuple[int, int, int]]:
        """(row id, namespace number, slot) of every row above `row_id`, ascending."""
        start = int(np.searchsorted(self._rows[: self.count], row_id, side="right"))
        for at in range(start, self.count):
            yield int(self._rows[at]), int(self._numbers[at]), int(self._slots[at])

    @classmethod
    def of(cls, columns: Sequence[BaseColumns | EncodedColumns]) -> Places:
        """The places of rows that lie in several columns."""
        places = cls()
        if not columns:
            return places
        joined = bytearray()  # a list of the arrays would take ten times as much
        for each in columns:
            joined += each.rows.data
        rows, counts = np.frombuffer(joined, np.int64), [each.count for each in columns]
        order = np.argsort(rows, kind="stable")
        numbers = np.repeat(np.arange(len(columns)), counts)
        slots = np.arange(len(rows)) - (np.cumsum(counts) - counts)[numbers]
        places.count = len(rows)
        places._rows = np.concatenate([rows[order], np.zeros(CAPACITY_MIN, dtype=np.int64)])
        places._numbers = grown(numbers[order].astype(np.int32), len(places._rows))
        places._slots = grown(slots[order].astype(np.int32), len(places._rows))
        return places


class _Reader:
    """Takes typed columns from a snapshot, one after another, as private copies."""

    def __init__(self, content: memoryview, offset: int) -> None:
        self._content = content
        self._offset = offset

    def take[Scalar: np.generic](self, scalar: type[Scalar], count: int) -> NDArray[Scalar]:
        column = np.frombuffer(self._content, dtype=scalar, count=count, offset=self._offset)
        self._offset += column.nbytes
        return column.copy()

    def rest(self) -> memoryview:
        return self._content[self._offset :]
