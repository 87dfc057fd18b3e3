"""Turns the rows of a corpus into candidates. Both backends and federation merging run this.

1. Words and vectors give each row a score (`scoring`).
2. A row gains if the question names its subject, or the period in which it was written.
3. The second hop raises a few rows that share a rare name with one of the best.
4. Each organisation contributes its best rows, one for each distinct statement.

All arithmetic is in integers, so every node gets the same candidates.
"""

from __future__ import annotations

from collections import Counter
from functools import partial
from math import isqrt
from operator import attrgetter
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.ranking import CLOSE_PERCENT, DUPLICATE_COUNT_MAX, Candidate, Duplicate
from hive.search.backend import Query
from hive.search.embedders.static import Embedder, StaticEmbedder
from hive.search.ranking.imputation import impute
from hive.search.ranking.question import STRONG_PERCENT, Question, reference_ms
from hive.search.ranking.scoring import Corpus, WordScores, nth_highest
from hive.search.storage.catalogue import FOREVER, Integers, Mask

# Bonuses, in per cent of the best BM25 score.
SUBJECT_PERCENT: Final = 45
DATE_PERCENT: Final = 90

SEED_COUNT: Final = 3
HOP_PERCENT: Final = 50
"""The share of its seed's score that a row gains through the strongest link."""
SHARED_NAME_PERCENT: Final = 70
"""The strength of a name that two rows share. A name that is the other row's subject has 100."""
NAME_ROWS_MAX: Final = 10
"""A name in more statements than this links nothing."""
NAME_MENTIONS_MAX: Final = 100
RAISED_COUNT_MAX: Final = 4
OTHERS_COUNT: Final = RAISED_COUNT_MAX + 3
UPCOMING_BIT: Final = 1 << 32
"""Outside the low half of a fingerprint, by which duplicates are looked up."""
BLOCK_COUNT: Final = 128
FRONT_COUNT: Final = 24
"""At least this many rows reach the score from which the best are sought first."""


def rank_all(
    corpus: Corpus, query: Query, question: Question, similarity_min: int
) -> list[Candidate]:
    """The candidates, from an exact score for every row."""
    words = corpus.score_words(question.words, with_context=not query.is_keyword)
    if question.has_vector:
        vector = weighted_vector(corpus, question, words, question.embedder)
        similarities = corpus.similarities(vector)
    else:
        similarities = np.zeros(len(corpus.visible), dtype=np.int32)
    return Retrieval(corpus, query, question, words, similarities, similarity_min).candidates()


def weighted_vector(
    corpus: Corpus, question: Question, words: WordScores, embedder: Embedder
) -> NDArray[np.int8]:
    """The vector to compare with. In conversations it weights the query's words by rarity."""
    assert question.vector is not None
    if not corpus.has_context:
        return question.vector
    return rarity_vector(question, words.weights, embedder)


def rarity_vector(question: Question, rarities: list[int], embedder: Embedder) -> NDArray[np.int8]:
    """The question's vector with each term weighted, if the model can do that."""
    assert question.vector is not None
    if not (isinstance(embedder, StaticEmbedder) and question.has_vector):
        return question.vector
    weights = dict(zip(question.words.terms, rarities, strict=True))
    weighted = {word: weights[term] for word, term in question.word_terms if term in weights}
    return embedder.embed_weighted(weighted) if weighted else question.vector


