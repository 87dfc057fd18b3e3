"""A large namespace: segments, followed by a *tail* of the newest rows in memory.

A full tail is sealed into a segment at once, and a save later moves that to a file (`merging`).
Forgetting a row of a segment only clears its `live` flag; an erasure pass rewrites the segment.

An opened namespace knows only its row ids, which of them are live, and their organisations. That is
enough to forget rows and to save. Everything else needs it *loaded*: `prepare` verifies the files
and builds the catalogue without the index's lock, and `finish_loading` adopts the result.
"""

from __future__ import annotations

import threading
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate, pairwise
from typing import Any, Final, NamedTuple, TypeAlias

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.filters import RecallFilter
from hive.search.backend import NO_ATTRIBUTES, Attributes
from hive.search.storage.catalogue import INSERT_COUNT_MAX, Integers, Mask
from hive.search.storage.columns import BaseColumns, Columns, OrgUsage
from hive.search.storage.contents import ContentArrays, Contents, gathered, grown
from hive.search.storage.dictionary import GrowingDictionary
from hive.search.storage.fields import estimate_bytes
from hive.search.storage.postings import Piece, Postings, SealedPostings
from hive.search.storage.segments.catalogue import SegmentedCatalogue
from hive.search.storage.segments.segment import Segment, SourceRows, renumbered

TAIL_ROWS_MAX = 8_192
TAIL_TERMS_MAX: Final = 1 << 18
TAIL_FIELDS_BYTES_MAX: Final = 8 << 20
SEGMENT_TAILS_MAX: Final = 8
"""A segment may be so many times as large as a full tail. Its slots must fit in 16 bits."""
MASK_COUNT_MAX: Final = 3


def fullness(row_count: int, term_count: int, fields_bytes: int = 0) -> float:
    """A size as a multiple of a full tail."""
    return max(
        row_count / TAIL_ROWS_MAX, term_count / TAIL_TERMS_MAX, fields_bytes / TAIL_FIELDS_BYTES_MAX
    )


class Prepared(NamedTuple):
    live: Mask
    catalogue: SegmentedCatalogue
    word_counts: NDArray[np.int32]
    fingerprints: NDArray[np.uint32]


