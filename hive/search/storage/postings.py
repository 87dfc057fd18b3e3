"""An in-memory inverted index over the term column of one namespace.

New rows form a small sorted segment, and small segments are merged into larger ones, so a write
is searchable at once without a commit. `SealedPostings` are the compact form for rows that no
longer change.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

SEGMENT_TERMS_MAX: Final = 1 << 18
"""Bounds the time and temporary memory of one merge."""
SEGMENT_TERMS_MIN: Final = 1 << 10
MERGE_RATIO: Final = 8
FREQUENCY_MAX: Final = 255

Piece = tuple[int, NDArray[np.integer], NDArray[np.uint8]]
"""The index of a term that was looked up, ascending slots with it, and its frequency in each."""
Posting = tuple[NDArray[np.int64], NDArray[np.uint8]]
"""All ascending slots that contain a term, and how often each does."""
NO_POSTING: Final[Posting] = np.zeros(0, dtype=np.int64), np.zeros(0, dtype=np.uint8)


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
        spans = self.spans(wanted, listed)
        counts = [0] * len(listed)
        for number, _, start, stop in spans:
            counts[number] += stop - start
        for number, segment, start, stop in spans:
            if counts[number] >= count_min:
                yield number, segment.slots[start:stop], segment.frequencies[start:stop]

    def spans(
        self, wanted: NDArray[np.uint32], listed: list[int]
    ) -> list[tuple[int, Segment, int, int]]:
        """`Segment.spans` of all segments, oldest first."""
        return [span for segment in self._segments for span in segment.spans(wanted, listed)]

    def lookups(self, wanted: NDArray[np.uint32]) -> Iterator[tuple[int, Iterator[Piece]]]:
        """`lookup` in the form that `joined_postings` takes."""
        yield 0, self.lookup(wanted)

    def _should_merge(self, size: int) -> bool:
        limit = min(max(SEGMENT_TERMS_MIN, MERGE_RATIO * size), SEGMENT_TERMS_MAX - size)
        return bool(self._segments) and self._segments[-1].size <= limit


class SealedPostings(NamedTuple):
    """Postings whose slots count from 0, so that they usually fit in 16 bits."""

    terms: NDArray[np.uint32]
    starts: NDArray[np.integer]
    slots: NDArray[np.integer]
    frequencies: NDArray[np.uint8]

    @classmethod
    def of(cls, terms: NDArray[np.uint32], lengths: NDArray[np.int64]) -> SealedPostings:
        built = Segment(0, terms, lengths)
        starts = built.starts.astype(np.min_scalar_type(len(terms)))
        slots = built.slots.astype(np.min_scalar_type(len(lengths) - 1))
        return cls(built.terms, starts, slots, built.frequencies)

    def lookup(self, wanted: NDArray[np.uint32]) -> Iterator[Piece]:
        for number, _, start, stop in self.spans(wanted, wanted.tolist()):
            yield number, self.slots[start:stop], self.frequencies[start:stop]

    def spans(
        self, wanted: NDArray[np.uint32], listed: list[int]
    ) -> list[tuple[int, SealedPostings, int, int]]:
        """As `Segment.spans`."""
        if not len(self.terms):
            return []
        starts = self.starts.data
        places = self.terms.searchsorted(wanted)
        numbers = (self.terms.take(places, mode="clip") == wanted).nonzero()[0]
        found = zip(numbers.tolist(), places.take(numbers).tolist(), strict=True)
        return [(number, self, starts[at], starts[at + 1]) for number, at in found]


def joined_postings(
    lookups: Iterable[tuple[int, Iterable[Piece]]], count_min: int
) -> dict[int, Posting]:
    """Joins the pieces of each term. Each lookup comes with the offset of its slots."""
    pieces: dict[int, list[Piece]] = {}
    for offset, hits in lookups:
        for number, slots, counts in hits:
            pieces.setdefault(number, []).append((offset, slots, counts))
    found: dict[int, Posting] = {}
    for number, own in pieces.items():
        offsets, parts, frequencies = zip(*own, strict=True)
        if sum(lengths := list(map(len, parts))) >= count_min:
            joined = np.array(offsets, dtype=np.int64).repeat(lengths)
            joined += np.concatenate(parts)
            found[number] = joined, np.concatenate(frequencies)
    return found


def run_bounds(values: NDArray[np.integer]) -> NDArray[np.intp]:
    """The start of each run of equal values, followed by the array's length."""
    is_bound = np.empty(len(values) + 1, dtype=np.bool_)
    is_bound[0] = is_bound[-1] = True
    np.not_equal(values[1:], values[:-1], out=is_bound[1:-1])
    return is_bound.nonzero()[0]
