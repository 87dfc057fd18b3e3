"""Estimates the score of every row in the sketch, and picks the rows that are worth fetching.

The estimate follows `retrieval`, in units of the best BM25 score. BM25 and the bonuses are computed
for every match. Similarity is estimated twice: for all rows from their sign
bits, and for the best of them by `RowSketch.products`. Words also count for adjacent rows of one
source. The second hop is left to the final ranking.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.ranking import RankingConfig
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
    FULL_LENGTH,
    LENGTH_PERCENT,
    MASK_BITS,
    SIMILARITY_GAIN,
    UNIT,
)
from hive.search.shortlist.matches import Scores, WordMatches, intersection, is_among
from hive.search.shortlist.picking import distinct_count, top_indexes, turns_of
from hive.search.shortlist.ports import RowSketch
from hive.search.storage.catalogue import Integers, Mask
from hive.search.storage.contents import Scalar
from hive.search.storage.signs import Probe

POOL_RATIO: Final = 16
"""Rows that get the second estimate, for each row that is fetched."""
PROMPT_POOL_RATIO: Final = 48
"""`context` compares each hit with all others, so even a missing last hit can change its choice."""
COARSE_WEIGHT: Final = 0.7
"""Discounts the similarity that a coarse probe suggests. Among many rows, its highest counts are
partly chance, and at full weight those rows would displace good word matches."""
POOL_GROWTH_MAX: Final = 32
"""The pool grows up to so many times, to make up for the places that duplicates take."""
OTHER_ORG_COUNT: Final = 16
"""Statements fetched at least of each organisation, so that none can crowd out another."""
BY_WORDS_COUNT: Final = 16
"""Rows fetched for their BM25 alone. The final scores are relative to the best of them."""
NEWEST_COUNT: Final = 8
CLOSE_SHARE: Final = 0.8
"""Of the rows with this share of the best BM25, the newest are fetched."""
FOLDED_DUPLICATES_COUNT: Final = 4
"""Duplicates fetched of a statement at first, if the query folds them."""
STEP_COUNT: Final = 4_096
"""The first estimate has 16 bits. The best BM25 plus a similarity of 1 are at most so many."""
RANDOM_ACCESS_COST: Final = 32
"""Reading one chosen slot takes about as long as passing over this many."""
COMPARED_ORGS_MAX: Final = 8


class Choice(NamedTuple):
    """Row ids to fetch. If Postgres rejects most rows of a group, better ones may be missing."""

    rows: list[int]
    groups: list[list[int]]


class Allowed(NamedTuple):
    """The slots that a query may return, with what does not depend on the question."""

    mask: Mask
    """`keep_only`, `reject` and `compare_exactly` change it."""
    row_count: int
    few: Integers | None
    """The slots, if there are so few that passes over all slots would be wasteful."""
    total_length: int
    has_neighbours: bool

    @classmethod
    def of(cls, sketch: RowSketch, mask: Mask) -> Allowed:
        count = int(np.count_nonzero(mask))
        few = np.flatnonzero(mask) if 8 * count < len(mask) else None
        length = sketch.total_length(mask) if few is None else int(sketch.lengths.take(few).sum())
        return cls(mask, count, few, max(1, length), sketch.has_neighbours(mask))


class Estimate:
    """One question put to the `allowed` slots of a sketch."""

    def __init__(
        self,
        sketch: RowSketch,
        allowed: Allowed,
        query: Query,
        question: Question,
        config: RankingConfig,
        languages: list[str] | None = None,
    ) -> None:
        """An exact answer needs `languages_in` all rows: a variant's hash can collide in any."""
        self.languages = languages
        self.query = query
        self.question = question
        self.config = config
        self.depth = max(2 * query.count, config.candidates_count // (1 + sketch.is_complete))
        """The statements that a shortlist should have. Exact similarities halve the margin."""
        self._sketch = sketch
        self._allowed = allowed.mask
        self._size = len(allowed.mask)
        self._gain = SIMILARITY_GAIN * config.vectors_weight / (config.words_weight or 1)
        self._steps = STEP_COUNT / (1 + self._gain)
        """What the best BM25 adds to the first estimate."""
        self._vector: NDArray[np.int8] | None = None
        """The vector for the second estimate, if the first is not exact already."""
        self._slots_by_term: dict[int, Integers] = {}
        self._few = allowed.few
        has_context = config.context_percent > 0 and allowed.has_neighbours
        self.spreads = has_context and not query.is_keyword
        context_percent = config.context_percent * self.spreads
        matches = WordMatches(
            sketch,
            allowed.mask,
            allowed.row_count,
            allowed.total_length,
            question,
            context_percent,
            languages,
        )
        self.matches = matches
        self.statistics = matches.statistics
        self._witnesses: list[int] = []
        """Slots without which the final ranking would give other bonuses or similarities."""
        self._imputed_similarity = SIMILARITY_PERCENT / 100
        """For rows without a vector. It rises to that of the most similar word match seen."""
        self._find_bonuses(matches)
        self._dated = sketch.dated(question.periods, self._size) if question.periods else None
        asks_only_when = question.asks_only_when and not question.words.identifier_count
        self._date_bonus = (4 if asks_only_when else 1) * DATE_PERCENT / 100
        self._scores = np.zeros(0, dtype=np.uint16)
        """The first estimate of the `_few`, or else of all slots. Only allowed slots have one."""
        self.vector = question.vector if question.has_vector else None
        """See `weighted_vector`."""
        if question.has_vector and has_context:
            self.vector = rarity_vector(question, matches.weights, question.embedder)

    def compare(self) -> None:
        """Makes the first estimate, with the similarity to `vector` that the sign bits suggest."""
        self._vector = self.vector
        self._score_words()
        is_allowed = self._allowed if self._few is None else np.ones(len(self._few), np.bool_)
        if self.vector is None:
            self._finish(is_allowed.astype(np.uint16))
            return
        probe = Probe(self.vector, is_coarse=self._is_led_by_words)
        counts = self._sketch.equal_signs(probe, self._size, self._few) * is_allowed.view(np.uint8)
        np.maximum(counts, is_allowed.view(np.uint8), out=counts)
        cosine_per_bit = min(probe.cosine_per_bit, 2 / probe.bit_count)
        if self._is_led_by_words:
            cosine_per_bit *= COARSE_WEIGHT
        self._finish(counts * np.uint16(max(1, round(self._steps * self._gain * cosine_per_bit))))

    @property
    def _is_led_by_words(self) -> bool:
        """Whether word matches alone can fill the pool.

        A row without a match then competes only if it is very similar, which few sign bits show.
        """
        config = self.config
        if self.question.crosses_languages or config.words_weight < config.vectors_weight:
            return False
        return self.matches.stored_count >= POOL_RATIO * self.depth

    def compare_exactly(self, row_ids: Integers, products: Scores) -> None:
        """Uses known inner products instead, and allows only their rows. Both are in row order."""
        self._score_words()
        self._allowed &= mask_of(self._sketch, row_ids, self._size)
        slots = np.flatnonzero(self._allowed)
        self._few = slots
        known = products[row_ids.searchsorted(self._sketch.rows_at(slots))]
        self._finish((1 + known.clip(0) * (self._steps * self._gain / UNIT)).astype(np.uint16))

    def keep_only(self, row_ids: Sequence[int] | Integers) -> None:
        """Allows no other rows."""
        self._allowed &= mask_of(self._sketch, row_ids, self._size)
        self._scores *= self._estimated(self._allowed)

    def reject(self, row_ids: Sequence[int]) -> None:
        """Stops allowing these rows."""
        if row_ids:
            self._allowed[self._sketch.slots_of(row_ids)] = False
            self._scores *= self._estimated(self._allowed)

    def pass_over(self, slots: Mask) -> None:
        """Leaves these slots out of `best`, but not out of `linked`."""
        self._scores[self._estimated(slots)] = 0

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
        ranked, truncated, is_complete = self._ranked(None, depth, limit, with_duplicates)
        groups = [ranked[:depth] if with_duplicates else self._leading(ranked, depth)]
        # Each round serves the organisations that have enough rows among the best that are left.
        while len(ranked):
            owners = orgs[ranked]
            counts = np.bincount(owners)
            for org in np.flatnonzero(
                counts >= (1 if is_complete else min(org_depth, max(counts)))
            ):
                own, is_waiting[org] = ranked[owners == org], False
                if len(own) < org_depth and not is_complete:
                    theirs = np.flatnonzero(self._estimated(orgs) == int(org))
                    own, more, _ = self._ranked(theirs, org_depth, limit, with_duplicates)
                    truncated += more
                groups.append(own[:org_depth])
            if is_complete or not is_waiting.any():
                break
            left = np.flatnonzero(of_orgs(self._estimated(orgs), is_waiting))
            ranked, more, is_complete = self._ranked(left, depth, limit, with_duplicates)
            truncated += more
        if self.question.crosses_languages:
            groups.append(self._by_similarity(depth // 2))
        chosen = {*np.concatenate([*groups, self._by_words()]).tolist(), *self._witnesses}
        groups += [copies for copies in truncated if copies[0] in chosen]
        slots = np.array(sorted(chosen), dtype=np.int64)
        return Choice(rows_at(slots).tolist(), [rows_at(group).tolist() for group in groups])

    def _leading(self, ranked: Integers, depth: int) -> Integers:
        """The first `depth` hits. If duplicates fold, those of all organisations count as one."""
        if not self.query.folds:
            return ranked[:depth]
        turns = turns_of(self._sketch.fingerprints.take(ranked))
        is_leading = (turns == 0).cumsum() <= depth
        return ranked.compress(is_leading & (turns < FOLDED_DUPLICATES_COUNT))

    def rare_names(self, names: list[list[int]], orgs: list[bytes]) -> list[list[int]]:
        """For each row and its organisation: those of its names that the second hop can follow."""
        names = [[name for name in own if not name & 1] for own in names]
        self._slots_with([name for own in names for name in own])
        return [
            [name for name in own if self._is_rare(self._slots_by_term[name], org)]
            for own, org in zip(names, orgs, strict=True)
        ]

    def likely_links(
        self, names: list[list[int]], orgs: list[bytes], fingerprints: list[int]
    ) -> list[int]:
        """`linked` for the names of the likely seeds and the likely candidates, in one lookup."""
        self._slots_with([*(name for own in names for name in own if not name & 1), *fingerprints])
        rare = [name for own in self.rare_names(names, orgs) for name in own]
        # A row whose subject is a name also has that name, so it needs no lookup of its own.
        self._slots_by_term.update((name | 1, self._slots_by_term[name]) for name in rare)
        return self.linked([*rare, *fingerprints])

    def _is_rare(self, slots: Integers, org: bytes) -> bool:
        """Only the organisation's own mentions can make a name too common."""
        sketch = self._sketch
        if len(slots) <= NAME_ROWS_MAX:
            return len(slots) > 1
        sample = slots[: 2 * NAME_MENTIONS_MAX]
        if len(sample) < len(slots) and not self._is_rare(sample, org):
            return False
        own = slots[
            self._allowed.take(slots) & (sketch.orgs.take(slots) == sketch.org_numbers[org])
        ]
        if len(own) > NAME_MENTIONS_MAX:
            return False
        if not sketch.is_complete:  # some of the statements may have been replaced
            return True
        return len(set(sketch.fingerprints.take(own).tolist())) <= NAME_ROWS_MAX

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
        return [slots[self._allowed.take(slots)] for slots in self._slots_with(terms) if len(slots)]

    def _slots_with(self, terms: list[int]) -> list[Integers]:
        """The slots with each term, allowed or not. A term of one row links nothing."""
        known = self._slots_by_term
        if missing := [term for term in terms if term not in known]:
            found = self._sketch.postings(missing, self._size, rows_min=2)
            known.update((term, slots) for term, (slots, _) in zip(missing, found, strict=True))
        return [known[term] for term in terms]

    def _by_similarity(self, count: int) -> Integers:
        """The best rows by vector alone, because one in another language shares no words."""
        similarities = self._scores - np.minimum(self._estimated(self._base), self._scores)
        if self._vector is None:
            return self._slots_at(top_indexes(similarities, count))
        pool = self._slots_at(top_indexes(similarities, count * POOL_RATIO))
        if not len(pool):
            return pool
        return pool[top_indexes(self._sketch.products(pool, self._vector), count)]

    def _find_bonuses(self, matches: WordMatches) -> None:
        words = self.question.words
        has_all = matches.with_terms(range(len(words.terms)))
        subjects = has_all[:0] if self.query.is_keyword else self._with_subject_bonus(matches)
        if self.query.is_keyword:
            self._allowed = np.zeros(self._size, dtype=np.bool_)
            self._allowed[has_all] = True
            self._few = has_all
        tier = 1 + self._gain
        self._bonuses = [
            (has_all, self.config.all_terms_percent / 100 + tier * words.is_literal),
            (matches.with_terms(range(words.identifier_count)), tier * 3 / 4),
            (subjects, SUBJECT_PERCENT / 100),
        ]
        self.rewarded = np.concatenate([slots for slots, _ in self._bonuses])
        """The slots with a bonus for their words. Some are repeated."""

    def _score_words(self) -> None:
        """Sets `_base`: every slot's BM25 and bonuses, in steps."""
        base = self._bm25()
        postings = [slots for slots, _ in self.matches.scored]
        reached: Integers | slice = slice(None)
        if postings and RANDOM_ACCESS_COST * sum(map(len, postings)) < self._size:
            reached = np.concatenate(postings)
        bm25 = base[reached]
        best = int(bm25.max(initial=0))
        close = np.flatnonzero(bm25 > int(CLOSE_SHARE * best))
        if not isinstance(reached, slice):
            close = np.unique(reached.take(close))
        self._close = close, base.take(close)
        if best and self.config.words_weight:
            shift = int(best / self._steps).bit_length()  # far faster than a division
            base[reached] >>= shift
            self._steps = best / (1 << shift)
        else:
            base.fill(0)
        if self.question.has_vector:
            parts = (slots[self._sketch.lacks_vector(slots)] for slots in postings)
            bare = np.concatenate([close[:0], *parts])
            self._bare = bare, base.take(bare)
            base[bare] = base.take(bare) * (1 + self._gain * SIMILARITY_PERCENT / 100)
        for slots, bonus in self._bonuses:
            base[slots] += round(bonus * self._steps)
        if self._dated is not None:
            base += (self._dated & self._allowed) * np.uint16(self._date_bonus * self._steps)
        self._base = base

    def _bm25(self) -> NDArray[np.uint16]:
        """By slot, scaled to fit. Adding into one array costs less than merging the postings."""
        found = np.zeros(self._size, dtype=np.uint16)
        weights = zip(self.matches.weights, self.statistics.frequencies, strict=True)
        limit = sum(max(1, weight) for weight, frequency in weights if frequency)
        for slots, amounts in self.matches.scored:
            np.add.at(found, slots, (amounts * (0xFFFF / limit)).astype(np.uint16))
        if self.query.is_keyword:
            found *= self._allowed
        return found

    def _with_subject_bonus(self, matches: WordMatches) -> Integers:
        """The rows about a subject of the question, and those with more of its terms than these."""
        subjects = matches.subjects
        theirs = []
        others = []
        for number, slots in enumerate(matches.by_term if len(subjects) else ()):
            having = subjects[is_among(subjects, slots)]
            if len(having) and number < MASK_BITS:
                theirs.append(number)
                self._witnesses.append(having.item(-1))
            else:
                others.append(slots)
        equal = matches.with_terms(theirs)
        return np.concatenate([subjects, *(intersection(equal, slots) for slots in others)])

    def _by_words(self) -> Integers:
        """The best rows by BM25, and the newest of the close matches, such as daily readings."""
        slots, scores = self._close
        is_allowed = self._allowed[slots]
        slots, scores = slots[is_allowed], scores[is_allowed]
        newest = top_indexes(self._sketch.created.take(slots), NEWEST_COUNT)
        return np.concatenate((slots[top_indexes(scores, BY_WORDS_COUNT)], slots[newest]))

    def _finish(self, scores: NDArray[np.uint16]) -> None:
        """Adds `_base` to the similarities of the `_few`, or else of all slots."""
        scores += self._estimated(self._base)
        self._scores = scores

    def _estimated(self, column: NDArray[Scalar]) -> NDArray[Scalar]:
        """The values of a column that correspond to `_scores`."""
        return column if self._few is None else column.take(self._few)

    def _slots_at(self, indexes: Integers) -> Integers:
        """The slots of these indexes into `_scores`."""
        return indexes if self._few is None else self._few.take(indexes)

    def _ranked(
        self, among: Integers | None, depth: int, limit: int, with_duplicates: bool
    ) -> tuple[Integers, list[Integers], bool]:
        """The best slots in order, with at most `limit` of each organisation's statement.

        Also the slots kept of each statement that has more, and whether no other slot is left.
        `among` are indexes into `_scores`; None stands for all.
        """
        sketch = self._sketch
        pool, is_complete = self._pool(among, depth, with_duplicates)
        pool = self._sorted(pool)
        keys = sketch.orgs.take(pool).astype(np.int64) << 32 | sketch.fingerprints.take(pool)
        turns = turns_of(keys)
        truncated = [pool[keys == key][:limit] for key in keys[turns == limit][:depth]]
        return pool[turns < limit], truncated, is_complete

    def _pool(
        self, among: Integers | None, depth: int, with_duplicates: bool
    ) -> tuple[Integers, bool]:
        """The best slots by the first estimate, ascending, and whether no other slot is left."""
        sketch = self._sketch
        scores = self._scores if among is None else self._scores.take(among)

        def slots_at(indexes: Integers) -> Integers:
            return self._slots_at(indexes if among is None else among.take(indexes))

        def ids_at(indexes: Integers) -> Integers:
            return sketch.id_prefixes.take(slots_at(indexes))

        wanted = depth if with_duplicates else depth * self._pool_ratio
        count = wanted
        while True:
            pool = slots_at(top_indexes(scores, count, ids_at))
            if len(pool) < count or with_duplicates:
                return pool, len(pool) < count
            statement_count = distinct_count(sketch.fingerprints.take(pool))
            if statement_count >= (depth if count >= POOL_GROWTH_MAX * wanted else wanted * 2 // 3):
                return pool, False
            count = min(8 * count, count * wanted // statement_count)

    @property
    def _pool_ratio(self) -> int:
        """A larger pool needs whole vectors to help. Flood protection uses only its best hits."""
        if self.query.is_for_prompt and self._sketch.is_complete and not self.query.is_narrowed:
            return PROMPT_POOL_RATIO
        return POOL_RATIO

    def _sorted(self, slots: Integers) -> Integers:
        """The slots in descending order of the second estimate. Ties go to the lowest id."""
        if self._vector is not None and len(slots):
            scores = self._base.take(slots) / self._steps
            similarities = self._sketch.products(slots, self._vector) / UNIT
            self._impute(slots, similarities, is_match=scores > 0)
            scores += similarities * self._gain
        else:
            indexes = slots if self._few is None else self._few.searchsorted(slots)
            scores = self._scores.take(indexes) / self._steps
        if self.spreads:  # short turns of a conversation lose a little
            missing = np.maximum(FULL_LENGTH - self._sketch.lengths.take(slots), 0)
            missing *= self._sketch.is_linked(slots)
            scores -= missing * (LENGTH_PERCENT / 100 / FULL_LENGTH)
        # Two plain sorts are faster than `lexsort`.
        by_id = self._sketch.id_prefixes.take(slots).argsort()
        keys = (scores.take(by_id) * -UNIT).astype(np.int64) << 32 | np.arange(len(slots))
        keys.sort()
        return slots.take(by_id.take(keys & 0xFFFFFFFF))

    def _impute(self, slots: Integers, similarities: NDArray[np.float64], is_match: Mask) -> None:
        """Raises the `similarities` of word matches without a vector, as `imputation` will.

        `_base` assumes `SIMILARITY_PERCENT` for them. That is too low if another word match is more
        similar. The final ranking needs that match too, so it becomes a witness.
        """
        bare, bm25 = self._bare
        if not len(bare):
            return
        nearest = int((similarities * is_match).argmax())
        if is_match[nearest] and similarities[nearest] > self._imputed_similarity:
            self._imputed_similarity = similarities.item(nearest)
            self._witnesses.append(slots.item(nearest))
        if missing := self._imputed_similarity - SIMILARITY_PERCENT / 100:
            is_pooled = is_among(bare, slots)
            places = slots.searchsorted(bare[is_pooled])
            similarities[places] += bm25[is_pooled] * (missing / self._steps)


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
