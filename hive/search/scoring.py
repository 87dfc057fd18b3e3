"""Scores the memories that one query may see. All arithmetic is in integers.

A score is the weighted sum of BM25 (relative to the best match) and cosine similarity, plus a
bonus for containing every query term. Statistics and neighbours come from the visible rows only,
so a forgotten, unreadable or filtered-out memory has no influence.

Context works like a BM25F field that holds the text of the previous and next memory of the same
source. It is computed from the postings at query time, so no row stores its neighbours' terms.
A row's similarity also moves part of the way towards that of a more similar neighbour.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import accumulate
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.memory.ranking import SCORE_SCALE, Candidate, RankingConfig, inverse_document_frequency
from hive.search.analysis import QueryTerms
from hive.search.catalogue import Integers, Mask
from hive.search.columns import Columns

UNIT_BITS: Final = 18
UNIT: Final = 1 << UNIT_BITS
"""Fixed-point 1: the inner product of an embedding (length 512) with itself."""
OCCURRENCE: Final = 1_000
"""Fixed-point term frequency of one occurrence."""
K1: Final = 1_200
B_PERCENT: Final = 75
COMMON_COUNT_MIN: Final = 200
COMMON_PERCENT: Final = 4
"""A term in more rows than this says little about its neighbours and is costly to spread."""
SIMILARITY_GAIN: Final = 2
"""Good matches have a cosine near 0.5, while BM25 is scaled to reach 1."""
STRONG_SIMILARITY: Final = UNIT * 40 // 100


@dataclass(frozen=True, slots=True)
class Part:
    """One namespace and its visible slots."""

    namespace: str
    columns: Columns
    visible: Mask


@dataclass(frozen=True, slots=True)
class WordScores:
    """By position: BM25 from 0 to `UNIT`, and how many of the query's terms the row contains."""

    scores: Integers
    matched: NDArray[np.int16]
    identifiers: NDArray[np.int16]
    """The part of `matched` that is identifiers."""
    query: QueryTerms

    @property
    def has_all(self) -> Mask:
        """The rows that contain every term."""
        return self.matched >= max(1, len(self.query.terms))


@dataclass(frozen=True, slots=True)
class Statistics:
    """The inputs of BM25, for a corpus that is only a shortlist of a larger one."""

    count: int
    total_length: int
    frequencies: Sequence[int]
    """How many rows contain each term of the query."""


