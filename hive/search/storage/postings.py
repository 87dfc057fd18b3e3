"""An in-memory inverted index over the term column of one namespace.

New rows form a small sorted segment, and small segments are merged into larger ones, so a write
is searchable at once without a commit. Nothing here is saved: it is rebuilt from the column.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np
from numpy.typing import NDArray

SEGMENT_TERMS_MAX: Final = 1 << 18
"""Bounds the time and temporary memory of one merge."""
SEGMENT_TERMS_MIN: Final = 1 << 10
MERGE_RATIO: Final = 8
FREQUENCY_MAX: Final = 255


class Segment:
    """Postings of the slots from `first_slot` on. Those of `terms[i]` begin at `starts[i]`."""

    def __init__(
        self, first_slot: int, terms: NDArray[np.uint32], lengths: NDArray[np.int64]
    ) -> None:
        """Indexes consecutive slots. `lengths` says how many of the terms each slot has."""
        self.first_slot, self.size = first_slot, len(terms)
        slots = np.arange(first_slot, first_slot + len(lengths), dtype=np.uint64).repeat(lengths)
        keys = np.sort(terms.astype(np.uint64) << 32 | slots)
        bounds = run_bounds(keys)
        keys = keys[bounds[:-1]]
        starts = run_bounds(keys >> 32)
        distinct = (keys[starts[:-1]] >> 32).astype(np.uint32)
        self.terms, self.starts = distinct, starts
        self.slots = keys.astype(np.int32)
        self.frequencies = np.minimum(bounds[1:] - bounds[:-1], FREQUENCY_MAX).astype(np.uint8)
        # Memoryviews, because reading single items of an array costs several times more.
        self._terms, self._starts = distinct.data, starts.data
        self._searched = distinct[:-1]
        """Without the last term, so that a search never returns an index past the end."""

    def spans(
        self, wanted: NDArray[np.uint32], listed: list[int]
    ) -> list[tuple[int, Segment, int, int]]:
        """For each term that it has: the index in `wanted`, itself, and the range of postings."""
        terms, starts = self._terms, self._starts
        places = self._searched.searchsorted(wanted).tolist() if self.size else ()
        return [
            (number, self, starts[at], starts[at + 1])
            for number, at in enumerate(places)
            if terms[at] == listed[number]
        ]


class Postings:
    """Maps a term to the slots that contain it. Callers mask out forgotten slots."""

    def __init__(self) -> None:
        self._segments: list[Segment] = []
        self._count = 0

    @property
    def term_count(self) -> int:
        """How many terms are indexed, repeats included."""
        return sum(each.size for each in self._segments)

    def update(self, terms: NDArray[np.uint32], ends: NDArray[np.int64]) -> None:
        """Indexes the slots appended since the last call; `ends[slot]` is an offset in `terms`."""
        while self._count < len(ends):
            first = self._count
            start = int(ends[first - 1]) if first else 0
            end = max(first + 1, int(ends.searchsorted(start + SEGMENT_TERMS_MAX, "right")))
            stop = int(ends[end - 1])
            while self._should_merge(stop - start):
                merged = self._segments.pop()
                first, start = merged.first_slot, start - merged.size
            lengths = np.diff(ends[first:end], prepend=start)
            self._segments.append(Segment(first, terms[start:stop], lengths))
            self._count = end

    def lookup(
        self, wanted: NDArray[np.uint32], count_min: int = 1
    ) -> Iterator[tuple[int, NDArray[np.int32], NDArray[np.uint8]]]:
        """Yields (index in `wanted`, slots, term frequencies), once per segment with the term.

        Terms in fewer than `count_min` slots, forgotten ones included, are left out.
        """
        listed = wanted.tolist()
        spans = [span for segment in self._segments for span in segment.spans(wanted, listed)]
        counts = [0] * len(listed)
        for number, _, start, stop in spans:
            counts[number] += stop - start
        for number, segment, start, stop in spans:
            if counts[number] >= count_min:
                yield number, segment.slots[start:stop], segment.frequencies[start:stop]

    def _should_merge(self, size: int) -> bool:
        limit = min(max(SEGMENT_TERMS_MIN, MERGE_RATIO * size), SEGMENT_TERMS_MAX - size)
        return bool(self._segments) and self._segments[-1].size <= limit


def run_bounds(values: NDArray[np.integer]) -> NDArray[np.intp]:
    """The start of each run of equal values, followed by the array's length."""
    is_bound = np.empty(len(values) + 1, dtype=np.bool_)
    is_bound[0] = is_bound[-1] = True
    np.not_equal(values[1:], values[:-1], out=is_bound[1:-1])
    return is_bound.nonzero()[0]
