"""The delta ids, vectors and hashed terms of consecutive slots."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import NamedTuple

import numpy as np
import simsimd
from numpy.typing import NDArray

from hive.search.storage.catalogue import Integers
from hive.search.storage.postings import Postings
from hive.search.storage.signs import Signs, signs_of

DELTA_ID_BYTES = 32
SCAN_ROWS = 2_048
"""Vectors gathered at a time when only some slots are compared."""
GATHER_COST = 4
"""Comparing one selected vector takes as long as scanning this many."""
FORGOTTEN_TERM = 0


class ContentArrays(NamedTuple):
    ids: NDArray[np.uint8]
    vectors: NDArray[np.int8]
    ends: Integers
    terms: NDArray[np.uint32]

    @classmethod
    def joined(cls, parts: Sequence[ContentArrays]) -> ContentArrays:
        ids, vectors, ends, terms = map(np.concatenate, zip(*parts, strict=True))
        starts = np.cumsum([0, *(len(part.terms) for part in parts[:-1])])
        return cls(ids, vectors, ends + starts.repeat([len(part.ends) for part in parts]), terms)


class Contents:
    """Arrays by slot, with room to append."""

    _signs: Signs | None = None

    def __init__(self, dimensions: int) -> None:
        self.dimensions = dimensions
        self.count = 0
        # Room for one row: a node may have a namespace for each of its agents.
        self._ids = np.zeros((1, DELTA_ID_BYTES), dtype=np.uint8)
        self._vectors = np.zeros((1, dimensions), dtype=np.int8)
        self._ends = np.zeros(1, dtype=np.int64)
        self._terms = np.zeros(1, dtype=np.uint32)
        self._postings = Postings()

    def _adopt(self, arrays: ContentArrays) -> None:
        self._ids, self._vectors, self._ends, self._terms = arrays
        self.count = len(arrays.ends)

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
    def vectors(self) -> NDArray[np.int8]:
        """One vector a slot."""
        return self._vectors[: self.count]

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
    def term_count(self) -> int:
        """The length of `terms`."""
        return int(self._ends[self.count - 1]) if self.count else 0

    @property
    def signs(self) -> Signs:
        """The sign bits of `vectors`, brought up to date."""
        if self._signs is None:
            self._signs = signs_of(self.vectors)
        elif (known := self._signs.shape[1]) < self.count:
            self._signs = np.concatenate((self._signs, signs_of(self.vectors[known:])), axis=1)
        return self._signs

    def add_contents(
        self, delta_id: bytes, vector: NDArray[np.int8], terms: NDArray[np.uint32]
    ) -> None:
        slot = self.count
        start = self.term_count
        end = start + len(terms)
        if slot == len(self._ends):
            capacity = slot + 1 + slot // 2
            self._ids = grown(self._ids, capacity)
            self._vectors = grown(self._vectors, capacity)
            self._ends = grown(self._ends, capacity)
        if end > len(self._terms):
            self._terms = grown(self._terms, end + end // 2)
        self._ids[slot] = np.frombuffer(delta_id, dtype=np.uint8)
        self._vectors[slot] = vector
        self._terms[start:end] = terms
        self._ends[slot] = end
        self.count += 1

    def erase_contents(self, slot: int) -> None:
        """Zeroes the terms and the vector."""
        start = int(self._ends[slot - 1]) if slot else 0
        self._terms[start : int(self._ends[slot])] = FORGOTTEN_TERM
        self.set_vector(slot, np.zeros(self.dimensions, dtype=np.int8))

    def set_vector(self, slot: int, vector: NDArray[np.int8]) -> None:
        self._vectors[slot] = vector
        if self._signs is not None and slot < self._signs.shape[1]:
            self._signs[:, slot] = signs_of(vector[None])[:, 0]

    def without_vectors(self) -> Integers:
        """The slots whose vector is zero, judged by its first sign bits."""
        return np.flatnonzero(self.signs[0] == 0)

    def vector(self, slot: int) -> NDArray[np.int8]:
        vector: NDArray[np.int8] = self._vectors[slot]
        return vector

    def vectors_at(self, slots: Integers) -> NDArray[np.int8]:
        return self._vectors.take(slots, axis=0)

    def ids_at(self, slots: Integers) -> NDArray[np.void]:
        return self._ids.take(slots, axis=0).view(f"V{DELTA_ID_BYTES}").ravel()

    def arrays_at(self, slots: Integers) -> ContentArrays:
        """A copy of these slots."""
        return gathered([(self, slots)])

    def word_counts(self, first: int = 0) -> NDArray[np.int32]:
        """The last term of each slot from `first` on."""
        return self._terms.take(self.ends[first:] - 1).view(np.int32)

    def short_fingerprints(self) -> NDArray[np.uint32]:
        """The low half of each slot's fingerprint."""
        return self._terms.take(self.ends - 3, mode="clip")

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

    def fingerprint(self, slot: int) -> int:
        end = self._ends.item(slot)
        return self._terms.item(end - 2) << 32 | self._terms.item(end - 3)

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
        if GATHER_COST * np.count_nonzero(wanted) > self.count:
            return self.dots(vector) * wanted
        found = np.zeros(self.count, dtype=np.int32)
        slots = np.flatnonzero(wanted)
        found[slots] = self.dots_at(vector, slots)
        return found

    def dots_at(self, vector: NDArray[np.int8], slots: Integers) -> NDArray[np.int32]:
        """Exact inner products with these slots."""
        found = np.empty(len(slots), dtype=np.int32)
        for start in range(0, len(slots), SCAN_ROWS):
            span = slice(start, start + SCAN_ROWS)
            found[span] = inner_products(self.vectors_at(slots[span]), vector)
        return found


def gathered(picks: Sequence[tuple[Contents, Integers]]) -> ContentArrays:
    """A copy of some slots of each block. The positions of all terms are computed together."""
    stops = np.concatenate([block._ends.take(slots) for block, slots in picks])
    starts = np.concatenate([block._ends.take(slots - 1) for block, slots in picks])
    starts *= np.concatenate([slots for _, slots in picks]) > 0
    lengths = stops - starts
    ends = lengths.cumsum()
    places = (stops - ends).repeat(lengths)
    places += np.arange(len(places))
    row_bounds = accumulate((len(slots) for _, slots in picks), initial=0)
    spans = pairwise(ends.item(row - 1) if row else 0 for row in row_bounds)
    terms = [
        block._terms.take(places[first:end])
        for (block, _), (first, end) in zip(picks, spans, strict=True)
    ]
    ids = np.concatenate([block._ids.take(slots, axis=0) for block, slots in picks])
    vectors = np.concatenate([block.vectors_at(slots) for block, slots in picks])
    return ContentArrays(ids, vectors, ends, np.concatenate(terms))


def inner_products(vectors: NDArray[np.int8], vector: NDArray[np.int8]) -> NDArray[np.int32]:
    """simsimd sums 8-bit products in integers, so the result is the same on every CPU."""
    query = np.ascontiguousarray(vector)[None]
    found = simsimd.cdist(query, vectors, "dot", out_dtype="int32")  # type: ignore[arg-type]  # the stub lists only floats
    return np.asarray(found).ravel()


def grown[Scalar: np.generic](column: NDArray[Scalar], capacity: int) -> NDArray[Scalar]:
    larger = np.zeros((capacity, *column.shape[1:]), dtype=column.dtype)
    larger[: len(column)] = column
    return larger
