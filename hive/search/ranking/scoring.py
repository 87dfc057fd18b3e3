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
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate, groupby
from typing import Any, Final, TypeAlias

import numpy as np
from numpy.typing import NDArray

from hive.lazy_dataclass import dataclass
from hive.memory.queries.filters import NO_FILTER, RecallFilter
from hive.memory.queries.ranking import SCORE_SCALE, RankingConfig, inverse_document_frequency
from hive.search.ranking.folding import fingerprint
from hive.search.storage.catalogue import SPARSE_DIVISOR, Integers, Mask
from hive.search.storage.contents import Contents, inner_products
from hive.search.storage.frequencies import count_rows
from hive.search.storage.layout import Layout
from hive.search.storage.postings import Piece, Postings, run_bounds
from hive.search.storage.segments.columns import AnyColumns, SegmentedColumns
from hive.search.text.analysis import LANGUAGE_TERMS, QueryTerms, term_list, variant_terms
from hive.search.text.languages import WITH_VARIANTS, Language
from hive.search.text.names import name_terms
from hive.wire.clock import hlc_wall_ms

Scores: TypeAlias = NDArray[np.signedinteger[Any]]
"""A value for each row. It may have only 32 bits, so widen it before a large product."""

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
POOLED_TERMS_MAX: Final = 512
POOLED_COUNT_MIN: Final = 16
"""So many namespaces this small are indexed together in less time than one query of each takes."""
POOLED_ROWS_MAX: Final = 16
"""With fewer rows in the average namespace, the vectors are copied together and scanned once."""
JOINED_ROWS_MAX: Final = 2_048
JOINED_PARTS_MAX: Final = 8
"""Joining a column of so few rows and namespaces is faster than reading each namespace."""
SPARSE_ROWS_MIN: Final = 32_768
"""In a smaller corpus, a pass over all rows costs too little to avoid it."""
TRAILER_TERMS: Final = 3
VARIANTS_FOLLOW: Final = 0xFFFFFFFF
"""The term between the names of a row and its variants."""

_BITS: Final = np.array([*(1 << bit for bit in range(MASK_BITS)), 0], dtype=np.int64)
_POSITION_BITS: Final = 31
_AMOUNT_BITS: Final = 21
"""Holds the largest term frequency: 255 occurrences in a row of no length are 1,020,001."""
_ONE: Final = np.int16(1)
_NOTHING: Final = np.zeros(0, dtype=np.int64)


def row_terms(text: str, language: Language, labels: str, subject: str) -> NDArray[np.uint32]:
    """What a row stores: its word terms, name terms, variants, fingerprint and word count.

    All are looked up in one inverted index. The fingerprint takes two terms, low half first.
    """
    words, mark = term_list(f"{text} {labels}"), int.from_bytes(fingerprint(text, subject))
    if variants := variant_terms(text, language):
        variants.insert(0, VARIANTS_FOLLOW)
    others = [*name_terms(text), *variants, mark & 0xFFFFFFFF, mark >> 32, len(words)]
    return np.array(words + others, dtype=np.uint32)


def names_in(terms: list[int]) -> list[int]:
    """The name terms among a row's terms."""
    names = terms[terms[-1] : -TRAILER_TERMS]
    return names[: names.index(VARIANTS_FOLLOW)] if VARIANTS_FOLLOW in names else names


@dataclass(frozen=True, slots=True)
class Part:
    """One namespace and its visible slots."""

    namespace: str
    columns: AnyColumns
    visible: Mask
    filter: RecallFilter = NO_FILTER
    layout: Layout | None = None
    """The layout of the visible slots. `Corpus` builds one if none is given."""


@dataclass(frozen=True, slots=True)
class WordScores:
    """By position: BM25 from 0 to `UNIT`, and how many of the query's terms the row contains."""

    scores: Scores
    matched: NDArray[np.int16]
    identifiers: NDArray[np.int16]
    """The part of `matched` that is identifiers."""
    query: QueryTerms
    masks: NDArray[np.signedinteger[Any]]
    """Bit n is set if the row contains the n-th term, up to `MASK_BITS`."""
    weights: list[int]
    """The inverse document frequency of each term."""
    has_all: Mask
    """The rows that contain every term."""


@dataclass(frozen=True, slots=True)
class Statistics:
    """The inputs of BM25, for a corpus that is only a shortlist of a larger one."""

    count: int
    total_length: int
    frequencies: Sequence[int]
    """How many rows contain each term of the query."""


