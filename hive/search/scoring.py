"""Scores the memories that one query may see. All arithmetic is in integers.

A score is the weighted sum of BM25 (relative to the best match) and cosine similarity, plus a
bonus for containing every query term. Statistics and neighbours come from the visible rows only,
so a forgotten, unreadable or filtered-out memory has no influence.

Context works like a BM25F field that holds the two previous and two next memories of the same
source. It is computed from the postings at query time, so no row stores its neighbours' terms.
A row's similarity also moves part of the way towards that of a more similar neighbour.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import accumulate
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.memory.filters import NO_FILTER, RecallFilter
from hive.memory.ranking import SCORE_SCALE, RankingConfig, inverse_document_frequency
from hive.search.analysis import QueryTerms, terms
from hive.search.catalogue import Integers, Mask
from hive.search.columns import Columns
from hive.search.folding import fingerprint
from hive.search.names import name_terms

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
MASK_BITS: Final = 63
LENGTH_PERCENT: Final = 25
FULL_LENGTH: Final = 40
"""In a conversation, a turn with fewer terms than this is less likely to hold a fact."""
TRAILER_TERMS: Final = 3


def row_terms(text: str, labels: str) -> NDArray[np.uint32]:
    """What a row stores: its word terms, its name terms, its fingerprint and its word count.

    All are looked up in one inverted index. The fingerprint takes two terms, low half first.
    """
    words, mark = terms(f"{text} {labels}"), int.from_bytes(fingerprint(text))
    others = [*name_terms(text), mark & 0xFFFFFFFF, mark >> 32, len(words)]
    return np.concatenate((words, np.array(others, dtype=np.uint32)))


@dataclass(frozen=True, slots=True)
class Part:
    """One namespace and its visible slots."""

    namespace: str
    columns: Columns
    visible: Mask
    filter: RecallFilter = NO_FILTER


@dataclass(frozen=True, slots=True)
class WordScores:
    """By position: BM25 from 0 to `UNIT`, and how many of the query's terms the row contains."""

    scores: Integers
    matched: NDArray[np.int16]
    identifiers: NDArray[np.int16]
    """The part of `matched` that is identifiers."""
    query: QueryTerms
    masks: Integers
    """Bit n is set if the row contains the n-th term, up to `MASK_BITS`."""
    weights: list[int]
    """The inverse document frequency of each term."""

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
        self._lengths = np.concatenate(
            [part.columns.terms.take(part.columns.ends - 1) for part in parts], dtype=np.int64
        )
        self._total_length = max(1, int(self._lengths.sum(where=self.visible)))
        numbers: dict[bytes, int] = {}
        self.orgs = np.concatenate([part.columns.catalogue.org_numbers(numbers) for part in parts])
        self.org_ids = list(numbers)
        self.stamps = _joined([part.columns.catalogue.stamps for part in parts])
        times = _joined([part.columns.times(part.filter) for part in parts])
        self.created, self.valid_from, self.valid_until = times
        # A row without a neighbour points at the spare position `size`.
        self._previous, self._next = np.full(size + 1, size), np.full(size + 1, size)
        self.has_context = False
        for part, offset in zip(parts, self.offsets, strict=False):
            earlier, later = (x + offset for x in part.columns.catalogue.neighbours(part.visible))
            self._previous[later], self._next[earlier] = earlier, later
            self.has_context |= len(later) > 0 and config.context_percent > 0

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

    @cached_property
    def stated(self) -> Integers:
        """When each row was stated, as a clock value. A date after its writing does not count."""
        written = self.stamps >> 16
        dated = np.where(self.valid_from > 0, self.valid_from, self.created)
        return np.where(dated >= written, self.stamps, np.maximum(dated, 0) << 16)

    def delta_id(self, position: int) -> bytes:
        """The id of the row at a position."""
        part, slot = self.locate(position)
        return part.columns.delta_id(slot)

    def names(self, position: int) -> list[int]:
        """The name terms of a row."""
        part, slot = self.locate(position)
        end = int(part.columns.ends[slot])
        start = (int(part.columns.ends[slot - 1]) if slot else 0) + int(self._lengths[position])
        found: list[int] = part.columns.terms[start : end - TRAILER_TERMS].tolist()
        return found

    def fingerprints(self, positions: Integers | list[int]) -> list[int]:
        """The fingerprints of these rows."""
        found: list[int] = self._fingerprints[positions].tolist()
        return found

    def contents(
        self, positions: Integers, vector: NDArray[np.int8] | None
    ) -> tuple[list[bytes], list[bytes], list[int]]:
        """The rows' ids, their word terms as bytes, and their similarities to the vector."""
        ids, words = [b""] * len(positions), [b""] * len(positions)
        similarities = np.zeros(len(positions), dtype=np.int64)
        for columns, among, slots in self._by_part(positions):
            if vector is not None:
                similarities[among] = columns.vectors[slots].astype(np.int32) @ vector
            starts, terms = np.where(slots > 0, columns.ends[slots - 1], 0), columns.terms.data
            spans = starts.tolist(), self._lengths[positions[among]].tolist()
            numbers = np.arange(len(positions))[among].tolist()
            for n, slot, start, length in zip(numbers, slots.tolist(), *spans, strict=True):
                ids[n], words[n] = columns.delta_id(slot), bytes(terms[start : start + length])
        return ids, words, similarities.tolist()

    def rows_with(self, terms: list[int], count_min: int = 1) -> dict[int, Integers]:
        """The visible positions of each term that has at least so many."""
        if not terms:
            return {}
        wanted = np.array(list(dict.fromkeys(terms)), dtype=np.uint32)
        indexes = [part.columns.postings for part in self.parts]
        if count_min > 1:
            wanted = wanted[sum(each.frequencies(wanted) for each in indexes) >= count_min]
        pieces: dict[int, list[NDArray[np.int32]]] = {}
        for index, offset in zip(indexes, self.offsets, strict=False):
            for number, slots, _ in index.lookup(wanted) if len(wanted) else ():
                pieces.setdefault(number, []).append(slots + offset if offset else slots)
        found = {}
        for number, some in pieces.items():
            positions = np.concatenate(some, dtype=np.int64)
            if self._count < self._size:
                positions = positions[self.visible[positions]]
            if len(positions) >= count_min:
                found[int(wanted[number])] = positions
        return found

    def score_words(
        self, query: QueryTerms, *, with_context: bool, statistics: Statistics | None = None
    ) -> WordScores:
        """BM25 of every visible row."""
        scores = np.zeros(self._size, dtype=np.int64)
        matched, identifiers = np.zeros((2, self._size), dtype=np.int16)
        count = statistics.count if statistics else self._count
        total_length = statistics.total_length if statistics else self._total_length
        slope = (K1 * B_PERCENT * count << UNIT_BITS) // (100 * total_length)
        masks = np.zeros(self._size, dtype=np.int64)
        weights = [max(1, inverse_document_frequency(count, 0))] * len(query.terms)
        for number, own, counts in self._postings(query.terms):
            matched[own] += 1
            if number < MASK_BITS:
                masks[own] |= 1 << number
            containing = statistics.frequencies[number] if statistics else len(own)
            weight = weights[number] = max(1, inverse_document_frequency(count, containing))
            if number < query.identifier_count:
                identifiers[own] += 1
            # Normalised by the row that contains the term: a short neighbour gains no advantage.
            norms = K1 * (100 - B_PERCENT) // 100 + (self._lengths.take(own) * slope >> UNIT_BITS)
            positions, frequencies = own, counts * (OCCURRENCE * K1) // norms + 1
            is_common = containing > max(COMMON_COUNT_MIN, count * COMMON_PERCENT // 100)
            if with_context and self.has_context and not is_common:
                positions, frequencies = self._spread(own, frequencies)
            np.add.at(scores, positions, (weight << 12) * frequencies // (frequencies + K1))
        scores <<= UNIT_BITS
        scores //= max(1, int(scores.max()) >> UNIT_BITS)
        return WordScores(scores, matched, identifiers, query, masks, weights)

    def combine(self, words: WordScores, similarities: NDArray[np.int32]) -> Integers:
        """The score of every row by words and vectors."""
        scores = self.blend(words, similarities)
        self.reward_literal(scores, words)
        return scores

    def blend(
        self, words: WordScores, similarities: NDArray[np.int32], *, with_length: bool = False
    ) -> Integers:
        """The weighted sum of BM25 and similarity, with the bonus for having every term."""
        config = self._config
        own = np.maximum(similarities, 0)
        if self.has_context:
            padded = np.append(own, np.int32(0))
            nearest = np.maximum(padded.take(self._previous), padded.take(self._next))[:-1]
            own += np.maximum(nearest - own, 0) * config.context_percent // 100
        scores = own.astype(np.int64)
        scores *= SIMILARITY_GAIN * config.vectors_weight
        scores += words.scores * config.words_weight
        scores *= SCORE_SCALE // (config.words_weight + config.vectors_weight)
        scores >>= UNIT_BITS
        scores[words.has_all] += self.bonus(config.all_terms_percent)
        if self.has_context and with_length:
            scores -= self._brevity
            np.maximum(scores, 0, out=scores)
        return scores

    def bonus(self, percent: int) -> int:
        """This share of what the best BM25 adds to a score."""
        words, vectors = self._config.words_weight, self._config.vectors_weight
        return SCORE_SCALE * words * percent // (100 * (words + vectors))

    def reward_literal(self, scores: Integers, words: WordScores) -> None:
        """Lifts the rows with the query's identifiers: vectors cannot tell 2.4.1 from 4.2.1."""
        own, vectors = self._config.words_weight, self._config.vectors_weight
        # The most that words and vectors give.
        tier = SCORE_SCALE * (own + SIMILARITY_GAIN * vectors) // (own + vectors)
        if words.query.identifier_count:
            scores[words.identifiers == words.query.identifier_count] += tier // 2
        if words.query.is_literal:
            scores[words.has_all] += tier

    def top(self, values: Integers, positions: Integers, count: int) -> Integers:
        """Those of the ascending positions with the highest values; ties go to the lowest id."""
        own = values[positions]
        if len(positions) > count:
            threshold = np.partition(own, -count)[-count]
            tied = self._lowest_ids(positions[own == threshold], count)
            positions = np.concatenate((positions[own > threshold], tied))
            own = values[positions]
        if len(set(own.tolist())) == len(own):
            return positions[np.argsort(-own)[:count]]
        keys = list(zip((-own).tolist(), map(self.delta_id, positions.tolist()), strict=True))
        return positions[sorted(range(len(keys)), key=keys.__getitem__)[:count]]

    def best(self, scores: Integers, eligible: Mask, count: int) -> list[tuple[int, bytes]]:
        """(position, id) of the highest scores; ties go to the lowest id."""
        positions = self.top(scores, eligible.nonzero()[0], count).tolist()
        return [(position, self.delta_id(position)) for position in positions]

    def ranks(self, scores: Integers, eligible: Mask, count: int) -> dict[int, int]:
        """The rank, from 1, of each of the `best` positions."""
        return {at: rank for rank, (at, _) in enumerate(self.best(scores, eligible, count), 1)}

    @cached_property
    def _fingerprints(self) -> NDArray[np.uint64]:
        halves = [
            (each.terms.take(each.ends - 2).astype(np.uint64), each.terms.take(each.ends - 3))
            for each in (part.columns for part in self.parts)
        ]
        return np.concatenate([high << 32 | low for high, low in halves])

    @cached_property
    def _brevity(self) -> Integers:
        """What each row loses for being a short turn of a conversation."""
        has_neighbour = np.minimum(self._previous, self._next)[:-1] < self._size
        missing = np.maximum(FULL_LENGTH - self._lengths, 0) * has_neighbour
        loss: Integers = missing * self.bonus(LENGTH_PERCENT) // FULL_LENGTH
        return loss

    def _by_part(self, positions: Integers) -> Iterator[tuple[Columns, Mask | slice, Integers]]:
        """For each namespace: its columns, which of the positions it holds, and their slots."""
        if len(self.parts) == 1:
            yield self.parts[0].columns, slice(None), positions
            return
        numbers = np.searchsorted(self.offsets, positions, "right") - 1
        for number in set(numbers.tolist()):
            among = numbers == number
            yield self.parts[number].columns, among, positions[among] - self.offsets[number]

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
        """Gives the neighbours shares of a row's term frequency, most to the one that replies."""
        shares = frequencies * self._config.context_percent // 100
        later, earlier = self._next[positions], self._previous[positions]
        dense = np.zeros(self._size + 1, dtype=np.int32)
        dense[later] = shares
        dense[earlier] += shares * 2 // 3
        dense[self._next[later]] += shares // 2
        dense[self._previous[earlier]] += shares // 2
        dense[positions] += frequencies
        reached = (dense[:-1] > 0).nonzero()[0]
        return reached, dense[reached].astype(np.int64)


def _joined(arrays: Sequence[Integers]) -> Integers:
    return arrays[0] if len(arrays) == 1 else np.concatenate(arrays, axis=-1)
