"""Estimates the score of every row in the sketch, and picks the rows that are worth fetching.

The estimate follows `retrieval`, in units of the best BM25 score. BM25 and the bonuses are computed
for every match. Similarity is estimated twice: for all rows from the Hamming distance between sign
bits, and for the best of them by `RowSketch.products`. Words also count for adjacent rows of one
source. The second hop is left to the final ranking.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import pi
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.ranking import RankingConfig, inverse_document_frequency
from hive.search.backend import Query
from hive.search.ranking.imputation import SIMILARITY_PERCENT
from hive.search.ranking.question import Question
from hive.search.ranking.retrieval import (
    DATE_PERCENT,
    NAME_MENTIONS_MAX,
    NAME_ROWS_MAX,
    SUBJECT_PERCENT,
    rarity_vector,
)
from hive.search.ranking.scoring import (
    B_PERCENT,
    COMMON_COUNT_MIN,
    COMMON_PERCENT,
    FULL_LENGTH,
    K1,
    LENGTH_PERCENT,
    OCCURRENCE,
    SIMILARITY_GAIN,
    UNIT,
    Statistics,
    most_frequent,
    term_weights,
)
from hive.search.shortlist.ports import RowSketch
from hive.search.storage.catalogue import Integers, Mask
from hive.search.storage.postings import Posting, run_bounds
from hive.search.storage.signs import SCAN_ROWS

Scores = NDArray[np.float32]

POOL_RATIO: Final = 16
"""Rows that get the second estimate, for each row that is fetched."""
OTHER_ORG_COUNT: Final = 16
"""Statements fetched at least of each organisation, so that none can crowd out another."""
BY_WORDS_COUNT: Final = 16
"""Rows fetched for their BM25 alone. The final scores are relative to the best of them."""
NEWEST_COUNT: Final = 8
CLOSE_SHARE: Final = 0.8
"""Of the rows with this share of the best BM25, the newest are fetched."""
FOLDED_DUPLICATES_COUNT: Final = 4
"""Duplicates fetched of a statement at first, if the query folds them."""
SAMPLE_STEP: Final = 61
COMPARED_ORGS_MAX: Final = 8


class Choice(NamedTuple):
    """Row ids to fetch. If Postgres rejects most rows of a group, better ones may be missing."""

    rows: list[int]
    groups: list[list[int]]


class Estimate:
    """One question put to the `allowed` slots of a sketch."""

    def __init__(
        self,
        sketch: RowSketch,
        allowed: Mask,
        query: Query,
        question: Question,
        config: RankingConfig,
    ) -> None:
        self.query = query
        self.question = question
        self.config = config
        self.depth = max(2 * query.count, config.candidates_count)
        """The statements that a shortlist should have."""
        self._sketch = sketch
        self._allowed = allowed
        self._size = len(allowed)
        self._gain = SIMILARITY_GAIN * config.vectors_weight / (config.words_weight or 1)
        self._vector: NDArray[np.int8] | None = None
        """The vector for the second estimate, if the first is not exact already."""
        self._lift = 1 + 2 * self._gain
        """Makes every estimate positive: a similarity can be as low as -pi / 2."""
        self._postings = self._term_postings()
        self._slots_by_term: dict[int, Integers] = {}
        self._few = np.flatnonzero(allowed) if 8 * np.count_nonzero(allowed) < self._size else None
        """The allowed slots, if there are so few that passes over all slots would be wasteful."""
        has_context = config.context_percent > 0 and sketch.has_neighbours(allowed)
        self._spreads = has_context and not query.is_keyword
        self._base, self.statistics = self._score_words()
        """BM25 and bonuses."""
        has_all = self._containing(len(self._postings))
        if query.is_keyword:
            self._allowed = np.zeros(self._size, dtype=np.bool_)
            self._allowed[has_all] = allowed[has_all]
            self._base *= self._allowed
            self._few = np.flatnonzero(self._allowed)
        self._close = self._scale_words()
        if question.has_vector:
            bare = sketch.without_vectors(self._size)
            self._base[bare] *= 1 + self._gain * SIMILARITY_PERCENT / 100
        self._add_bonuses(has_all)
        self._scores = self._base
        """The first estimate. It is positive for allowed slots after a comparison."""
        self.vector = question.vector if question.has_vector else None
        """See `weighted_vector`."""
        if question.has_vector and has_context:
            count = self.statistics.count
            weights = term_weights(question.words, count, self.statistics.frequencies)
            self.vector = rarity_vector(question, weights, question.embedder)

    def compare(self) -> None:
        """Adds the similarity to `vector`, as estimated from the sign bits."""
        self._vector = self.vector
        if self.vector is None:
            self._finish(self._base.copy())
            return
        distances = self._sketch.distances(self.vector, self._size, self._few)
        # The share of differing bits is the angle, whose cosine is about pi / 2 minus itself.
        slope = np.float32(-self._gain * pi / len(self.vector))
        intercept = np.float32(self._gain * pi / 2 + self._lift)
        if self._few is not None:
            self._scores = np.zeros(self._size, dtype=np.float32)
            self._scores[self._few] = distances * slope + intercept + self._base[self._few]
            return
        self._scores = np.empty(self._size, dtype=np.float32)
        for start in range(0, self._size, SCAN_ROWS):
            span = slice(start, start + SCAN_ROWS)
            scores = np.multiply(distances[span], slope, out=self._scores[span])
            scores += intercept
            scores += self._base[span]
            if not self._allowed[span].all():
                scores *= self._allowed[span]

    def compare_exactly(self, row_ids: Integers, products: Scores) -> None:
        """Adds known inner products instead, and allows only their rows. Both are in row order."""
        self.keep_only(row_ids)
        slots, scores = self._sketch.slots_of(row_ids), self._base.copy()
        slots = slots[slots < self._size]
        known = products[row_ids.searchsorted(self._sketch.rows_at(slots))]
        scores[slots] += np.maximum(known, 0) * np.float32(self._gain / UNIT)
        self._finish(scores)

    def keep_only(self, row_ids: Sequence[int] | Integers) -> None:
        """Allows no other rows."""
        self._allowed &= mask_of(self._sketch, row_ids, self._size)
        self._scores *= self._allowed

    def reject(self, row_ids: Sequence[int]) -> None:
        """Stops allowing these rows."""
        slots = self._sketch.slots_of(row_ids)
        self._allowed[slots], self._scores[slots] = False, 0

    def pass_over(self, slots: Mask) -> None:
        """Leaves these slots out of `best`, but not out of `linked`."""
        self._scores[slots] = 0

    def best(self, depth: int, *, with_duplicates: bool = False) -> Choice:
        """The best `depth` statements, some of every organisation, and the best by words."""
        orgs = self._sketch.orgs[: self._size]
        rows_at = self._sketch.rows_at
        limit = FOLDED_DUPLICATES_COUNT if self.query.folds else self.query.count
        limit = depth if with_duplicates else limit
        org_depth = max(OTHER_ORG_COUNT, depth // 8)
        if not self.query.is_pooled:
            org_depth = max(org_depth, 2 * self.query.count)
        wanted = self.query.filter.orgs
        is_waiting = np.array(
            [not wanted or org in wanted for org in list(self._sketch.org_numbers)]
        )
        ranked, truncated, is_complete = self._ranked(self._few, depth, limit, with_duplicates)
        groups = [ranked[:depth]]
        # Each round serves the organisations that have enough rows among the best that are left.
        while len(ranked):
            owners = orgs[ranked]
            counts = np.bincount(owners)
            for org in np.flatnonzero(
                counts >= (1 if is_complete else min(org_depth, max(counts)))
            ):
                own, is_waiting[org] = ranked[owners == org], False
                if len(own) < org_depth and not is_complete:
                    own, more, _ = self._ranked(
                        np.flatnonzero(orgs == int(org)), org_depth, limit, with_duplicates
                    )
                    truncated += more
                groups.append(own[:org_depth])
            if is_complete or not is_waiting.any():
                break
            left = np.flatnonzero(of_orgs(orgs, is_waiting) & self._allowed)
            ranked, more, is_complete = self._ranked(left, depth, limit, with_duplicates)
            truncated += more
        if self.question.crosses_languages:
            groups.append(self._by_similarity(depth // 2))
        slots = np.unique(np.concatenate([*groups, self._by_words()]))
        groups += [each for each in truncated if each[0] in slots]
        return Choice(rows_at(slots).tolist(), [rows_at(group).tolist() for group in groups])

    def is_common(self, names: list[int], org: bytes) -> list[bool]:
        """Whether each name is in too many rows of the organisation to link any."""
        number, orgs = self._sketch.org_numbers[org], self._sketch.orgs

        def has_too_many(slots: Integers) -> bool:
            is_own = self._allowed.take(slots) & (orgs.take(slots) == number)
            return int(np.count_nonzero(is_own)) > NAME_MENTIONS_MAX

        return [
            len(slots) > NAME_MENTIONS_MAX
            and (has_too_many(slots[: 2 * NAME_MENTIONS_MAX]) or has_too_many(slots))
            for slots in self._slots_with(names)
        ]

    def linked(self, terms: list[int]) -> list[int]:
        """The rows with one of the terms that the second hop and the lists of duplicates need.

        These are each organisation's earliest, up to the point where a name proves too common.
        """
        sketch, found = self._sketch, []
        for slots in self._rows_with(list(dict.fromkeys(terms))):
            if len(slots) <= NAME_ROWS_MAX:
                found += sketch.rows_at(slots).tolist()
                continue
            owners = sketch.orgs.take(slots)
            for org in np.flatnonzero(np.bincount(owners)):
                own = slots[owners == org][: NAME_MENTIONS_MAX + 1]
                if len(own) > NAME_ROWS_MAX:
                    prints = sketch.fingerprints.take(own)
                    firsts = np.sort(np.unique(prints, return_index=True)[1])
                    own = own[: firsts[NAME_ROWS_MAX] + 1] if len(firsts) > NAME_ROWS_MAX else own
                found += sketch.rows_at(own).tolist()
            first, last = sketch.fingerprints.take(slots[[0, -1]])
            if first == last:
                found += sketch.rows_at(slots[-1:]).tolist()  # the latest duplicate
        return found

    def _rows_with(self, terms: list[int]) -> list[Integers]:
        return [slots[self._allowed.take(slots)] for slots in self._slots_with(terms)]

    def _slots_with(self, terms: list[int]) -> list[Integers]:
        """The slots with each term, allowed or not."""
        known = self._slots_by_term
        if missing := [term for term in terms if term not in known]:
            found = self._sketch.postings(missing, self._size)
            known.update((term, slots) for term, (slots, _) in zip(missing, found, strict=True))
        return [known[term] for term in terms]

    def _term_postings(self) -> list[Posting]:
        """The postings of each term of the question, joined with those of its variants."""
        words = self.question.words
        variants, count = words.variants(), len(words.terms)
        found = self._sketch.postings([*words.terms, *(term for _, term in variants)], self._size)
        for (number, _), more in zip(variants, found[count:], strict=True):
            if len(more[0]):
                slots, counts = found[number]
                found[number] = most_frequent(np.append(slots, more[0]), np.append(counts, more[1]))
        return found[:count]

    def _by_similarity(self, count: int) -> Integers:
        """The best rows by vector alone, because one in another language shares no words."""
        similarities = self._scores - self._base
        pool = _top(similarities, count * POOL_RATIO)
        pool = pool[self._allowed[pool]]
        if self._vector is None or not len(pool):
            return pool[_top(similarities[pool], count)]
        return pool[_top(self._sketch.products(pool, self._vector), count)]

    def _score_words(self) -> tuple[Scores, Statistics]:
        allowed = self._allowed
        lengths = self._sketch.lengths
        count = int(np.count_nonzero(allowed))
        if self._few is None:
            total_length = max(1, self._sketch.total_length(allowed))
        else:
            total_length = max(1, int(lengths.take(self._few).sum()))
        k1, b = K1 / OCCURRENCE, B_PERCENT / 100
        common_min = max(COMMON_COUNT_MIN, count * COMMON_PERCENT // 100)
        scores, frequencies = np.zeros(self._size, dtype=np.float32), []
        for number, (slots, occurrences) in enumerate(self._postings):
            if count < self._size and not (is_allowed := allowed.take(slots)).all():
                slots, occurrences = slots[is_allowed], occurrences[is_allowed]
            frequencies.append(len(slots))
            ratios = lengths.take(slots).astype(np.float32, copy=False)
            ratios *= k1 * b * count / total_length
            ratios += k1 * (1 - b)
            np.divide(occurrences, ratios, out=ratios)
            if self._spreads and len(slots) <= common_min:
                slots, ratios = self._spread(slots, ratios)
            ratios /= ratios + 1
            rarity = inverse_document_frequency(count, frequencies[-1])
            ratios *= self.question.words.weight(number, rarity)
            np.add.at(scores, slots, ratios)
        return scores, Statistics(count, total_length, frequencies)

    def _spread(self, slots: Integers, ratios: Scores) -> tuple[Integers, Scores]:
        """Gives adjacent slots of one source the shares of a term that `Corpus` gives them.

        A slot can occur twice in the result, but only once with more than zero.
        """
        earlier = self._sketch.previous(slots)
        later = self._sketch.next(slots, self._size)
        is_turn = earlier != later
        turns, own = slots[is_turn], ratios[is_turn]
        if not len(turns):
            return slots, ratios
        earlier = earlier[is_turn]
        later = later[is_turn]
        targets = [turns]
        amounts = [own]
        for share, nearer, further in (
            (1, turns, later),
            (2 / 3, turns, earlier),
            (1 / 2, later, self._sketch.next(later, self._size)),
            (1 / 2, earlier, self._sketch.previous(earlier)),
        ):
            is_linked = nearer != further
            targets.append(further[is_linked])
            amounts.append(own[is_linked] * (share * self.config.context_percent / 100))
        reached = np.concatenate(targets)
        order = reached.argsort(kind="stable")  # it merges five nearly ascending runs
        starts = run_bounds(reached := reached.take(order))[:-1]
        reached, sums = reached[starts], np.add.reduceat(np.concatenate(amounts)[order], starts)
        sums *= self._allowed.take(reached)
        ratios[is_turn] = 0
        return np.append(slots, reached), np.append(ratios, sums)

    def _scale_words(self) -> tuple[Integers, Scores]:
        """Scales BM25 to the best match. Returns the close matches with their BM25."""
        best = float(self._base.max(initial=0))
        close = np.flatnonzero(self._base >= CLOSE_SHARE * best) if best else np.zeros(0, np.int64)
        found = close, self._base[close]
        self._base *= bool(self.config.words_weight) / (best or 1)
        return found

    def _by_words(self) -> Integers:
        """The best rows by BM25, and the newest of the close matches, such as daily readings."""
        slots, scores = self._close
        is_allowed = self._allowed[slots]
        slots, scores = slots[is_allowed], scores[is_allowed]
        newest = _top(self._sketch.created.take(slots), NEWEST_COUNT)
        return np.concatenate((slots[_top(scores, BY_WORDS_COUNT)], slots[newest]))

    def _containing(self, term_count: int) -> Integers:
        """The slots that have each of the first terms."""
        lists = sorted((slots for slots, _ in self._postings[:term_count]), key=len)
        found = lists[0] if lists else np.zeros(0, dtype=np.int64)
        for slots in lists[1:]:
            found = found[slots.take(slots.searchsorted(found), mode="clip") == found]
        return found

    def _add_bonuses(self, has_all: Integers) -> None:
        base, question, tier = self._base, self.question, 1 + self._gain
        base[has_all] += self.config.all_terms_percent / 100 + tier * question.words.is_literal
        base[self._containing(question.words.identifier_count)] += tier / 2
        if self.query.is_keyword:
            return
        if subjects := self._rows_with([term | 1 for term in question.subjects]):
            base[np.concatenate(subjects)] += SUBJECT_PERCENT / 100
        if question.periods:
            factor = 4 if question.asks_only_when and not question.words.identifier_count else 1
            base[self._sketch.dated(question.periods, self._size)] += factor * DATE_PERCENT / 100

    def _finish(self, scores: Scores) -> None:
        scores += self._lift
        scores *= self._allowed
        self._scores = scores

    def _ranked(
        self, among: Integers | None, depth: int, limit: int, with_duplicates: bool
    ) -> tuple[Integers, list[Integers], bool]:
        """The best slots in order, with at most `limit` of each organisation's statement.

        Also the slots kept of each statement that has more, and whether no other slot is left.
        """
        sketch, pool_count = self._sketch, depth * (1 if with_duplicates else POOL_RATIO)
        scores = self._scores if among is None else self._scores[among]
        while True:
            pool = _top(scores, pool_count)
            pool = pool[scores[pool] > 0]
            pool = self._sorted(pool if among is None else among[pool])
            keys = sketch.orgs[pool].astype(np.int64) << 32 | sketch.fingerprints.take(pool)
            order = keys.argsort(kind="stable")
            turns = np.empty_like(order)
            turns[order] = np.arange(len(pool)) - keys[order].searchsorted(keys[order])
            is_complete = len(pool) < pool_count
            if is_complete or with_duplicates or np.count_nonzero(turns == 0) >= depth:
                truncated = [pool[keys == key][:limit] for key in keys[turns == limit][:depth]]
                return pool[turns < limit], truncated, is_complete
            pool_count *= 8

    def _sorted(self, slots: Integers) -> Integers:
        """The slots in descending order of the second estimate."""
        scores, vector = self._scores[slots], self._vector
        if vector is not None and len(slots):
            products = self._sketch.products(slots, vector)
            scores = self._base[slots] + products * (self._gain / UNIT)
        if self._spreads:  # short turns of a conversation lose a little
            missing = np.maximum(FULL_LENGTH - self._sketch.lengths.take(slots), 0)
            missing *= self._sketch.previous(slots) != self._sketch.next(slots, self._size)
            scores -= missing * (LENGTH_PERCENT / 100 / FULL_LENGTH)
        return slots[np.argsort(-scores, kind="stable")]


def mask_of(sketch: RowSketch, row_ids: Sequence[int] | Integers, size: int) -> Mask:
    """The first `size` slots, true for these rows."""
    mask, slots = np.zeros(size, dtype=np.bool_), sketch.slots_of(row_ids)
    mask[slots[slots < size]] = True
    return mask


def of_orgs(orgs: NDArray[np.integer], is_wanted: Mask) -> Mask:
    """`is_wanted[orgs]`. For a few organisations, comparing is ten times faster."""
    numbers = np.flatnonzero(is_wanted)
    if len(numbers) > COMPARED_ORGS_MAX:
        return is_wanted.take(orgs)
    return np.isin(orgs, numbers.astype(orgs.dtype), kind="sort")


def _top(values: Scores | Integers, count: int) -> Integers:
    """The ascending indexes of the `count` highest values, with arbitrary ties."""
    if len(values) <= count:
        return np.arange(len(values))
    sample, rank = values[::SAMPLE_STEP], 2 * count // SAMPLE_STEP + 8
    if len(sample) > 4 * rank:  # a threshold from a sample is far cheaper than a full partition
        threshold = np.partition(sample, -rank)[-rank]
        above = np.flatnonzero(values > threshold)
        if len(above) >= count:
            return np.sort(above[np.argpartition(values[above], -count)[-count:]])
        tied = np.flatnonzero(values == threshold)[: count - len(above)]
        if len(above) + len(tied) == count:
            return np.sort(np.concatenate((above, tied)))
    return np.sort(np.argpartition(values, -count)[-count:])
