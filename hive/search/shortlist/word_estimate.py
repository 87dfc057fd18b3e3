"""The part of each row's estimated score that needs no vector: BM25 and the bonuses."""

from __future__ import annotations

from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.ranking import RankingConfig
from hive.search.ranking.imputation import SIMILARITY_PERCENT
from hive.search.ranking.question import Question
from hive.search.ranking.retrieval import DATE_PERCENT, SUBJECT_PERCENT
from hive.search.ranking.scoring import SIMILARITY_GAIN
from hive.search.shortlist.allowed import Allowed
from hive.search.shortlist.matches import Scores, WordMatches, intersection, summed
from hive.search.shortlist.picking import distinct, top_indexes
from hive.search.shortlist.ports import RowSketch
from hive.search.storage.catalogue import Integers

BY_WORDS_COUNT: Final = 16
"""Rows fetched for their BM25 alone. The final scores are relative to the best of them."""
NEWEST_COUNT: Final = 8
CLOSE_SHARE: Final = 0.8
"""Of the rows with this share of the best BM25, the newest are fetched."""
STEP_COUNT: Final = 4_096
"""An estimate has 16 bits. The best BM25 plus a similarity of 1 are at most so many steps."""
RANDOM_ACCESS_COST: Final = 32
"""Reading one chosen slot takes about as long as passing over this many."""
BINARY_SEARCH_COST: Final = 16
"""A binary search takes about as long as reading so many chosen slots."""
COMMON_WEIGHT_SHARE: Final = 1 / 3
"""Of the weight of all terms: the most that the `_common_terms` may have together."""

Steps = NDArray[np.uint16]


