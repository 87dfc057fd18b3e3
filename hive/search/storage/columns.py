"""Columnar storage of one namespace: rows, delta ids, vectors and hashed terms.

Rows are appended in any order. A forgotten row is zeroed in place, and the columns are
compacted when there are many. Exact search scans them; the other indexes are built from them.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import NamedTuple, TypeVar

import numpy as np
import simsimd
from numpy.typing import NDArray

from hive.lazy_dataclass import dataclass
from hive.memory.queries.filters import RecallFilter
from hive.search.backend import NO_ATTRIBUTES, Attributes
from hive.search.storage.catalogue import Catalogue, sole_org_in
from hive.search.storage.layout import Layout
from hive.search.storage.postings import Postings
from hive.search.storage.snapshots import Chunk, SnapshotBroken

DELTA_ID_BYTES = 32
CAPACITY_MIN = 16
SCAN_ROWS = 16_384
"""Vectors gathered at a time when only some slots are compared."""
FORGOTTEN_TERM = 0
LAYOUT_COUNT_MAX = 2
"""Two, because flood protection repeats a query with another filter."""

Scalar = TypeVar("Scalar", bound=np.generic)


class OrgUsage(NamedTuple):
    """What one organisation has in a namespace."""

    org: bytes
    row_count: int
    term_count: int
    fields_bytes: int


class Columns:
    """Append-only columns with tombstones; the caller holds the lock."""

    def __init__(self, dimensions: int) -> None:
        self.dimensions = dimensions
        self.count = 0
        self.live_count = 0
        # Room for one row: a node may have a namespace for each of its agents.
        self._rows = np.zeros(1, dtype=np.int64)
        self._ids = np.zeros((1, DELTA_ID_BYTES), dtype=np.uint8)
        self._vectors = np.zeros((1, dimensions), dtype=np.int8)
        self._live = np.zeros(1, dtype=np.bool_)
        self._ends = np.zeros(1, dtype=np.int64)
        self._terms = np.zeros(1, dtype=np.uint32)
        self.catalogue = Catalogue()
        self._postings = Postings()
        self._layouts: dict[bytes, Layout] = {}
        """The layouts of the latest filters by `layout_key`, oldest first."""

    @classmethod
    def of(
        cls,
        ids: Sequence[bytes],
        vectors: NDArray[np.int8],
        terms: Sequence[bytes],
        catalogue: Catalogue,
    ) -> Columns:
        """Rows numbered from 1, to be read only. Terms are little-endian."""
        made = cls(vectors.shape[1])
        made.count = made.live_count = len(ids)
        made._rows, made._live = np.arange(1, len(ids) + 1), np.ones(len(ids), dtype=np.bool_)
        made._ids = np.frombuffer(b"".join(ids), np.uint8).reshape(-1, DELTA_ID_BYTES)
        made._terms = np.frombuffer(b"".join(terms), "<u4").astype(np.uint32)
        made._ends = np.cumsum([len(each) // 4 for each in terms])
        made._vectors, made.catalogue = vectors, catalogue
        return made

    @property
    def postings(self) -> Postings:
        """The inverted index of `terms`, brought up to date."""
        self._postings.update(self.terms, self.ends)
        return self._postings

    @property
    def new_term_count(self) -> int:
        """How many terms the next use of `postings` has to index."""
        return self.term_count - self._postings.term_count

    @property
    def ids(self) -> NDArray[np.bytes_]:
        """Delta ids for comparing and sorting. To read one, use `delta_id`."""
        return self._ids[: self.count].view(f"S{DELTA_ID_BYTES}")[:, 0]

    @property
    def rows(self) -> NDArray[np.int64]:
        """The row id of each slot."""
        return self._rows[: self.count]

    @property
    def vectors(self) -> NDArray[np.int8]:
        """One vector a slot."""
        return self._vectors[: self.count]

    @property
    def live(self) -> NDArray[np.bool_]:
        """Whether the row of a slot may be found."""
        return self._live[: self.count]

    @property
    def ends(self) -> NDArray[np.int64]:
        """Where the terms of each slot end in `terms`."""
        return self._ends[: self.count]

    @property
    def terms(self) -> NDArray[np.uint32]:
        """The terms of all slots, one after another."""
        return self._terms[: self.term_count]

    @property
    def lengths(self) -> NDArray[np.int64]:
        """How many terms each slot has."""
        return np.diff(self.ends, prepend=0)

    @property
    def last_row(self) -> int:
        """The newest row id, forgotten or not; 0 where there is none."""
        return int(self.rows.max(initial=0))

    @property
    def term_count(self) -> int:
        """The length of `terms`."""
        return int(self._ends[self.count - 1]) if self.count else 0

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
        slot, start = self.count, self.term_count
        end = start + len(terms)
        self._reserve(slot + 1, end)
        target = self._slot_of(attributes.target) if attributes.target else None
        self.catalogue.append(delta_id, attributes, target)
        self._rows[slot] = row_id
        self._ids[slot] = np.frombuffer(delta_id, dtype=np.uint8)
        self._vectors[slot] = vector
        self._live[slot] = True
        self._terms[start:end] = terms
        self._ends[slot] = end
        self.count += 1
        self.live_count += 1
        return slot

    def forget(self, slot: int) -> None:
        """Overwrites what the row said; its ids stay so that order and slots stay."""
        start = int(self._ends[slot - 1]) if slot else 0
        self._terms[start : int(self._ends[slot])] = FORGOTTEN_TERM
        self._vectors[slot] = 0
        self._live[slot] = False
        self.live_count -= 1
        self.catalogue.forget(slot)
        self._layouts = {}

    def layout(self, filter: RecallFilter, key: bytes) -> Layout:
        """The rows that a search with this filter sees now. `key` is the filter's `layout_key`."""
        current = self._layouts.pop(key, None)
        if current is None or len(current.visible) < self.count:
            visible = self.matching(filter) & ~self.catalogue.unindexed()
            current = Layout(self, visible, filter, current)
        self._layouts[key] = current
        if len(self._layouts) > LAYOUT_COUNT_MAX:
            del self._layouts[next(iter(self._layouts))]
        return current

    def matching(self, filter: RecallFilter) -> NDArray[np.bool_]:
        """The live memories that pass the filter."""
        fixes = filter.corrections
        live = self.live & ~self._among(filter.hidden) if filter.hidden else self.live
        found = self.catalogue.matching(live, filter)
        if fixes.current and not filter.include_superseded:
            versions = self.catalogue.matching(live, replace(filter, include_superseded=True))
            found |= versions & self._among(fixes.current)
        if (left_out := fixes.left_out(filter)) and found.any():
            found &= ~self._among(left_out)
        return found

    def times(self, filter: RecallFilter) -> NDArray[np.int64]:
        """`Catalogue.times`, by the invalidations that the filter does not hide."""
        known = self.live & ~self._among(filter.hidden) if filter.hidden else self.live
        if filter.as_of_ms is not None:
            known = known & (self.catalogue.stamps >> 16 <= filter.as_of_ms)
        times = self.catalogue.times(known)
        if ends_ms := dict(filter.corrections.ends_ms):
            times = times.copy()
            for slot in np.flatnonzero(self._among(ends_ms)).tolist():
                times[2, slot] = min(times[2, slot], ends_ms[self.delta_id(slot)])
        return times

    def _among(self, ids: Collection[bytes]) -> NDArray[np.bool_]:
        """The slots with these ids. Prefixes are compared first, because sorting ids is slow."""
        prefixes = np.array(list(ids), dtype="S8").view(np.uint64)
        found = np.isin(self._ids[: self.count].view(np.uint64)[:, 0], prefixes)
        slots = np.flatnonzero(found)
        candidates = self._ids[slots].view(f"V{DELTA_ID_BYTES}").ravel().tolist()
        found[slots] = [id in ids for id in candidates]
        return found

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

    def delta_id(self, slot: int) -> bytes:
        """The 32-byte id of the delta in a slot."""
        id: bytes = self._ids[slot].tobytes()
        return id

    def terms_of(self, slot: int) -> list[int]:
        """The terms of one slot, in the order of the text."""
        start = self._ends.item(slot - 1) if slot else 0
        terms: list[int] = self._terms[start : self._ends.item(slot)].tolist()
        return terms

    def word_terms(self, slot: int) -> bytes:
        """The word terms of a slot, four bytes each. Its last term is their count."""
        start = self._ends.item(slot - 1) if slot else 0
        return self._terms[start : start + self._terms.item(self._ends.item(slot) - 1)].tobytes()

    def fingerprints(self, slots: list[int]) -> list[int]:
        """The two terms before each slot's last one, as one number."""
        terms = self._terms.data
        ends = self._ends.data
        return [terms[ends[slot] - 2] << 32 | terms[ends[slot] - 3] for slot in slots]

    def contents(self, slots: list[int]) -> tuple[list[bytes], list[bytes], NDArray[np.int8]]:
        """The `delta_id`, `word_terms` and vector of each of these slots."""
        at, terms, ends = np.array(slots, dtype=np.intp), self._terms.data, self._ends.data
        ids: list[bytes] = self._ids.take(at, axis=0).view(f"V{DELTA_ID_BYTES}").ravel().tolist()
        spans = [(ends[slot - 1] if slot else 0, terms[ends[slot] - 1]) for slot in slots]
        words = [terms[start : start + count].tobytes() for start, count in spans]
        return ids, words, self._vectors.take(at, axis=0)

    def dots(self, vector: NDArray[np.int8], first: int = 0) -> NDArray[np.int32]:
        """Exact inner products with every slot from `first` on; 0 for the slots before."""
        if first == 0 < self.count:
            return inner_products(self.vectors, vector)
        found = np.zeros(self.count, dtype=np.int32)
        if first < self.count:
            found[first:] = inner_products(self.vectors[first:], vector)
        return found

    def dots_among(self, vector: NDArray[np.int8], wanted: NDArray[np.bool_]) -> NDArray[np.int32]:
        """Exact inner products with the wanted slots; 0 for the others."""
        found, slots = np.zeros(self.count, dtype=np.int32), np.flatnonzero(wanted)
        for start in range(0, len(slots), SCAN_ROWS):
            some = slots[start : start + SCAN_ROWS]
            found[some] = inner_products(self._vectors[some], vector)
        return found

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

    def _slot_of(self, delta_id: bytes) -> int | None:
        prefixes = self._ids[: self.count].view(np.uint64)[:, 0]
        slots = np.flatnonzero(prefixes == np.frombuffer(delta_id, dtype=np.uint64)[0]).tolist()
        return max((slot for slot in slots if self.delta_id(slot) == delta_id), default=None)

    def _reserve(self, count: int, terms_count: int) -> None:
        if count > len(self._rows):
            capacity = count + count // 2
            self._rows = _grown(self._rows, capacity)
            self._ids = _grown(self._ids, capacity)
            self._vectors = _grown(self._vectors, capacity)
            self._live = _grown(self._live, capacity)
            self._ends = _grown(self._ends, capacity)
        if terms_count > len(self._terms):
            self._terms = _grown(self._terms, terms_count + terms_count // 2)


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


@dataclass(frozen=True, slots=True)
class Candidates:
    """The columns of one namespace and its visible slots."""

    columns: Columns
    visible: NDArray[np.bool_]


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
            self._rows = _grown(self._rows, capacity)
            self._numbers = _grown(self._numbers, capacity)
            self._slots = _grown(self._slots, capacity)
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

    def above(self, row_id: int) -> Iterator[tuple[int, int, int]]:
        """(row id, namespace number, slot) of every row above `row_id`, ascending."""
        start = int(np.searchsorted(self._rows[: self.count], row_id, side="right"))
        for at in range(start, self.count):
            yield int(self._rows[at]), int(self._numbers[at]), int(self._slots[at])

    @classmethod
    def of(cls, columns: Sequence[Columns | EncodedColumns]) -> Places:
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
        places._numbers = _grown(numbers[order].astype(np.int32), len(places._rows))
        places._slots = _grown(slots[order].astype(np.int32), len(places._rows))
        return places


class _Reader:
    """Takes typed columns from a snapshot, one after another, as private copies."""

    def __init__(self, content: memoryview, offset: int) -> None:
        self._content = content
        self._offset = offset

    def take(self, scalar: type[Scalar], count: int) -> NDArray[Scalar]:
        column = np.frombuffer(self._content, dtype=scalar, count=count, offset=self._offset)
        self._offset += column.nbytes
        return column.copy()

    def rest(self) -> memoryview:
        return self._content[self._offset :]


def inner_products(vectors: NDArray[np.int8], vector: NDArray[np.int8]) -> NDArray[np.int32]:
    """simsimd sums 8-bit products in integers, so the result is the same on every CPU."""
    query = np.ascontiguousarray(vector)[None]
    found = simsimd.cdist(query, vectors, "dot", out_dtype="int32")  # type: ignore[arg-type]  # the stub lists only floats
    return np.asarray(found).ravel()


def _grown(column: NDArray[Scalar], capacity: int) -> NDArray[Scalar]:
    grown = np.zeros((capacity, *column.shape[1:]), dtype=column.dtype)
    grown[: len(column)] = column
    return grown