class Retrieval:
    """One question put to one corpus. `similarities` are 0 in a keyword search."""

    def __init__(
        self,
        corpus: Corpus,
        query: Query,
        question: Question,
        words: WordScores,
        similarities: NDArray[np.int32],
        similarity_min: int,
    ) -> None:
        self._corpus, self._query, self._question, self._words = corpus, query, question, words
        flags = np.zeros((3, len(corpus.visible)), dtype=np.bool_)
        self._is_ended, self._is_dated, self._is_subject = flags[0], flags[1], flags[2]
        self._has_ended = corpus.first_end_ms <= question.at_ms
        if self._has_ended:
            self._is_ended = corpus.times[2] <= question.at_ms
        self._floor: int | None = None
        self._sponsors: dict[int, int] = {}
        """The seed of each row that the second hop raised."""
        self.followed: list[int] = []
        """The terms by which further rows could be linked to the candidates."""
        imputed = impute(corpus, question, words, similarities)
        self._scores = corpus.blend(*imputed, with_length=not query.is_keyword)
        self._eligible = words.has_all
        if not query.is_keyword:
            self._eligible = similarities >= similarity_min
            if not corpus.is_all_visible:
                self._eligible &= corpus.visible
            self._eligible |= words.scores > 0
            self._eligible |= words.matched > 0
            self._reward_subjects()
            self._reward_dates()
            if len(question.text.split()) > 1 and not question.asks_only_when:
                self._hop()
        corpus.reward_literal(self._scores, words)

    def candidates(self, leader_count: int = 1) -> list[Candidate]:
        """Each organisation's best current rows and best ended rows, best first.

        A pooled query also gets the best rows outside the `leader_count` leading organisations.
        """
        corpus, query = self._corpus, self._query
        is_shared = len(corpus.org_ids) > 1
        chosen = [] if is_shared else self._leading(None, query.count)
        groups = [self._current()] if is_shared else []
        if self._has_ended:
            groups.append((self._eligible & self._is_ended).nonzero()[0])
        for positions in filter(len, groups):
            orgs = corpus.orgs.take(positions)
            present = np.bincount(orgs).nonzero()[0].tolist()
            if query.is_pooled and len(present) > 1:
                best = self._leading(positions, query.count)
                chosen += best + self._of_others(positions, orgs, best, leader_count)
            else:
                for org in present:
                    chosen += self._leading(positions[orgs == org], query.count)
        found = self._describe(np.array(list(dict.fromkeys(chosen)), dtype=np.int64))
        found.sort(key=attrgetter("delta_id"))  # it decides ties
        return sorted(found, key=attrgetter("score"), reverse=True)

    def _current(self, score_min: int | None = None) -> Integers:
        """The eligible positions that have not ended, optionally only those with such a score."""
        wanted = self._eligible > self._is_ended if self._has_ended else self._eligible
        if score_min is None:
            return wanted.nonzero()[0]
        positions: Integers = (self._scores >= score_min).nonzero()[0]
        return positions[wanted.take(positions)]

    def _best_current(self, count: int, *, is_distinct: bool = True) -> list[int]:
        """`_best` of `_current`. The rows above any score are the start of the ranking, so it
        first tries a score that few reach, which it finds from the highest of each block."""
        scores = self._scores
        if count < FRONT_COUNT and len(scores) >= 4 * BLOCK_COUNT:
            if self._floor is None:
                blocks = scores[len(scores) % BLOCK_COUNT :].reshape(BLOCK_COUNT, -1)
                self._floor = nth_highest(np.maximum.reduce(blocks, axis=1), FRONT_COUNT)
            best = self._best(self._current(self._floor), count, is_distinct=is_distinct)
            if len(best) == count:
                return best
        return self._best(self._current(), count, is_distinct=is_distinct)

    def _leading(self, positions: Integers | None, count: int) -> list[int]:
        """None stands for all of `_current`."""
        if positions is None:
            best = self._best_current(count, is_distinct=self._query.folds)
        else:
            best = self._best(positions, count, is_distinct=self._query.folds)
        return best + self._newest_close(positions, best) if len(best) == count else best

    def _of_others(
        self, positions: Integers, orgs: NDArray[np.int32], best: list[int], leader_count: int
    ) -> list[int]:
        """The best rows outside the leading organisations, and the best row of each absent one."""
        corpus, scores = self._corpus, self._scores[positions]
        owners = [corpus.org_ids[org] for org in corpus.orgs[best].tolist()]
        found: list[int] = []
        is_outside = np.ones(len(positions), dtype=np.bool_)
        for leader, _ in Counter(owners).most_common(leader_count):
            is_outside &= orgs != corpus.org_ids.index(leader)
            found += self._best(positions[is_outside], OTHERS_COUNT, is_distinct=self._query.folds)
        present = set(corpus.orgs.take(best + found).tolist())
        if len(present) == len(corpus.org_ids):
            return found
        highest = np.full(len(corpus.org_ids), -1, dtype=scores.dtype)
        np.maximum.at(highest, orgs, scores)
        tops = positions[scores == highest[orgs]]
        owned: dict[int, list[int]] = {}
        for org, at in zip(corpus.orgs[tops].tolist(), tops.tolist(), strict=True):
            if org not in present:
                owned.setdefault(org, []).append(at)
        return found + [min(tied, key=corpus.delta_id) for tied in owned.values()]

    def _reward_subjects(self) -> None:
        spans, rewarded = self._question.subjects, []
        for term, rows in self._corpus.rows_with([term | 1 for term in spans]).items():
            self._is_subject[rows] = True
            if self._question.marks_name(*spans[term & ~1]):
                rewarded.append(rows)
        if not rewarded:
            return
        rows, masks = np.concatenate(rewarded), self._words.masks
        # Readings that all start with "Pump 7" must not outrank a note with more of the question.
        if theirs := np.bitwise_or.reduce(masks.take(rows)):
            fuller = (self._words.matched > int(theirs).bit_count()).nonzero()[0]
            rows = np.append(rows, fuller[masks.take(fuller) & theirs == theirs])
        self._scores[rows] += self._corpus.bonus(SUBJECT_PERCENT)

    def _reward_dates(self) -> None:
        corpus, question = self._corpus, self._question
        if not question.periods:
            return
        created, begun, ended = corpus.times
        is_dated, now_ms = self._is_dated, reference_ms(self._query)
        for _, since_ms, until_ms in question.periods:
            is_dated |= (since_ms <= created) & (created <= until_ms)
            # A memory also belongs to a period when it became true, or was still true.
            was_true = (begun <= until_ms) & (ended > since_ms)
            was_bounded = (ended <= now_ms) & ((begun > -FOREVER) | (created > ended))
            is_dated |= was_true & ((begun >= since_ms) | was_bounded)
            if until_ms < now_ms:  # what held then is the answer, although it has ended since
                self._is_ended &= ~(was_true & was_bounded)
        is_dated &= corpus.visible
        bonus = corpus.bonus(DATE_PERCENT)
        bonus *= 4 if question.asks_only_when and not question.words.identifier_count else 1
        rewarded = self._is_dated
        if all(each.is_doubtful for each in question.periods) and not question.asks_only_when:
            rewarded = rewarded | self._better_than_dated()
        self._scores[rewarded] += bonus
        self._eligible |= self._is_dated

    def _better_than_dated(self) -> Mask:
        """The rows with the best match's query terms, unless a row of the period has them too."""
        masks = self._words.masks
        best = self._corpus.top(self._scores, self._current(), 1)
        needed = masks.item(best[0]) if best else 0
        equal: Mask = masks & needed == needed
        return np.zeros_like(equal) if (equal & self._is_dated).any() else equal

    def _hop(self) -> None:
        """Raises rows that share a rare name with a seed.

        A row never passes its seed, and few are raised, so a planted seed cannot fill a page.
        """
        corpus, scores = self._corpus, self._scores
        seeds = self._best_current(SEED_COUNT)
        asked = self._question.subjects
        names = [
            [term for term in own if not term & 1 and term not in asked]
            for own in corpus.linking_names(seeds)
        ]
        self.followed = [term | odd for each in names for term in each for odd in (0, 1)]
        if not (rows := corpus.rows_with(self.followed[::2], count_min=2)):
            return
        rows = {
            name: each
            for name, each in rows.items()
            if len(each) <= NAME_MENTIONS_MAX or len(corpus.org_ids) > 1
        }
        rows |= corpus.rows_with([term | 1 for term in rows])
        raised: dict[int, tuple[int, int]] = {}
        for seed, terms in zip(seeds, names, strict=True):
            if not (links := self._links(seed, terms, rows)):
                continue
            ceiling = scores.item(seed)
            share = ceiling * ceiling * HOP_PERCENT // max(1, 100 * scores.item(seeds[0]))
            for at, link in links.items():
                score = min(ceiling - 1, (own := scores.item(at)) + share * link // 100)
                if score > raised.get(at, (own,))[0]:
                    raised[at] = score, seed
        prints = dict(zip(raised, corpus.fingerprints(list(raised)), strict=True))
        order = sorted(raised, key=lambda at: (-raised[at][0], prints[at]))
        kept = list(dict.fromkeys(map(prints.__getitem__, order)))[:RAISED_COUNT_MAX]
        for at in order:
            if prints[at] in kept:
                scores[at], self._sponsors[at] = raised[at]
                self._eligible[at] = True

    def _links(self, seed: int, names: list[int], rows: dict[int, Integers]) -> dict[int, int]:
        """The rows that have one of the seed's names, each with its strongest link in per cent."""
        corpus = self._corpus
        links: dict[int, int] = {}
        (own,) = corpus.fingerprints([seed])
        for name in filter(rows.__contains__, names):
            if len(mentions := self._rare(rows[name], seed)) < 2:
                continue
            # The first mentions usually show that a name is too common.
            prints = corpus.fingerprints(mentions[: NAME_ROWS_MAX + 1])
            if len(set(prints)) <= NAME_ROWS_MAX < len(mentions):
                prints = corpus.fingerprints(mentions)
            if not 1 < len(set(prints)) <= NAME_ROWS_MAX:
                continue
            others = {at: each for at, each in zip(mentions, prints, strict=True) if each != own}
            subjects = rows[name | 1].tolist() if name | 1 in rows else ()
            titled = {at: others[at] for at in subjects if at in others}
            for linked, percent in ((others, SHARED_NAME_PERCENT), (titled, 100)):
                if linked:
                    link = percent * 100 // isqrt(10_000 * len(set(linked.values())))
                    links.update({at: link for at in linked if link > links.get(at, 0)})
        return links

    def _rare(self, mentions: Integers, seed: int) -> list[int]:
        """The mentions of a name that count. An outsider cannot spoil a name by overusing it."""
        orgs = self._corpus.orgs
        if len(mentions) > NAME_ROWS_MAX and len(self._corpus.org_ids) > 1:
            counts = np.bincount(owners := orgs.take(mentions))
            counts[orgs.item(seed)] = 0
            mentions = mentions[counts.take(owners) < NAME_ROWS_MAX]
        rows: list[int] = mentions.tolist() if len(mentions) <= NAME_MENTIONS_MAX else []
        return rows

    def _best(self, positions: Integers, count: int, *, is_distinct: bool) -> list[int]:
        """The positions with the highest scores; if distinct, the first of each statement."""
        depth = count
        while True:
            best = self._corpus.top(self._scores, positions, depth)
            if not is_distinct:
                return best
            first: dict[int, int] = {}
            for fingerprint, at in zip(self._statements(best), best, strict=True):
                first.setdefault(fingerprint, at)
            if len(first) >= count or len(best) < depth:
                return list(first.values())[:count]
            depth *= 4

    def _statements(self, positions: list[int]) -> list[int]:
        """The fingerprints. A row that is not valid yet gets its own, unlike any current one."""
        prints, at_ms = self._corpus.fingerprints(positions), self._question.at_ms
        starts = self._corpus.starts(np.array(positions, dtype=np.int64)).tolist()
        if max(starts, default=at_ms) <= at_ms:
            return prints
        return [x ^ UPCOMING_BIT * (start > at_ms) for x, start in zip(prints, starts, strict=True)]

    def _newest_close(self, members: Integers | None, best: list[int]) -> list[int]:
        """The latest of many equally good rows, such as daily readings, if `best` lacks it."""
        corpus, scores = self._corpus, self._scores
        least = -(-scores.item(best[0]) * CLOSE_PERCENT // 100)
        if scores.item(best[-1]) < least:
            return []
        close = self._current(least) if members is None else members[scores.take(members) >= least]
        close = close[self._words.masks.take(close) == self._words.masks.item(best[0])]
        if len(close) <= len(best) and set(best).issuperset(close.tolist()):
            return []
        newest = corpus.highest(corpus.clocks(close)[1], close, 1)
        is_known = self._statements(newest)[0] in self._statements(best)
        return [] if is_known else newest

    def _describe(self, positions: Integers) -> list[Candidate]:
        corpus, question = self._corpus, self._question
        scores, places = self._scores[positions].tolist(), positions.tolist()
        ids, words, similarities = corpus.contents(places, question.vector)
        prints = self._statements(places)
        duplicates = self._duplicates(prints) if self._query.folds else {}
        columns = corpus.orgs, self._words.masks, self._is_ended, self._is_subject, self._is_dated
        taken = *corpus.clocks(positions), *(column.take(positions) for column in columns)
        rows = zip(*(column.tolist() for column in taken), strict=True)
        is_upcoming = (corpus.starts(positions) > question.at_ms).tolist()
        found = []
        for n, (hlc, stated, org, mask, is_ended, is_subject, is_dated) in enumerate(rows):
            vector_of = partial(corpus.vector, places[n])
            closeness = question.closeness(
                mask, words[n], similarities[n], is_subject, is_dated, vector_of
            )
            sponsor = self._sponsors.get(places[n])
            own = corpus.org_ids[org]
            group, count, latest = duplicates.get((prints[n], is_ended), ((), 1, stated))
            found.append(
                Candidate(
                    ids[n],
                    scores[n],
                    own,
                    closeness >= STRONG_PERCENT,
                    closeness,
                    mask,
                    words[n],
                    is_ended,
                    latest,
                    own if sponsor is None else corpus.org_ids[corpus.orgs[sponsor]],
                    prints[n],
                    group,
                    count,
                    hlc,
                    is_upcoming[n] and not is_dated,
                    has_all_terms=mask == question.all_terms,
                    is_dated=is_dated,
                    lacks_identifier=question.lacks_identifier(mask, words[n], is_dated),
                )
            )
        return found

    def _duplicates(
        self, prints: list[int]
    ) -> dict[tuple[int, bool], tuple[tuple[Duplicate, ...], int, int]]:
        """By fingerprint and whether they ended: the rows, their number and their latest time.

        Of many rows, each organisation's earliest are listed.
        """
        corpus, found = self._corpus, {}
        halves = list(dict.fromkeys(each & 0xFFFFFFFF for each in prints))
        self.followed += halves
        for rows in corpus.rows_with(halves, count_min=2).values():
            groups: dict[tuple[int, bool], list[int]] = {}
            places = rows.tolist()
            keys = zip(self._statements(places), self._is_ended[rows].tolist(), strict=True)
            for key, at in zip(keys, places, strict=True):
                groups.setdefault(key, []).append(at)
            for key, group in groups.items():
                stamps, stated = (clock.tolist() for clock in corpus.clocks(np.array(group)))
                orgs = corpus.orgs[group].tolist()
                ids, owners = map(corpus.delta_id, group), (corpus.org_ids[org] for org in orgs)
                listed = earliest_duplicates(
                    list(map(Duplicate, stamps, ids, owners, strict=False))
                )
                found[key] = listed, len(group), max(stated)
        return found


def earliest_duplicates(duplicates: list[Duplicate]) -> tuple[Duplicate, ...]:
    """In order of writing. Of too many duplicates, only each organisation's first, and the last."""
    duplicates = sorted(set(duplicates))
    if len(duplicates) <= DUPLICATE_COUNT_MAX + 1:
        return tuple(duplicates)
    taken, turns = Counter[bytes](), {}
    for each in duplicates:
        turns[each] = taken[each.org]
        taken[each.org] += 1
    turns[duplicates[-1]] = -1  # it gives the hit its latest date
    return tuple(sorted(sorted(duplicates, key=turns.__getitem__)[: DUPLICATE_COUNT_MAX + 1]))
