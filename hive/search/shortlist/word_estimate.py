"""The part of each row's estimated score that needs no vector: BM25 and the bonuses.

It prunes as MaxScore does (Turtle and Flood, 1995). Terms are scored from the heaviest down, until
the remaining ones together could not lift a row into the pool. Those are *skipped*: they are looked
up only in rows that have another term or a bonus.

Invariant: a row's entry in `scores` is either complete, or it is 0 and its true value is at most
`skipped_bound`. A caller that needs rows down to that bound calls `complete` for them first.
Pruning therefore changes no result.
"""

from __future__ import annotations

from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.ranking import RankingConfig
from hive.search.ranking.imputation import SIMILARITY_PERCENT
from hive.search.ranking.question import Question
from hive.search.ranking.retrieval import DATE_PERCENT, SUBJECT_PERCENT
from hive.search.ranking.scoring import SIMILARITY_GAIN, nth_highest
from hive.search.shortlist.allowed import Allowed
from hive.search.shortlist.matches import WordMatches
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
        self._skipped: list[int] = []
        self.skipped_bound = 0
        """The most that the skipped terms add to a row's score."""
        self._scale = 0xFFFE / max(1, sum(max(1, matches.weights[x]) for x in matches.present))
        """Converts BM25 to 16 bits. `scores` has those values shifted right by `_shift`."""
        self._shift = 0
        bare = sketch.without_vectors(len(self.scores))
        bare = bare if question.has_vector else bare[:0]
        self._add_bm25(question, pool_count, bare)
        self._normalise(config)
        self.bare = bare.compress(self.scores.take(bare) > 0)
        """The matches without a vector. `scores` assumes `SIMILARITY_PERCENT` for them."""
        self.bare_bm25 = self.scores.take(self.bare)
        self.scores[self.bare] = self.bare_bm25 * (1 + self.gain * SIMILARITY_PERCENT / 100)
        self._add_bonuses(matches, question, config)

    def complete(self, group: Allowed) -> Integers:
        """Scores the group's rows that have only skipped terms, and returns those slots."""
        unscored = []
        for number in self._skipped:
            slots = self._matches.by_term[number]
            if group.few is None or BINARY_SEARCH_COST * group.count > len(slots):
                places = np.flatnonzero(group.mask.take(slots))
            else:
                places = _places_of(group.few, slots)
            unscored.append((number, places.compress(self.scores.take(slots.take(places)) == 0)))
        added = [slots for number, places in unscored for slots in self._add(number, places)]
        if not added:
            return self.bare[:0]
        slots = distinct(added)
        self.scores[slots] >>= self._shift
        slots = slots.compress(self.scores.take(slots) > 0)
        if self._reached is not None:
            self._reached = distinct([self._reached, slots])
        return slots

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

    def _add(self, number: int, places: Integers | None = None) -> list[Integers]:
        """Adds a term's BM25, which costs less than merging postings. Returns the slots reached."""
        parts = self._matches.scored(number, places)
        for slots, amounts in parts:
            np.add.at(self.scores, slots, (amounts * self._scale).astype(np.uint16))
        return [slots for slots, _ in parts]

    def _add_bm25(self, question: Question, pool_count: int, bare: Integers) -> None:
        matches = self._matches
        waiting = sorted(matches.present, key=matches.weights.__getitem__)
        postings = [matches.rewarded]
        while waiting:
            number = waiting.pop()
            postings += self._add(number)
            # A date's bonus can go to any row.
            if not question.periods and self._can_skip(waiting, number, pool_count):
                break
        self._skipped = waiting
        self.skipped_bound = self._bound_of(waiting)
        if waiting:
            postings.append(bare)
        is_sparse = RANDOM_ACCESS_COST * sum(map(len, postings)) < len(self.scores)
        if is_sparse and not question.periods:
            self._reached = distinct(postings)
        # The bonuses and the assumed similarity could lift these rows above the bound.
        favoured = distinct([matches.rewarded, bare]) if waiting else bare
        found = [self._places_to_score(matches.by_term[number], favoured) for number in waiting]
        for number, places in zip(waiting, found, strict=True):
            self._add(number, places)
        if matches.is_keyword:
            self.scores *= self._allowed.mask

    def _can_skip(self, numbers: list[int], last: int, pool_count: int) -> bool:
        """Whether enough rows of the `last` term already outscore any row with only these terms."""
        matches = self._matches
        if not numbers or any(map(matches.spreads, numbers)):
            return False
        if min(len(matches.by_term[number]) for number in (last, *numbers)) <= pool_count:
            return False
        reached = self.scores.take(matches.by_term[last]).astype(np.int32)
        least = min(nth_highest(reached, pool_count), int(CLOSE_SHARE * reached.max()))
        return self._bound_of(numbers) < least

    def _bound_of(self, numbers: list[int]) -> int:
        return sum(int(self._matches.bound(number) * self._scale) + 1 for number in numbers)

    def _places_to_score(self, slots: Integers, favoured: Integers) -> Integers:
        """The indexes of a skipped term's slots that have a score or are favoured."""
        reached = self._reached
        if reached is not None and BINARY_SEARCH_COST * len(reached) <= len(slots):
            return _places_of(reached, slots)
        is_wanted = self.scores.take(slots) > 0
        is_wanted[_places_of(favoured, slots)] = True
        return np.flatnonzero(is_wanted)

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
            self._shift = int(best / self.steps).bit_length()  # far faster than a division
            scores[reached] >>= self._shift
            self.steps = best / (1 << self._shift)
            self.skipped_bound >>= self._shift
        else:
            scores.fill(0)
            self._skipped = []
            self.skipped_bound = 0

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