class Corpus:
    """Several namespaces laid end to end; a *position* is an index into the whole.

    It stays valid until the index changes.
    """

    def __init__(self, parts: Sequence[Part], config: RankingConfig) -> None:
        self.parts = parts
        self.offsets = [0, *accumulate(part.columns.count for part in parts)]
        self.visible: Mask = np.concatenate([part.visible for part in parts])
        self._config = config
        self._size = size = len(self.visible)
        self._count = int(np.count_nonzero(self.visible))
        self._lengths = np.concatenate([part.columns.lengths for part in parts])
        self._total_length = max(1, int(self._lengths.sum(where=self.visible)))
        numbers: dict[bytes, int] = {}
        self.orgs = np.concatenate([part.columns.catalogue.org_numbers(numbers) for part in parts])
        self._org_ids = list(numbers)
        # A row without a neighbour points at the spare position `size`.
        self._previous, self._next = np.full(size, size), np.full(size, size)
        self._has_context = False
        for part, offset in zip(parts, self.offsets, strict=False):
            earlier, later = (x + offset for x in part.columns.catalogue.neighbours(part.visible))
            self._previous[later], self._next[earlier] = earlier, later
            self._has_context |= len(later) > 0 and config.context_percent > 0

    def restricted(self, row_ids: Integers) -> Corpus:
        """The same corpus with only these rows visible."""
        parts = [
            replace(part, visible=part.visible & np.isin(part.columns.rows, row_ids))
            for part in self.parts
        ]
        return Corpus(parts, self._config)

    def locate(self, position: int) -> tuple[Part, int]:
        """The namespace and slot at a position."""
        number = bisect_right(self.offsets, position) - 1
        return self.parts[number], position - self.offsets[number]

    def score_words(
        self, query: QueryTerms, *, with_context: bool, statistics: Statistics | None = None
    ) -> WordScores:
        """BM25 of every visible row."""
        scores = np.zeros(self._size, dtype=np.int64)
        matched, identifiers = np.zeros((2, self._size), dtype=np.int16)
        count = statistics.count if statistics else self._count
        total_length = statistics.total_length if statistics else self._total_length
        slope = (K1 * B_PERCENT * count << UNIT_BITS) // (100 * total_length)
        for number, own, counts in self._postings(query.terms):
            matched[own] += 1
            containing = statistics.frequencies[number] if statistics else len(own)
            weight = max(1, inverse_document_frequency(count, containing))
            if number < query.identifier_count:
                identifiers[own] += 1
            # Normalised by the row that contains the term: a short neighbour gains no advantage.
            norms = K1 * (100 - B_PERCENT) // 100 + (self._lengths.take(own) * slope >> UNIT_BITS)
            positions, frequencies = own, counts * (OCCURRENCE * K1) // norms + 1
            is_common = containing > max(COMMON_COUNT_MIN, count * COMMON_PERCENT // 100)
            if with_context and self._has_context and not is_common:
                positions, frequencies = self._spread(own, frequencies)
            np.add.at(scores, positions, (weight << 12) * frequencies // (frequencies + K1))
        scores <<= UNIT_BITS
        scores //= max(1, int(scores.max()) >> UNIT_BITS)
        return WordScores(scores, matched, identifiers, query)

    def combine(self, words: WordScores, similarities: NDArray[np.int32]) -> Integers:
        """The final score of every row."""
        config = self._config
        own = np.maximum(similarities, 0)
        if self._has_context:
            padded = np.append(own, np.int32(0))
            nearest = np.maximum(padded.take(self._previous), padded.take(self._next))
            own += np.maximum(nearest - own, 0) * config.context_percent // 100
        scores = own.astype(np.int64)
        scores *= SIMILARITY_GAIN * config.vectors_weight
        scores += words.scores * config.words_weight
        scores[words.has_all] += UNIT * config.words_weight * config.all_terms_percent // 100
        # Vectors cannot tell 2.4.1 from 4.2.1. `tier` is the most that a row scores without bonus.
        tier = UNIT * (config.words_weight + SIMILARITY_GAIN * config.vectors_weight)
        if words.query.identifier_count:
            scores[words.identifiers == words.query.identifier_count] += tier // 2
        if words.query.is_literal:
            scores[words.has_all] += tier
        scores *= SCORE_SCALE // (config.words_weight + config.vectors_weight)
        scores >>= UNIT_BITS
        return scores

    def best(self, scores: Integers, eligible: Mask, count: int) -> list[tuple[int, bytes]]:
        """(position, id) of the highest scores; ties go to the lowest id."""
        positions = eligible.nonzero()[0]
        if len(positions) > count:
            values = scores[positions]
            threshold = np.partition(values, -count)[-count]
            tied = self._lowest_ids(positions[values == threshold], count)
            positions = np.concatenate((positions[values > threshold], tied))
        found = []
        for position, score in zip(positions.tolist(), scores[positions].tolist(), strict=True):
            part, slot = self.locate(position)
            found.append((-score, part.columns.delta_id(slot), position))
        return [(position, id) for _, id, position in sorted(found)[:count]]

    def ranks(self, scores: Integers, eligible: Mask, count: int) -> dict[int, int]:
        """The rank, from 1, of each of the `best` positions."""
        return {at: rank for rank, (at, _) in enumerate(self.best(scores, eligible, count), 1)}

    def candidates(
        self, words: WordScores, similarities: NDArray[np.int32], eligible: Mask, count: int
    ) -> list[Candidate]:
        """The best eligible rows of each organisation, best first."""
        scores = self.combine(words, similarities)
        half = max(1, (len(words.query.terms) + 1) // 2)
        found = [
            Candidate(
                id,
                int(scores[at]),
                org,
                # Neither test uses corpus statistics, which another organisation could skew.
                bool(words.matched[at] >= half or similarities[at] >= STRONG_SIMILARITY),
            )
            for number, org in enumerate(self._org_ids)
            for at, id in self.best(scores, eligible & (self.orgs == number), count)
        ]
        return sorted(found, key=lambda each: (-each.score, each.delta_id))

    def _lowest_ids(self, positions: Integers, count: int) -> Integers:
        """Thins out a large tie, such as a flood of copies, to `count` rows per namespace."""
        if len(positions) <= count:
            return positions
        groups = np.split(positions, positions.searchsorted(self.offsets[1:-1]))
        return np.concatenate(
            [
                group[part.columns.ids[group - offset].argsort()[:count]]
                for part, offset, group in zip(self.parts, self.offsets, groups, strict=False)
            ]
        )

    def _postings(self, terms: list[int]) -> list[tuple[int, Integers, Integers]]:
        """(index in `terms`, visible positions, occurrences) of each term that is indexed."""
        wanted = np.array(terms, dtype=np.uint32)
        pieces: dict[int, list[tuple[NDArray[np.int32], NDArray[np.uint8]]]] = {}
        for part, offset in zip(self.parts, self.offsets, strict=False):
            for number, slots, counts in part.columns.postings.lookup(wanted):
                pieces.setdefault(number, []).append((slots + offset if offset else slots, counts))
        found = []
        for number, pairs in pieces.items():
            positions, occurrences = (
                np.concatenate(each, dtype=np.int64) for each in zip(*pairs, strict=True)
            )
            if self._count < self._size:
                is_visible = self.visible[positions]
                positions, occurrences = positions[is_visible], occurrences[is_visible]
            found.append((number, positions, occurrences))
        return found

    def _spread(self, positions: Integers, frequencies: Integers) -> tuple[Integers, Integers]:
        """Gives each neighbour a share of a row's term frequency, unless its own is higher."""
        shares = frequencies * self._config.context_percent // 100
        dense = np.zeros(self._size + 1, dtype=np.int32)
        dense[self._next[positions]] = shares
        earlier = self._previous[positions]
        dense[earlier] = np.maximum(dense[earlier], shares)
        dense[positions] = np.maximum(dense[positions], frequencies)
        reached = (dense[:-1] > 0).nonzero()[0]
        return reached, dense[reached].astype(np.int64)
