"""Estimates the scores of a sketch's rows, and picks the rows that are worth fetching.

The estimate follows `retrieval`, in units of the best BM25 score. It has up to three steps:

1. Every word match gets its BM25 and its bonuses (`word_estimate`).
2. The best matches form a *pool*, whose vectors are compared with the question's.
3. If a row outside the pool could still be among the best, the sign bits of all rows give a rough
   similarity. The best rows by words and signs together then join the pool.

Step 3 reads every row, so it costs the most. The second hop is left to the final ranking.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import cached_property, partial
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.ranking import FIRST_PAGE_COUNT, RankingConfig
from hive.search.backend import Query
from hive.search.ranking.flooding import CROWD_PERCENT
from hive.search.ranking.imputation import SIMILARITY_PERCENT
from hive.search.ranking.question import Question
from hive.search.ranking.retrieval import rarity_vector
from hive.search.ranking.scoring import FULL_LENGTH, LENGTH_PERCENT, UNIT
from hive.search.shortlist.allowed import Allowed, mask_of
from hive.search.shortlist.matches import Scores, WordMatches, is_among
from hive.search.shortlist.picking import distinct, distinct_count, top_indexes, turns_of
from hive.search.shortlist.ports import RowSketch
from hive.search.shortlist.word_estimate import Steps, WordEstimate
from hive.search.storage.catalogue import Integers, Mask
from hive.search.storage.signs import Probe

POOL_RATIO: Final = 16
"""Rows that each of the steps 2 and 3 adds to the pool, for each row that is fetched."""
UNMATCHED_SIMILARITY: Final = 0.7
"""A row without any word of the question is rarely more similar to it."""
COARSE_WEIGHT: Final = 0.7
"""Discounts the similarity that a coarse probe suggests. Among many rows, its highest counts are
partly chance, and at full weight those rows would displace good word matches."""
POOL_GROWTH_MAX: Final = 32
"""The pool grows up to so many times, to make up for the places that duplicates take."""
OTHER_ORG_COUNT: Final = 16
"""Statements fetched at least of each organisation, so that none can crowd out another."""
FOLDED_DUPLICATES_COUNT: Final = 4
"""Duplicates fetched of a statement at first, if the query folds them."""


class Choice(NamedTuple):
    """Row ids to fetch. If Postgres rejects most rows of a group, better ones may be missing."""

    rows: list[int]
    groups: list[list[int]]


class _Pool(NamedTuple):
    slots: Integers
    similarities: NDArray[np.float64]
    bound: float = -math.inf
    """The score that a row outside the pool could reach by its similarity."""


class _Ranking(NamedTuple):
    slots: Integers
    truncated: list[Integers]
    """The slots kept of each statement that has more."""
    is_complete: bool
    """Whether no other slot is left."""
    settled_orgs: Integers
    """Those with a slot here. Behind a crowd, only those whose best reaches the pool's bound."""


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
        self.sketch = sketch
        self.languages = languages
        self.query = query
        self.question = question
        self.config = config
        depth_min = config.candidates_count >> (sketch.is_complete + query.is_narrowed)
        self.depth = max(2 * query.count, depth_min)
        """The statements that a shortlist should have. Exact similarities halve the margin, and so
        does a repeat for flood protection, which uses only its best hits."""
        self._size = len(allowed.mask)
        has_context = config.context_percent > 0 and allowed.has_neighbours
        self.spreads = has_context and not query.is_keyword
        context_percent = config.context_percent * self.spreads
        self.matches = WordMatches(
            sketch, allowed, question, context_percent, languages, is_keyword=query.is_keyword
        )
        self.allowed = allowed
        if query.is_keyword:
            has_all = np.zeros(self._size, dtype=np.bool_)
            has_all[self.matches.with_all_terms] = True
            self.allowed = Allowed(sketch, has_all)
        self._witnesses = list(self.matches.witnesses)
        """Slots without which the final ranking would give other bonuses or similarities."""
        self._imputed_similarity = SIMILARITY_PERCENT / 100
        """For rows without a vector. It rises to that of the most similar word match seen."""
        self._known: Scores | None = None
        """The similarity of every slot, if the backend has computed them."""
        self.vector = question.vector if question.has_vector else None
        """See `weighted_vector`."""
        if question.has_vector and has_context:
            self.vector = rarity_vector(question, self.matches.weights, question.embedder)
        self._matched = self.allowed
        """The slots that were allowed before any was rejected."""

    @cached_property
    def _words(self) -> WordEstimate:
        pool_count = self.depth * POOL_RATIO
        return WordEstimate(
            self.sketch, self._matched, self.matches, self.question, self.config, pool_count
        )

    def compare_exactly(self, row_ids: Integers, products: Scores) -> None:
        """Uses known inner products, and allows only their rows. Both are in row order."""
        self.keep_only(row_ids)
        slots = np.flatnonzero(self.allowed.mask)
        places = row_ids.searchsorted(self.sketch.rows_at(slots))
        self._known = np.zeros(self._size, dtype=np.float32)
        self._known[slots] = products[places].clip(0) / UNIT

    def keep_only(self, row_ids: Sequence[int] | Integers) -> None:
        """Allows no other rows."""
        self.allowed = self.allowed.within(mask_of(self.sketch, row_ids, self._size))

    def reject(self, row_ids: Sequence[int]) -> None:
        """Stops allowing these rows."""
        if row_ids:
            self.allowed = self.allowed.within(~mask_of(self.sketch, row_ids, self._size))

    def best(
        self, depth: int, *, with_duplicates: bool = False, among: Mask | None = None
    ) -> Choice:
        """The best `depth` statements, some of every organisation, and the best by words."""
        allowed = self.allowed if among is None else self.allowed.within(among)
        rows_at = self.sketch.rows_at
        limit = FOLDED_DUPLICATES_COUNT if self.query.folds else max(1, self.query.count)
        limit = depth if with_duplicates else limit
        org_depth = max(OTHER_ORG_COUNT, depth // 8)
        if not self.query.is_pooled:
            org_depth = max(org_depth, 2 * self.query.count)
        wanted = self.query.filter.orgs
        org_ids = list(self.sketch.org_numbers)
        waiting = {number for number, org in enumerate(org_ids) if not wanted or org in wanted}
        rank = partial(self._ranked, limit=limit, with_duplicates=with_duplicates)
        ranked, truncated, is_complete, settled_orgs = rank(allowed, depth)
        groups = [ranked[:depth] if with_duplicates else self._leading(ranked, depth)]
        # Each round serves the organisations that have enough rows among the best that are left.
        while len(ranked):
            owners = self.sketch.orgs.take(ranked)
            counts = np.bincount(owners).take(settled_orgs)
            needed_count = 1 if is_complete else min(org_depth, max(counts))
            for org in settled_orgs[counts >= needed_count].tolist():
                waiting.discard(org)
                own = ranked[owners == org]
                if len(own) < org_depth and not is_complete:
                    own, more, *_ = rank(allowed.of_orgs([org]), org_depth)
                    truncated += more
                groups.append(own[:org_depth])
            if is_complete or not waiting:
                break
            left = allowed.of_orgs(waiting)
            if left.count <= org_depth and left.few is not None:
                groups.append(left.few)
                break
            left_depth = min(depth, org_depth * len(waiting))
            ranked, more, is_complete, settled_orgs = rank(left, left_depth)
            truncated += more
        if self.question.crosses_languages:
            groups.append(self._by_similarity(allowed, depth // 2))
        chosen = {*np.concatenate([*groups, self._words.best(allowed)]).tolist(), *self._witnesses}
        groups += [copies for copies in truncated if copies[0] in chosen]
        slots = np.array(sorted(chosen), dtype=np.int64)
        return Choice(rows_at(slots).tolist(), [rows_at(group).tolist() for group in groups])

    def _leading(self, ranked: Integers, depth: int) -> Integers:
        """The first `depth` hits. If duplicates fold, those of all organisations count as one."""
        if not self.query.folds:
            return ranked[:depth]
        turns = turns_of(self.sketch.fingerprints.take(ranked))
        is_leading = (turns == 0).cumsum() <= depth
        return ranked.compress(is_leading & (turns < FOLDED_DUPLICATES_COUNT))

    def _by_similarity(self, group: Allowed, count: int) -> Integers:
        """The best rows by vector alone, because one in another language shares no words."""
        rough = self._rough_similarities(group)
        if group.few is None:
            rough *= group.mask
        pool = self._compared(self._highest(group.few, rough, count * POOL_RATIO))
        return pool.slots[top_indexes(pool.similarities, count)]

    def _ranked(self, group: Allowed, depth: int, limit: int, with_duplicates: bool) -> _Ranking:
        """The best slots in order, with at most `limit` of each organisation's statement."""
        sketch = self.sketch
        if with_duplicates:
            self._words.complete(group)
            pool = self._compared(self._highest(group.few, self._rough_scores(group), depth))
        else:
            pool = self._pool(group, depth)
        scores = self._scores(pool)
        slots = self._sorted(pool.slots, scores)
        owners = sketch.orgs.take(slots).astype(np.int64)
        keys = owners << 32 | sketch.fingerprints.take(slots)
        turns = turns_of(keys)
        truncated = [slots[keys == key][:limit] for key in keys[turns == limit][:depth]]
        is_complete = len(slots) == group.count
        if not is_complete and _has_crowd(owners):
            owners = owners[: max(1, int(np.count_nonzero(scores >= pool.bound)))]
        settled_orgs = np.flatnonzero(np.bincount(owners))
        return _Ranking(slots[turns < limit], truncated, is_complete, settled_orgs)

    def _pool(self, group: Allowed, depth: int) -> _Pool:
        """Steps 2 and 3."""
        if group.count <= depth * POOL_RATIO:
            self._words.complete(group)
            return self._compared(np.flatnonzero(group.mask) if group.few is None else group.few)
        best, least = self._statements(*self._words.among(group), depth)
        if least <= self._words.skipped_bound and len(self._words.complete(group)):
            best, _ = self._statements(*self._words.among(group), depth)
        has_all_matches = len(best) < depth * POOL_RATIO
        outside = 0 if has_all_matches else int(self._words.scores.take(best).min())
        # A rare word dominates a vector, so its rows can be far more similar than other matches.
        rare = [slots for slots in self.matches.by_term if len(slots) <= depth]
        matches = group.among(distinct([best, *rare])) if rare else best
        pool = self._compared(matches)
        if self._has_the_best(pool, outside, depth):
            return pool._replace(bound=self._unmatched_score)
        more = self._compared(self._roughly_best(group, matches, depth))
        if not len(more.slots):
            return pool
        added = self._words.scores.take(more.slots) / self._words.steps
        added += more.similarities * self._words.gain
        slots = np.concatenate((pool.slots, more.slots))
        return _Pool(slots, np.concatenate((pool.similarities, more.similarities)), added.mean())

    def _roughly_best(self, group: Allowed, known: Integers, depth: int) -> Integers:
        """Step 3: the best slots by words and signs, apart from the `known` ones."""
        words = self._words
        if group.few is not None:
            words.complete(group)
        scores = self._rough_scores(group)
        scores[known if group.few is None else group.few.searchsorted(known)] = 0
        best, least = self._statements(group.few, scores, depth)
        while words.skipped_bound and group.few is None:
            near = Allowed(self.sketch, scores >= max(1, least - words.skipped_bound))
            if not len(raised := words.complete(near)):
                break
            scores[raised] += words.scores.take(raised)
            best, least = self._statements(None, scores, depth)
        return best

    @property
    def _unmatched_score(self) -> float:
        return 0 if self.vector is None else UNMATCHED_SIMILARITY * self._words.gain

    def _has_the_best(self, pool: _Pool, outside: int, depth: int) -> bool:
        """Whether no row outside a pool of the best word matches is likely to be a hit.

        Such a row has at most the word score `outside`. It is assumed to be no more similar
        than any row in the weaker half of the pool, or `UNMATCHED_SIMILARITY` without a word.
        """
        if self.question.crosses_languages or self._known is not None or len(pool.slots) < depth:
            return False
        words = self._words
        own = words.scores.take(pool.slots) / words.steps
        weaker = pool.similarities.compress(own <= np.sort(own)[len(own) // 2])
        bound = max(outside / words.steps + weaker.max() * words.gain, self._unmatched_score)
        above = pool.slots.compress(own + pool.similarities * words.gain > bound)
        hit_count = min(self.query.count, depth // 2)
        if self.query.is_narrowed:  # flood protection uses only the best hits
            hit_count = min(hit_count, FIRST_PAGE_COUNT)
        return distinct_count(self.sketch.fingerprints.take(above)) >= hit_count

    def _rough_scores(self, group: Allowed) -> Steps:
        """For the group's `few`, or else for all slots, where those outside it have 0."""
        scores = self._rough_similarities(group)
        if group.few is not None:
            return scores + self._words.scores.take(group.few)
        scores += self._words.scores
        if not group.is_all:
            scores *= group.mask
        return scores

    def _rough_similarities(self, group: Allowed) -> Steps:
        """What similarity adds to `_rough_scores`, as the sign bits suggest it."""
        unit = self._words.steps * self._words.gain
        if self.vector is None:
            return np.ones(self._size if group.few is None else group.count, dtype=np.uint16)
        if self._known is not None:
            known = self._known if group.few is None else self._known.take(group.few)
            return (1 + known * unit).astype(np.uint16)
        probe = Probe(self.vector, is_coarse=self._is_led_by_words)
        cosine_per_bit = min(probe.cosine_per_bit, 2 / probe.bit_count)
        if self._is_led_by_words:
            cosine_per_bit *= COARSE_WEIGHT
        counts = self.sketch.equal_signs(probe, self._size, group.few)
        scaled: NDArray[np.uint16] = counts * np.uint16(max(1, round(unit * cosine_per_bit)))
        return scaled

    @property
    def _is_led_by_words(self) -> bool:
        """Whether word matches alone can fill the pool.

        A row without a match then competes only if it is very similar, which few sign bits show.
        """
        config = self.config
        if self.question.crosses_languages or config.words_weight < config.vectors_weight:
            return False
        return self.matches.stored_count >= POOL_RATIO * self.depth

    def _statements(
        self, slots: Integers | None, scores: Steps, depth: int
    ) -> tuple[Integers, int]:
        """The `_highest` slots, enough for about `POOL_RATIO` times `depth` statements.

        They come with the lowest of their scores, or with 0 if no positive score is left out.
        """
        wanted = depth * POOL_RATIO
        count = wanted
        while len(found := self._highest(slots, scores, count)) == count:
            statement_count = distinct_count(self.sketch.fingerprints.take(found))
            if statement_count >= (depth if count >= POOL_GROWTH_MAX * wanted else wanted * 2 // 3):
                places = found if slots is None else slots.searchsorted(found)
                return found, int(scores.take(places).min())
            count = min(8 * count, count * wanted // statement_count)
        return found, 0

    def _highest(self, slots: Integers | None, scores: Steps, count: int) -> Integers:
        """The slots with the highest positive scores, ascending. None stands for all slots."""
        ids_at = self.sketch.id_prefixes.take
        if slots is None:
            return top_indexes(scores, count, ids_at)
        return slots.take(top_indexes(scores, count, lambda indexes: ids_at(slots.take(indexes))))

    def _compared(self, slots: Integers) -> _Pool:
        """The ascending slots with the best similarities that the sketch has."""
        similarities = np.zeros(len(slots))
        if self._known is not None:
            similarities += self._known.take(slots)
        elif self.vector is not None and len(slots):
            similarities += self.sketch.products(slots, self.vector) / UNIT
        return _Pool(slots, similarities)

    def _scores(self, pool: _Pool) -> NDArray[np.float64]:
        slots = pool.slots
        scores: NDArray[np.float64] = self._words.scores.take(slots) / self._words.steps
        self._impute(pool, is_match=scores > 0)
        scores += pool.similarities * self._words.gain
        if self.spreads:  # short turns of a conversation lose a little
            missing = np.maximum(FULL_LENGTH - self.sketch.lengths.take(slots), 0)
            missing *= self.sketch.is_linked(slots)
            scores -= missing * (LENGTH_PERCENT / 100 / FULL_LENGTH)
        return scores

    def _sorted(self, slots: Integers, scores: NDArray[np.float64]) -> Integers:
        """The slots in descending order of their scores. Ties go to the lowest id."""
        # Two plain sorts are faster than `lexsort`.
        by_id = self.sketch.id_prefixes.take(slots).argsort()
        keys = (scores.take(by_id) * -UNIT).astype(np.int64) << 32 | np.arange(len(slots))
        keys.sort()
        return slots.take(by_id.take(keys & 0xFFFFFFFF))

    def _impute(self, pool: _Pool, is_match: Mask) -> None:
        """Raises the similarities of word matches without a vector, as `imputation` will.

        `WordEstimate` assumes `SIMILARITY_PERCENT` for them. That is too low if another word match
        is more similar. The final ranking needs that match too, so it becomes a witness.
        """
        words = self._words
        slots, similarities, _ = pool
        if not (len(words.bare) and len(slots)):
            return
        nearest = int((similarities * is_match).argmax())
        if is_match[nearest] and similarities[nearest] > self._imputed_similarity:
            self._imputed_similarity = similarities.item(nearest)
            self._witnesses.append(slots.item(nearest))
        if missing := self._imputed_similarity - SIMILARITY_PERCENT / 100:
            is_bare = is_among(slots, words.bare)
            bm25 = words.bare_bm25.take(words.bare.searchsorted(slots[is_bare]))
            similarities[is_bare] += bm25 * (missing / words.steps)


def _has_crowd(owners: Integers) -> bool:
    """Whether one or two organisations fill the first page. `flooding` then shows others' best."""
    counts = sorted(np.bincount(owners[:FIRST_PAGE_COUNT]).tolist())
    return bool(100 * sum(counts[-2:]) >= CROWD_PERCENT * sum(counts))