class WordEstimate:
    def __init__(
        self,
        sketch: RowSketch,
        allowed: Allowed,
        matches: WordMatches,
        question: Question,
        config: RankingConfig,
        pool_count: int,
    ) -> None:
        self._sketch = sketch
        self._allowed = allowed
        self._matches = matches
        self.gain = SIMILARITY_GAIN * config.vectors_weight / (config.words_weight or 1)
        """What a similarity of 1 is worth, in units of the best BM25."""
        self.steps = STEP_COUNT / (1 + self.gain)
        """The value of the best BM25 in `scores`."""
        self.scores: Steps = np.zeros(len(allowed.mask), dtype=np.uint16)
        """By slot. Only allowed slots have one."""
        self._reached: Integers | None = None
        """The slots with a score, unless they are so many that a pass over all is faster."""
        self.common: list[int] = []
        """See `_common_terms`."""
        self._scale = 0.0
        """Converts BM25 to `scores`."""
        self._add_bm25(matches, question, pool_count)
        self._normalise(config)
        bare = sketch.without_vectors(len(self.scores))
        self._without_vectors = bare if question.has_vector else bare[:0]
        self.bare = bare[:0]
        """The matches without a vector. `scores` assumes `SIMILARITY_PERCENT` for them."""
        self.bare_bm25 = self.scores[:0]
        self._impute(self._without_vectors)
        self._add_bonuses(matches, question, config)

    def add_common_terms(self, group: Allowed) -> None:
        """Scores the group's rows that have only `common` terms.

        The rows with other terms may all be another organisation's, ended, or copies of a few.
        """
        parts = []
        for number in self.common:
            slots = self._matches.by_term[number]
            if group.few is None or BINARY_SEARCH_COST * group.count > len(slots):
                places = np.flatnonzero(group.mask.take(slots))
            else:
                places = _places_of(group.few, slots)
            is_unscored = self.scores.take(slots.take(places)) == 0
            parts += self._matches.scored(number, places.compress(is_unscored))
        if not parts:
            return
        slots, bm25 = summed(parts)
        self.scores[slots] = np.minimum(bm25 * self._scale, self.steps)
        self._impute(intersection(slots, self._without_vectors))
        if self._reached is not None:
            self._reached = distinct([self._reached, slots])

    def among(self, group: Allowed) -> tuple[Integers | None, Steps]:
        """Slots that include all of the group's matches, and their scores. None stands for all."""
        slots = group.few if self._reached is None else group.among(self._reached)
        if slots is not None:
            return slots, self.scores.take(slots)
        return None, self.scores if group is self._allowed else self.scores * group.mask

    def best(self, group: Allowed) -> Integers:
        """The best rows by BM25, and the newest of the close matches, such as daily readings."""
        is_allowed = group.mask.take(self._close)
        slots = self._close[is_allowed]
        best = top_indexes(self._close_bm25[is_allowed], BY_WORDS_COUNT)
        newest = top_indexes(self._sketch.created.take(slots), NEWEST_COUNT)
        return np.concatenate((slots[best], slots[newest]))

    def _impute(self, without_vectors: Integers) -> None:
        """Adds the matches among these slots to `bare`. Their scores must be BM25 alone."""
        slots = without_vectors.compress(self.scores.take(without_vectors) > 0)
        bm25 = self.scores.take(slots)
        self.scores[slots] = bm25 * (1 + self.gain * SIMILARITY_PERCENT / 100)
        bare = np.concatenate((self.bare, slots))
        order = bare.argsort(kind="stable")
        self.bare = bare.take(order)
        self.bare_bm25 = np.concatenate((self.bare_bm25, bm25)).take(order)

    def _add_bm25(self, matches: WordMatches, question: Question, pool_count: int) -> None:
        """Adding into one array costs less than merging the postings."""
        scores = self.scores
        present = [number for number, slots in enumerate(matches.by_term) if len(slots)]
        limit = sum(max(1, matches.weights[number]) for number in present)
        self._scale = 0xFFFE / max(1, limit)

        def add(parts: list[tuple[Integers, Scores]]) -> None:
            for slots, amounts in parts:
                np.add.at(scores, slots, (amounts * self._scale).astype(np.uint16))

        common = [] if question.periods else _common_terms(matches, present, pool_count)
        self.common = common
        parts = [x for number in present if number not in common for x in matches.scored(number)]
        add(parts)
        postings = [matches.rewarded, *(slots for slots, _ in parts)]
        is_sparse = RANDOM_ACCESS_COST * sum(map(len, postings)) < len(scores)
        if is_sparse and not question.periods:
            self._reached = distinct(postings)
        if common:
            scores[matches.rewarded] |= 1
        for number in common:
            add(matches.scored(number, self._places_with_score(matches.by_term[number])))
        if matches.is_keyword:
            scores *= self._allowed.mask

    def _places_with_score(self, slots: Integers) -> Integers:
        reached = self._reached
        if reached is None or BINARY_SEARCH_COST * len(reached) > len(slots):
            return np.flatnonzero(self.scores.take(slots) > 0)
        return _places_of(reached, slots)

    def _normalise(self, config: RankingConfig) -> None:
        """Scales the best BM25 to `steps`."""
        scores = self.scores
        reached = slice(None) if self._reached is None else self._reached
        bm25 = scores[reached]
        best = int(bm25.max(initial=0))
        close = np.flatnonzero(bm25 > int(CLOSE_SHARE * best))
        self._close = close if self._reached is None else self._reached.take(close)
        self._close_bm25 = bm25.take(close)
        if best and config.words_weight:
            shift = int(best / self.steps).bit_length()  # far faster than a division
            scores[reached] >>= shift
            self.steps = best / (1 << shift)
            self._scale /= 1 << shift
        else:
            scores.fill(0)
            self.common = []

    def _add_bonuses(self, matches: WordMatches, question: Question, config: RankingConfig) -> None:
        words = question.words
        tier = 1 + self.gain
        for slots, bonus in (
            (matches.with_all_terms, config.all_terms_percent / 100 + tier * words.is_literal),
            (matches.with_identifiers, tier * 3 / 4),
            (matches.on_subject, SUBJECT_PERCENT / 100),
        ):
            self.scores[self._allowed.among(slots)] += round(bonus * self.steps)
        if question.periods:
            asks_only_when = question.asks_only_when and not words.identifier_count
            bonus = (4 if asks_only_when else 1) * DATE_PERCENT / 100
            is_dated = self._sketch.dated(question.periods, len(self.scores)) & self._allowed.mask
            self.scores += is_dated * np.uint16(bonus * self.steps)


def _places_of(wanted: Integers, slots: Integers) -> Integers:
    """The indexes at which the ascending `slots` have one of the `wanted`."""
    places = slots.searchsorted(wanted)
    return places.compress(slots.take(places, mode="clip") == wanted)


def _common_terms(matches: WordMatches, present: list[int], pool_count: int) -> list[int]:
    """The terms that are scored only in rows with another term or a bonus, as in MaxScore.

    They have most of the postings and little of the weight, and the others can fill the pool.
    """
    counts = matches.statistics.frequencies
    spare_weight = COMMON_WEIGHT_SHARE * sum(matches.weights[number] for number in present)
    other_count = sum(counts)
    found = []
    for number in sorted(present, key=lambda number: -counts[number]):
        spare_weight -= matches.weights[number]
        other_count -= counts[number]
        if spare_weight < 0 or other_count < pool_count or not matches.is_common(number):
            break
        found.append(number)
    return found
