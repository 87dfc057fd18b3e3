"""Some rows of a namespace as `Columns` of their own, so that ranking passes over only those."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.filters import RecallFilter
from hive.search.storage.catalogue import Catalogue, Integers, Mask
from hive.search.storage.columns import Columns
from hive.search.storage.postings import Postings, joined_postings
from hive.search.storage.segments.columns import AnyColumns

COPIED_ROWS_MAX: Final = 2_048
"""Up to so many rows, indexing a copy is faster than filtering the namespace's postings."""


def excerpt(
    columns: AnyColumns, slots: Integers, filter: RecallFilter, *, with_sources: bool
) -> Columns:
    """Ascending slots that have passed the filter. The result is valid until the next change."""
    times = columns.times(filter, slots)
    with_sources = with_sources and len(columns.catalogue.reading_order()) > 0
    catalogue = columns.catalogue.excerpt(slots, times, with_sources=with_sources)
    if len(slots) > COPIED_ROWS_MAX:
        return _View(columns, slots, catalogue)
    return Columns.around(columns.rows.take(slots), columns.arrays_at(slots), catalogue)


class _ViewedPostings(Postings):
    def __init__(self, whole: AnyColumns, slots: Integers, is_included: Mask) -> None:
        super().__init__()
        self._whole = whole
        self._slots = slots
        self._is_included = is_included

    def lookup(
        self, wanted: NDArray[np.uint32], count_min: int = 1
    ) -> Iterator[tuple[int, NDArray[np.int32], NDArray[np.uint8]]]:
        postings = joined_postings(self._whole.postings.lookups(wanted), count_min)
        for number, (slots, counts) in postings.items():
            if len(kept := self._is_included.take(slots).nonzero()[0]):
                yield number, self._slots.searchsorted(slots[kept]).astype(np.int32), counts[kept]


class _View(Columns):
    """Reads ids, vectors and terms from the whole namespace. It has what `Corpus` uses."""

    def __init__(self, whole: AnyColumns, slots: Integers, catalogue: Catalogue) -> None:
        super().__init__(whole.dimensions)
        self.count = len(slots)
        self.live_count = len(slots)
        self.catalogue = catalogue
        self._rows = whole.rows.take(slots)
        self._live = np.ones(len(slots), dtype=np.bool_)
        self._whole = whole
        self._slots = slots
        self._is_included = np.zeros(whole.count, dtype=np.bool_)
        self._is_included[slots] = True

    @property
    def postings(self) -> Postings:
        return _ViewedPostings(self._whole, self._slots, self._is_included)

    @property
    def term_count(self) -> int:
        """An upper bound."""
        return self._whole.term_count

    @property
    def vectors(self) -> NDArray[np.int8]:
        return self._whole.vectors_at(self._slots)

    def word_counts(self, first: int = 0) -> NDArray[np.int32]:
        return self._whole.word_counts().take(self._slots[first:])

    def delta_id(self, slot: int) -> bytes:
        return self._whole.delta_id(self._slots.item(slot))

    def terms_of(self, slot: int) -> list[int]:
        return self._whole.terms_of(self._slots.item(slot))

    def word_terms(self, slot: int) -> bytes:
        return self._whole.word_terms(self._slots.item(slot))

    def vector(self, slot: int) -> NDArray[np.int8]:
        return self._whole.vector(self._slots.item(slot))

    def fingerprints(self, slots: list[int]) -> list[int]:
        return self._whole.fingerprints(list(map(self._slots.item, slots)))

    def contents(self, slots: list[int]) -> tuple[list[bytes], list[bytes], NDArray[np.int8]]:
        return self._whole.contents(list(map(self._slots.item, slots)))

    def ids_at(self, slots: Integers) -> NDArray[np.void]:
        return self._whole.ids_at(self._slots.take(slots))

    def vectors_at(self, slots: Integers) -> NDArray[np.int8]:
        return self._whole.vectors_at(self._slots.take(slots))

    def dots(self, vector: NDArray[np.int8], first: int = 0) -> NDArray[np.int32]:
        return np.pad(self._whole.dots_at(vector, self._slots[first:]), (first, 0))