class SegmentedColumns(BaseColumns):
    """Has the methods of `Columns` that queries use. Arrays of slots must be ascending."""

    catalogue: SegmentedCatalogue

    def __init__(self, dimensions: int, parts: Sequence[tuple[Segment, Mask]]) -> None:
        """Each segment comes with the rows of it that are still live."""
        super().__init__()
        self.dimensions = dimensions
        self.is_loaded = False
        self.loading = threading.Lock()
        self.scan_count = 0
        """The queries that an HNSW graph could have served."""
        self.org_numbers: dict[bytes, int] = {}
        self._masks: dict[bytes, Mask] = {}
        """The latest results of `visible` since the last change, oldest first."""
        self._tail = Contents(dimensions)
        self._tail_fields_bytes: list[int] = []
        self._tail_fields_total = 0
        self._use([segment for segment, _ in parts])
        self.count = self.offsets[-1]
        self._rows = np.concatenate([self._rows[:0], *(segment.rows for segment, _ in parts)])
        self._live = np.concatenate([self._live[:0], *(live for _, live in parts)])
        self.live_count = int(np.count_nonzero(self._live))
        owners = (renumbered(x.owners, x.orgs, self.org_numbers) for x in self.segments)
        self._owners = np.concatenate([np.zeros(0, dtype=np.uint16), *owners])

    @classmethod
    def of(cls, columns: Columns) -> SegmentedColumns:
        """The same rows in the same slots, loaded."""
        numbers: dict[bytes, int] = {}
        owners = columns.catalogue.org_numbers(numbers)
        segments = []
        for first, end in _segment_ranges(columns):
            values = GrowingDictionary()
            for value, slot in columns.catalogue.lookup_values(first, end):
                values.add(value, slot - first)
            source = SourceRows(
                columns.rows[first:end],
                columns.live[first:end],
                list(numbers),
                owners[first:end],
                columns.catalogue.fixed_columns(first, end),
                columns.arrays_at(np.arange(first, end)),
                values.pairs(),
            )
            segments.append(Segment.of([source]))
        made = cls(columns.dimensions, [(segment, segment.live) for segment in segments])
        made.finish_loading(prepare(segments, made.live))
        return made

    def finish_loading(self, prepared: Prepared | None) -> None:
        if self.is_loaded or prepared is None:
            return
        self.catalogue = prepared.catalogue
        self._word_counts = prepared.word_counts
        self._total_word_count = int(prepared.word_counts.sum())
        self._fingerprints = prepared.fingerprints
        for slot in np.flatnonzero(prepared.live > self.live).tolist():
            self.catalogue.forget(slot)
        self.is_loaded = True
        self._use(self.segments)

    @property
    def is_damaged(self) -> bool:
        return any(segment.damage for segment in self.segments)

    def verify(self) -> None:
        """Reads every segment's file, which may set `is_damaged`."""
        for segment in self.segments:
            segment.verify()

    def parts(self) -> list[tuple[Segment, Mask]]:
        """Each segment with a view of its `live` flags."""
        spans = zip(self.segments, pairwise(self.offsets), strict=True)
        return [(segment, self._live[first:end]) for segment, (first, end) in spans]

    def replace_segments(self, old: Sequence[Segment], new: Segment) -> None:
        """Replaces consecutive segments by one with the same slots."""
        at = self.segments.index(old[0])
        self._use([*self.segments[:at], new, *self.segments[at + len(old) :]])

    def _use(self, segments: list[Segment]) -> None:
        self.segments = segments
        self.blocks: Sequence[Contents] = [*segments, self._tail]
        self.offsets = [0, *accumulate(segment.count for segment in segments)]
        """The first slot of each block."""
        self.has_unwritten = any(segment.file is None for segment in segments)
        if self.is_loaded:
            self.catalogue.use_segments(segments)

    # Changes.

    def append(
        self,
        row_id: int,
        delta_id: bytes,
        vector: NDArray[np.int8],
        terms: NDArray[np.uint32],
        attributes: Attributes = NO_ATTRIBUTES,
    ) -> int:
        self._masks.clear()
        slot = self._add_row(row_id, delta_id, attributes)
        self._tail.add_contents(delta_id, vector, terms)
        if slot == len(self._owners):
            self._owners = grown(self._owners, len(self._rows))
            self._word_counts = grown(self._word_counts, len(self._rows))
            self._fingerprints = grown(self._fingerprints, len(self._rows))
        self._owners[slot] = self.org_numbers.setdefault(attributes.org, len(self.org_numbers))
        if len(terms) >= 3:
            self._fingerprints[slot] = terms[-3]
            self._word_counts[slot] = terms.view(np.int32)[-1]
            self._total_word_count += self._word_counts.item(slot)
        self.count += 1
        self._tail_fields_bytes.append(fields_bytes_of(attributes))
        self._tail_fields_total += self._tail_fields_bytes[-1]
        if fullness(self._tail.count, self._tail.term_count, self._tail_fields_total) >= 1:
            self.seal()
        return slot

    def seal(self) -> None:
        """Turns the tail into a segment in memory."""
        if self._tail.count:
            first = self.offsets[-1]
            source = SourceRows(
                self.rows[first:],
                self.live[first:],
                list(self.org_numbers),
                self.owners[first:],
                self.catalogue.fixed_columns(first, self.count),
                self._tail.arrays_at(np.arange(self._tail.count)),
                self.catalogue.tail.pairs(),
            )
            segment = Segment.of([source])
            self._tail = Contents(self.dimensions)
            self._tail_fields_bytes = []
            self._tail_fields_total = 0
            self._use([*self.segments, segment])
        if self.is_loaded:
            self.catalogue.start_tail()

    def forget(self, slot: int) -> None:
        self._masks.clear()
        self._live[slot] = False
        self.live_count -= 1
        if not self.is_loaded:
            return
        for key, layout in list(self._layouts.items()):
            if slot < len(layout.visible):
                layout.forgotten[slot] = self.catalogue.thread_of(slot)
            if len(layout.forgotten) > INSERT_COUNT_MAX:
                del self._layouts[key]
        self.catalogue.forget(slot)
        self._total_word_count -= self._word_counts.item(slot)
        self._word_counts[slot] = 0
        self._fingerprints[slot] = 0
        if slot >= self.offsets[-1]:
            self._tail.erase_contents(slot - self.offsets[-1])

    def set_vector(self, slot: int, vector: NDArray[np.int8]) -> None:
        block, at = self._locate(slot)
        block.set_vector(at, vector)

    # Totals.

    @property
    def term_count(self) -> int:
        return sum(block.term_count for block in self.blocks)

    @property
    def new_term_count(self) -> int:
        return self._tail.new_term_count

    def usage_by_org(self) -> list[OrgUsage]:
        """Forgotten rows do not count, because a save drops them when there are many."""
        totals = np.zeros((4, len(self.org_numbers)))
        for offset, block in zip(self.offsets, self.blocks, strict=True):
            live = self._live[offset : offset + block.count]
            owners = self._owners[offset : offset + block.count]
            weights: dict[int, NDArray[Any]]
            if not isinstance(block, Segment):
                weights = {0: live, 1: live * block.lengths, 2: live * self._tail_fields_bytes}
            elif block.file is None:
                sizes = block.dictionary.bytes_by_slot(block.count)
                weights = {0: live, 1: live * block.lengths, 2: live * sizes}
            else:
                weights = {3: live}
            for field, weight in weights.items():
                totals[field] += np.bincount(owners, weight, len(self.org_numbers))
        return [OrgUsage(org, *map(int, totals[:, at])) for org, at in self.org_numbers.items()]

    # Reading.

    def visible(self, filter: RecallFilter, key: bytes) -> Mask:
        """It builds no layout, which would cost a pass over several columns."""
        found = self._masks.pop(key, None)
        self._masks[key] = self.searchable(filter) if found is None else found
        if len(self._masks) > MASK_COUNT_MAX:
            del self._masks[next(iter(self._masks))]
        return self._masks[key]

    @property
    def owners(self) -> NDArray[np.uint16]:
        """Each slot's organisation, as its value in `org_numbers`."""
        return self._owners[: self.count]

    @property
    def postings(self) -> SegmentedColumns:
        return self

    def lookup(self, wanted: NDArray[np.uint32], count_min: int = 1) -> Iterator[Piece]:
        """As `Postings.lookup`."""
        listed = wanted.tolist()
        indexes: list[Postings | SealedPostings] = [segment.inverted for segment in self.segments]
        if self._tail.count:
            indexes.append(self._tail.postings)
        found = [index.spans(wanted, listed) for index in indexes]
        counts = [0] * len(listed)
        for spans in found:
            for number, _, start, stop in spans:
                counts[number] += stop - start
        for offset, spans in zip(self.offsets, found, strict=False):
            for number, source, start, stop in spans:
                if counts[number] >= count_min:
                    slots = source.slots[start:stop].astype(np.int64)
                    yield (
                        number,
                        slots + offset if offset else slots,
                        source.frequencies[start:stop],
                    )

    def lookups(self, wanted: NDArray[np.uint32]) -> Iterator[tuple[int, Iterator[Piece]]]:
        """The first slot of each block, and its postings."""
        for offset, segment in zip(self.offsets, self.segments, strict=False):
            yield offset, segment.inverted.lookup(wanted)
        if self._tail.count:
            yield self.offsets[-1], self._tail.postings.lookup(wanted)

    def word_counts(self, first: int = 0) -> NDArray[np.int32]:
        return self._word_counts[first : self.count]

    def total_word_count(self) -> int:
        return self._total_word_count

    def short_fingerprints(self) -> NDArray[np.uint32]:
        return self._fingerprints[: self.count]

    def delta_id(self, slot: int) -> bytes:
        block, at = self._locate(slot)
        return block.delta_id(at)

    def terms_of(self, slot: int) -> list[int]:
        block, at = self._locate(slot)
        return block.terms_of(at)

    def word_terms(self, slot: int) -> bytes:
        block, at = self._locate(slot)
        return block.word_terms(at)

    def vector(self, slot: int) -> NDArray[np.int8]:
        block, at = self._locate(slot)
        return block.vector(at)

    def fingerprints(self, slots: list[int]) -> list[int]:
        return [block.fingerprint(at) for block, at in map(self._locate, slots)]

    def contents(self, slots: list[int]) -> tuple[list[bytes], list[bytes], NDArray[np.int8]]:
        places = list(map(self._locate, slots))
        ids = [block.delta_id(at) for block, at in places]
        words = [block.word_terms(at) for block, at in places]
        return ids, words, np.array([block.vector(at) for block, at in places])

    def ids_at(self, slots: Integers) -> NDArray[np.void]:
        return np.concatenate([block.ids_at(own) for block, own in self._split(slots)])

    def vectors_at(self, slots: Integers) -> NDArray[np.int8]:
        return np.concatenate([block.vectors_at(own) for block, own in self._split(slots)])

    def arrays_at(self, slots: Integers) -> ContentArrays:
        return gathered(self._split(slots))

    def dots(self, vector: NDArray[np.int8], first: int = 0) -> NDArray[np.int32]:
        placed = zip(self.offsets, self.blocks, strict=True)
        return np.concatenate([block.dots(vector, max(0, first - at)) for at, block in placed])

    def dots_among(self, vector: NDArray[np.int8], wanted: Mask) -> NDArray[np.int32]:
        masks = zip(self.blocks, np.split(wanted, self.offsets[1:]), strict=True)
        return np.concatenate([block.dots_among(vector, mask) for block, mask in masks])

    def dots_at(self, vector: NDArray[np.int8], slots: Integers) -> NDArray[np.int32]:
        return np.concatenate([block.dots_at(vector, own) for block, own in self._split(slots)])

    def _locate(self, slot: int) -> tuple[Contents, int]:
        number = bisect_right(self.offsets, slot) - 1
        return self.blocks[number], slot - self.offsets[number]

    def _split(self, slots: Integers) -> list[tuple[Contents, Integers]]:
        found = [(self.blocks[number], own) for number, own in split(slots, self.offsets)]
        return found or [(self._tail, slots)]