class Corpus:
    """Several namespaces laid end to end; a *position* is an index into the whole.

    It stays valid until one of them changes.
    """

    def __init__(self, parts: Sequence[Part], config: RankingConfig) -> None:
        self.parts = parts
        self.offsets = [0, *accumulate(part.columns.count for part in parts)]
        layouts = [part.layout or Layout(part.columns, part.visible, part.filter) for part in parts]
        self._layouts = layouts
        self.visible: Mask = _joined([layout.visible for layout in layouts])
        self._config = config
        self._indexes = inverted_indexes(parts, self.offsets)
        self._size = len(self.visible)
        self._count = sum(layout.count for layout in layouts)
        self.is_all_visible = self._count == self._size
        self._lengths = _joined([layout.lengths for layout in layouts])
        self._total_length = max(1, sum(layout.total_length for layout in layouts))
        numbers: dict[bytes, int] = {}
        self.orgs = _joined([part.columns.catalogue.org_numbers(numbers) for part in parts])
        self.org_ids = list(numbers)
        self.first_end_ms = min(layout.first_end_ms for layout in layouts)
        """The earliest time at which a row's validity ends."""
        self._has_neighbour = _joined([layout.has_neighbour for layout in layouts])
        self.has_context = config.context_percent > 0 and bool(self._has_neighbour.any())
        if self.has_context:
            self._previous = self._positions([layout.previous for layout in layouts])
            self._next = self._positions([layout.next for layout in layouts])

    def _positions(self, slots: list[Integers]) -> Integers:
        joined = _joined(slots)
        for start, end in zip(self.offsets[1:], self.offsets[2:], strict=False):
            joined[start:end] += start
        return joined

    def locate(self, position: int) -> tuple[Part, int]:
        """The namespace and slot at a position."""
        number = bisect_right(self.offsets, position) - 1
        return self.parts[number], position - self.offsets[number]

    @cached_property
    def times(self) -> Integers:
        """Rows: creation, start and end of validity."""
        return _joined([layout.times for layout in self._layouts])

    def starts(self, positions: Integers) -> Integers:
        """When these rows become valid."""
        return self._take(lambda layout: layout.times[1], positions)

    def clocks(self, positions: Integers) -> tuple[Integers, Integers]:
        """When these rows were written and stated. A date after the writing does not count."""
        stamps = self._take(lambda layout: layout.stamps, positions)
        starts = self.starts(positions)
        created = self._take(lambda layout: layout.times[0], positions)
        dated = np.where(starts > 0, starts, created)
        return stamps, np.where(dated >= hlc_wall_ms(stamps), stamps, np.maximum(dated, 0) << 16)

    def _take(self, column: Callable[[Layout], Integers], positions: Integers) -> Integers:
        """Reads some rows of a column without joining the whole of it."""
        if len(self.parts) == 1:
            return column(self._layouts[0]).take(positions)
        if self._size <= JOINED_ROWS_MAX and len(self.parts) <= JOINED_PARTS_MAX:
            return _joined(list(map(column, self._layouts))).take(positions)
        numbers = np.searchsorted(self.offsets, positions, "right") - 1
        found = np.empty_like(positions)
        for number in dict.fromkeys(numbers.tolist()):
            is_inside = numbers == number
            slots = positions[is_inside] - self.offsets[number]
            found[is_inside] = column(self._layouts[number]).take(slots)
        return found

    def similarities(self, vector: NDArray[np.int8]) -> NDArray[np.int32]:
        """The inner product with every visible row."""
        if self._size < POOLED_ROWS_MAX * len(self.parts):
            blocks = (block for part in self.parts for block in part.columns.blocks)
            vectors = np.concatenate([block.vectors for block in blocks])
            return inner_products(vectors, vector)
        return _joined(
            [
                part.columns.dots_among(vector, part.visible)
                if layout.count < len(part.visible)
                else part.columns.dots(vector)
                for part, layout in zip(self.parts, self._layouts, strict=True)
            ]
        )

    def delta_id(self, position: int) -> bytes:
        """The id of the row at a position."""
        part, slot = self.locate(position)
        return part.columns.delta_id(slot)

    def names(self, position: int) -> list[int]:
        """The name terms of a row."""
        part, slot = self.locate(position)
        return names_in(part.columns.terms_of(slot))

    def linking_names(self, positions: list[int]) -> list[list[int]]:
        """The `names` of these rows. Those that are too common for the second hop may be absent."""
        return list(map(self.names, positions))

    def fingerprints(self, positions: list[int]) -> list[int]:
        """The fingerprints of these rows."""
        if len(self.parts) == 1:
            return self.parts[0].columns.fingerprints(positions)
        return [part.columns.fingerprints([slot])[0] for part, slot in map(self.locate, positions)]

    def contents(
        self, positions: list[int], vector: NDArray[np.int8] | None
    ) -> tuple[list[bytes], list[bytes], list[int]]:
        """The rows' ids, their word terms as bytes, and their similarities to the vector."""
        if len(self.parts) == 1:
            ids, words, vectors = self.parts[0].columns.contents(positions)
        else:
            rows = list(map(self.locate, positions))
            ids = [part.columns.delta_id(slot) for part, slot in rows]
            words = [part.columns.word_terms(slot) for part, slot in rows]
            vectors = np.array([part.columns.vector(slot) for part, slot in rows])
        if vector is None or not positions:
            return ids, words, [0] * len(positions)
        return ids, words, inner_products(vectors, vector).tolist()

    def vector(self, position: int) -> NDArray[np.int8]:
        """The vector of a row."""
        part, slot = self.locate(position)
        return part.columns.vector(slot)

    def without_vectors(self, positions: Integers) -> Integers:
        """Those of the ascending positions whose vector is zero."""
        groups = np.split(positions, positions.searchsorted(self.offsets[1:-1]))
        return np.concatenate(
            [
                group[~part.columns.vectors_at(group - offset).any(axis=1)]
                for part, offset, group in zip(self.parts, self.offsets, groups, strict=False)
            ]
        )

    def rows_with(self, terms: list[int], count_min: int = 1) -> dict[int, Integers]:
        """The visible positions of each term that has at least so many."""
        if not terms:
            return {}
        distinct = list(dict.fromkeys(terms))
        wanted = np.array(distinct, dtype=np.uint32)
        pieces: dict[int, list[NDArray[np.integer]]] = {}
        shortest = count_min if len(self._indexes) == 1 else 1
        for index, offset in self._indexes:
            for number, slots, _ in index.lookup(wanted, shortest):
                pieces.setdefault(number, []).append(slots + offset if offset else slots)
        found = {}
        for number, some in pieces.items():
            positions = np.concatenate(some, dtype=np.int64)
            if not self.is_all_visible:
                positions = positions[self.visible[positions]]
            if len(positions) >= count_min:
                found[distinct[number]] = positions
        return found

    def frequencies(
        self, terms: NDArray[np.uint32], orgs: tuple[bytes, ...]
    ) -> tuple[int, list[int]]:
        """See `SearchBackend.frequencies`. Without `orgs`, all organisations count."""
        is_wanted = np.array([not orgs or org in orgs for org in self.org_ids], dtype=np.bool_)
        visible = self.visible & is_wanted.take(self.orgs)
        return count_rows(lookups_in(self._indexes, terms), len(terms), visible)

    def score_words(
        self, query: QueryTerms, *, with_context: bool, statistics: Statistics | None = None
    ) -> WordScores:
        """BM25 of every visible row. The postings of all terms are scored in one pass."""
        size, term_count = self._size, len(query.terms)
        numbers, positions, occurrences = self._matches(query)
        matched, identifiers = np.zeros((2, size), dtype=np.int16)
        # A pass over all rows costs what it reads, so the columns are as narrow as they can be.
        masks = np.zeros(size, dtype="int16" if term_count < 16 else "int64")
        scores = np.zeros(size, dtype=np.int64)
        np.add.at(matched, positions, _ONE)
        np.add.at(masks, positions, _BITS.astype(masks.dtype).take(numbers, mode="clip"))
        if query.identifier_count:
            np.add.at(identifiers, positions[numbers < query.identifier_count], _ONE)

        count = statistics.count if statistics else self._count
        total_length = statistics.total_length if statistics else self._total_length
        containing = np.bincount(numbers, minlength=term_count).tolist()
        if statistics:
            containing = [own and statistics.frequencies[n] for n, own in enumerate(containing)]
        weights = term_weights(query, count, containing)
        # Normalised by the row that contains the term: a short neighbour gains no advantage.
        slope = (K1 * B_PERCENT * count << UNIT_BITS) // (100 * total_length)
        # Floats divide several times faster, and `//` is exact with them for operands below 2^52.
        norms = np.floor(self._lengths.take(positions) * (slope / UNIT))
        norms += K1 * (100 - B_PERCENT) // 100
        frequencies = np.floor(occurrences * float(OCCURRENCE * K1) / norms) + 1
        common_min = max(COMMON_COUNT_MIN, count * COMMON_PERCENT // 100)
        spreads = with_context and self.has_context
        is_spread = [spreads and 0 < each <= common_min for each in containing]
        own = [
            0 if x or not n else w for w, x, n in zip(weights, is_spread, containing, strict=True)
        ]
        reached = [positions]
        if any(own):
            np.add.at(scores, positions, _saturated(own, numbers, frequencies))
        if any(is_spread):
            if any(own):
                rare = np.array(is_spread).take(numbers).nonzero()[0]
                numbers, positions = numbers.take(rare), positions.take(rare)
                frequencies = frequencies.take(rare)
            numbers, positions, sums = self._spread(
                numbers, positions, frequencies.astype(np.int64)
            )
            np.add.at(scores, positions, _saturated(weights, numbers, sums))
            reached.append(positions)
        has_all = matched >= max(1, term_count)
        narrowed = _relative_to_best(scores, reached)
        return WordScores(narrowed, matched, identifiers, query, masks, weights, has_all)

    def combine(self, words: WordScores, similarities: NDArray[np.int32]) -> Scores:
        """The score of every row by words and vectors."""
        scores = self.blend(words, similarities)
        self.reward_literal(scores, words)
        return scores

    def blend(
        self, words: WordScores, similarities: NDArray[np.int32], *, with_length: bool = False
    ) -> Scores:
        """The weighted sum of BM25 and similarity, with the bonus for having every term."""
        config = self._config
        scale = SCORE_SCALE // (config.words_weight + config.vectors_weight)
        # Both products are exact, because they have fewer than 53 bits.
        if self._size > SPARSE_ROWS_MIN and not np.count_nonzero(similarities):
            scores: Scores = np.zeros(self._size, dtype=np.int32)
            matches = (words.scores > 0).nonzero()[0]
            scores[matches] = words.scores[matches] * config.words_weight * (scale / UNIT)
        else:
            own = self._with_neighbours(similarities)
            own *= SIMILARITY_GAIN * config.vectors_weight
            own += words.scores * config.words_weight
            scores = np.multiply(own, scale / UNIT, out=own, casting="unsafe")
        scores[words.has_all.nonzero()] += self.bonus(config.all_terms_percent)
        if self.has_context and with_length:
            scores -= self._brevity
            np.maximum(scores, 0, out=scores)
        return scores

    def _with_neighbours(self, similarities: NDArray[np.int32]) -> NDArray[np.int32]:
        own: NDArray[np.int32] = np.maximum(similarities, 0)
        if self.has_context:
            nearest = own.take(self._previous, mode="wrap")  # faster than checking the bounds
            np.maximum(nearest, own.take(self._next, mode="wrap"), out=nearest)
            np.maximum(nearest, own, out=nearest)
            nearest -= own
            nearest *= self._config.context_percent
            nearest //= 100
            own += nearest
        return own

    def bonus(self, percent: int) -> int:
        """This share of what the best BM25 adds to a score."""
        words, vectors = self._config.words_weight, self._config.vectors_weight
        return SCORE_SCALE * words * percent // (100 * (words + vectors))

    def reward_literal(self, scores: Scores, words: WordScores) -> None:
        """Lifts the rows with the query's identifiers: vectors cannot tell 2.4.1 from 4.2.1."""
        own, vectors = self._config.words_weight, self._config.vectors_weight
        # The most that words and vectors give.
        tier = SCORE_SCALE * (own + SIMILARITY_GAIN * vectors) // (own + vectors)
        if words.query.identifier_count:
            scores[words.identifiers == words.query.identifier_count] += 3 * tier // 4
        if words.query.is_literal:
            scores[words.has_all] += tier

    def top(self, values: Scores, positions: Integers, count: int) -> list[int]:
        """Those of the ascending positions with the highest values; ties go to the lowest id."""
        return self.highest(values.take(positions), positions, count)

    def highest(self, own: Scores, positions: Integers, count: int) -> list[int]:
        """`top`, given only the values at the positions."""
        if len(positions) > 2 * count:
            threshold = nth_highest(own, count)
            kept = (own >= threshold).nonzero()[0]
            positions, own = positions.take(kept), own.take(kept)
            if len(kept) > 2 * count:
                tied = self._lowest_ids(positions[own == threshold], count)
                positions = np.concatenate((positions[own > threshold], tied))
                own = np.append(own[own > threshold], [threshold] * len(tied))
        scores, places = own.tolist(), positions.tolist()
        has_ties = len(set(scores)) < len(scores)
        ids = map(self.delta_id, places) if has_ties else places
        ranked = sorted(zip([-each for each in scores], ids, places, strict=True))
        return [place for _, _, place in ranked[:count]]

    def best(self, scores: Scores, eligible: Mask, count: int) -> list[tuple[int, bytes]]:
        """(position, id) of the highest scores; ties go to the lowest id."""
        positions = self.top(scores, eligible.nonzero()[0], count)
        return [(position, self.delta_id(position)) for position in positions]

    def ranks(self, scores: Scores, eligible: Mask, count: int) -> dict[int, int]:
        """The rank, from 1, of each of the `best` positions."""
        return {at: rank for rank, (at, _) in enumerate(self.best(scores, eligible, count), 1)}

    @cached_property
    def _brevity(self) -> Scores:
        """What each row loses for being a short turn of a conversation."""
        missing = np.maximum(FULL_LENGTH - self._lengths, 0) * self._has_neighbour
        loss: Scores = missing * self.bonus(LENGTH_PERCENT) // FULL_LENGTH
        return loss

    def _lowest_ids(self, positions: Integers, count: int) -> Integers:
        """Thins out a large tie, such as a flood of duplicates, to `count` rows per namespace."""
        if len(positions) <= count:
            return positions
        groups = np.split(positions, positions.searchsorted(self.offsets[1:-1]))
        return np.concatenate(
            [
                group[part.columns.ids_at(group - offset).view("S32").argsort()[:count]]
                for part, offset, group in zip(self.parts, self.offsets, groups, strict=False)
            ]
        )

    @cached_property
    def _languages(self) -> list[str]:
        return languages_in(self._indexes)

    def _variants(self, query: QueryTerms) -> list[tuple[int, int]]:
        return query.variants(self._languages)

    def _matches(self, query: QueryTerms) -> tuple[Integers, Integers, NDArray[np.uint8]]:
        """`_postings`, in which the variants of a term count as that term."""
        if not (query.inflected and (variants := self._variants(query))):
            return self._postings(query.terms)
        owners, wanted = zip(*enumerate(query.terms), *variants, strict=True)
        numbers, positions, occurrences = self._postings(list(wanted))
        keys = np.array(owners).take(numbers) << _POSITION_BITS | positions
        keys, occurrences = most_frequent(keys, occurrences)
        return keys >> _POSITION_BITS, keys & (1 << _POSITION_BITS) - 1, occurrences

    def _postings(self, terms: list[int]) -> tuple[Integers, Integers, NDArray[np.uint8]]:
        """For each visible posting of the terms: index in `terms`, position and occurrences."""
        wanted = np.array(terms, dtype=np.uint32)
        pieces = [
            (number, slots + offset if offset else slots, counts)
            for index, offset in self._indexes
            for number, slots, counts in index.lookup(wanted)
        ]
        if not pieces:
            return _NOTHING, _NOTHING, _NOTHING.astype(np.uint8)
        found, slots, counts = zip(*pieces, strict=True)
        numbers = np.array(found).repeat(list(map(len, slots)))
        positions = np.concatenate(slots, dtype=np.int64)
        occurrences = np.concatenate(counts)
        if self.is_all_visible:
            return numbers, positions, occurrences
        is_visible = self.visible.take(positions)
        return numbers[is_visible], positions[is_visible], occurrences[is_visible]

    def _spread(
        self, numbers: Integers, positions: Integers, frequencies: Integers
    ) -> tuple[Integers, Integers, Integers]:
        """Gives the neighbours shares of a row's term frequency, most to the one that replies.

        Returns one posting for each term and position reached.
        """
        shares = frequencies * self._config.context_percent // 100
        later, earlier = self._next.take(positions), self._previous.take(positions)
        reached = positions, later, earlier, self._next.take(later), self._previous.take(earlier)
        half = shares >> 1
        # Term, position and amount share one integer, because `sort` is much faster than `argsort`.
        packed = np.array(reached)
        amounts = np.array((frequencies, shares, shares * 2 // 3, half, half))
        amounts[1:3] *= packed[1:3] != positions  # a row without a neighbour points at itself
        amounts[3:] *= packed[3:] != packed[1:3]
        packed |= numbers << _POSITION_BITS
        packed <<= _AMOUNT_BITS
        packed |= amounts
        packed = packed.ravel()
        packed.sort()
        starts = run_bounds(keys := packed >> _AMOUNT_BITS)[:-1]
        packed &= (1 << _AMOUNT_BITS) - 1
        keys = keys.take(starts)
        positions = keys & (1 << _POSITION_BITS) - 1
        return keys >> _POSITION_BITS, positions, np.add.reduceat(packed, starts)


def term_weights(query: QueryTerms, count: int, frequencies: Sequence[int]) -> list[int]:
    """The BM25 weight of each term, given how many of `count` rows contain it."""
    weights = [max(1, inverse_document_frequency(count, each)) for each in frequencies]
    return (
        list(map(query.weight, range(len(weights)), weights, strict=False))
        if query.percents
        else weights
    )


def most_frequent(
    keys: Integers, occurrences: NDArray[np.uint8]
) -> tuple[Integers, NDArray[np.uint8]]:
    """The distinct keys in ascending order, each with the highest of its occurrences."""
    packed = np.sort(keys << 8 | occurrences)
    packed = packed.take(run_bounds(packed >> 8)[1:] - 1)
    return packed >> 8, (packed & 0xFF).astype(np.uint8)


def nth_highest(values: Scores, count: int) -> int:
    """The lowest of the `count` highest values."""
    parted = values.copy()
    parted.partition(-count)
    return parted.item(-count)


def _relative_to_best(scores: Integers, reached: list[Integers]) -> NDArray[np.int32]:
    """Scales the highest score to `UNIT`. Only the `reached` positions have any."""
    is_sparse = len(scores) > SPARSE_ROWS_MIN + SPARSE_DIVISOR * sum(map(len, reached))
    positions = np.concatenate(reached) if is_sparse else slice(None)
    own = scores[positions]
    best = int(np.maximum.reduce(own, initial=1))
    own <<= UNIT_BITS
    own //= best
    relative = np.zeros(len(scores), dtype=np.int32)
    relative[positions] = own
    return relative


def _saturated(
    weights: list[int], numbers: Integers, frequencies: NDArray[np.float64] | Integers
) -> Integers:
    """(weight << 12) * frequency // (frequency + K1) of each posting, without the large product."""
    shifted = np.array([each << 12 for each in weights], dtype=np.float64).take(numbers)
    lost = shifted * K1
    lost /= frequencies + K1
    shifted -= np.ceil(lost, out=lost)
    return shifted.astype(np.int64)


def inverted_indexes(
    parts: Sequence[Part], offsets: Sequence[int]
) -> list[tuple[Postings | SegmentedColumns, int]]:
    """The inverted indexes, each with its first position. A run of small namespaces shares one."""
    found: list[tuple[Postings | SegmentedColumns, int]] = []
    placed = zip((part.columns for part in parts), offsets, strict=False)
    for is_small, group in groupby(placed, lambda pair: pair[0].term_count <= POOLED_TERMS_MAX):
        run = list(group)
        if is_small and len(run) >= POOLED_COUNT_MIN:
            blocks = [block for columns, _ in run for block in columns.blocks]
            found.append((_pooled(blocks), run[0][1]))
        else:
            found += [(columns.postings, offset) for columns, offset in run]
    return found


def lookups_in(
    indexes: Sequence[tuple[Postings | SegmentedColumns, int]], wanted: NDArray[np.uint32]
) -> Iterator[tuple[int, Iterable[Piece]]]:
    """The first position of each block of these inverted indexes, and its postings of the terms."""
    for index, offset in indexes:
        for first, pieces in index.lookups(wanted):
            yield offset + first, pieces


def languages_in(indexes: Sequence[tuple[Postings | SegmentedColumns, int]]) -> list[str]:
    """The languages in which some row has variants."""
    codes = list(WITH_VARIANTS)
    wanted = np.array([LANGUAGE_TERMS[code] for code in codes], dtype=np.uint32)
    lookups = (hits for index, _ in indexes for _, hits in index.lookups(wanted))
    return sorted({codes[number] for hits in lookups for number, _, _ in hits})


def _pooled(namespaces: Sequence[Contents]) -> Postings:
    """One inverted index over consecutive namespaces."""
    terms = [columns.terms for columns in namespaces]
    ends = [columns.ends for columns in namespaces]
    starts = np.repeat([0, *accumulate(map(len, terms[:-1]))], list(map(len, ends)))
    pooled = Postings()
    pooled.update(np.concatenate(terms), np.concatenate(ends) + starts)
    return pooled


def _joined[Scalar: np.generic](arrays: Sequence[NDArray[Scalar]]) -> NDArray[Scalar]:
    return arrays[0] if len(arrays) == 1 else np.concatenate(arrays, axis=-1)