AnyColumns: TypeAlias = Columns | SegmentedColumns


class Filtered(NamedTuple):
    """A namespace, a filter for it, and that filter's `layout_key`."""

    name: str
    columns: AnyColumns
    filter: RecallFilter
    key: bytes


def prepare(segments: Sequence[Segment], live: Mask) -> Prepared | None:
    """The slow part of loading; None if a segment is damaged. `live` must not change meanwhile."""
    damaged = [segment for segment in segments if not segment.verify()]
    if damaged:
        return None
    blocks = [Contents(0), *segments]
    word_counts = np.concatenate([block.word_counts() for block in blocks]) * live
    fingerprints = np.concatenate([block.short_fingerprints() for block in blocks]) * live
    return Prepared(live, SegmentedCatalogue(segments, live), word_counts, fingerprints)


def split(slots: Integers, offsets: Sequence[int]) -> Iterator[tuple[int, Integers]]:
    """Divides ascending slots among the ranges that begin at `offsets`, and makes them relative."""
    bounds = [*slots.searchsorted(offsets).tolist(), len(slots)]
    for number, (start, stop) in enumerate(pairwise(bounds)):
        if start < stop:
            yield number, slots[start:stop] - offsets[number]


def fields_bytes_of(row: Attributes) -> int:
    """The estimated memory of a row's key and metadata."""
    return estimate_bytes([value for _, value in row.fields], () if row.key is None else [row.key])


def _segment_ranges(columns: Columns) -> Iterator[tuple[int, int]]:
    first = 0
    while first < columns.count:
        last_term = columns.ends[first] + SEGMENT_TAILS_MAX * TAIL_TERMS_MAX
        end = int(columns.ends.searchsorted(last_term))
        end = min(end, first + SEGMENT_TAILS_MAX * TAIL_ROWS_MAX)
        yield first, end
        first = end
