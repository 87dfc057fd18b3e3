"""Orders a backend's candidates, and decides which are strong matches.

1. A model may change the scores and decide strength: the reranker if the node has one, or else the
   classifier if the hits are short facts. Neither sees when a memory was written. So the classifier
   skips a question with a date, and the reranker one whose date selects a hit.
2. Hits that tie with the best one go newest first.
3. The classifier compares the best hit with later short facts. Those that replace it go first.
4. A later hit that scores nearly as well as a strong one is strong too, so that a caller who wants
   only strong hits does not get an outdated statement alone.

Steps 2 and 3 move only *contenders*: the candidates that a backend returns for the shortest page.
A longer page brings more candidates, and moving those would give each count its own order.

A question about the past reverses or skips steps 2 and 3 (`dates.preference`). No step makes a hit
strong that has only part of an identifier in the question.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from hive.memory.queries.ranking import CLOSE_PERCENT, Candidate
from hive.search.answers.reader import STRONG_ODDS, Reader
from hive.search.backend import Query
from hive.search.ranking.question import reference_ms
from hive.search.ranking.reranking import Reranker, can_rerank, rerank
from hive.search.text.dates import Prefer, preference, read_dates

SORTED_COUNT: Final = 10
"""The best hits, which the classifier's score reorders."""
COMPARED_COUNT: Final = 20
"""The best hits, among which updates are sought."""
BEST_SCORE_ODDS: Final = 10
"""What the best score is worth in the classifier's log odds."""
ALL_TERMS_ODDS: Final = -2.0
"""The least odds of a strong hit that has every one of several query terms."""
UPDATE_ODDS: Final = 0.2
"""The least odds that a later fact replaces the best hit."""
UPDATE_COUNT_MAX: Final = 2
"""Updates that may pass the best hit, which thus stays among the first three."""
TIE_PERCENT: Final = 97
NEAR_PERCENT: Final = 75
"""The share of a strong hit's score that makes a later one strong."""


class Ordering:
    """The rules for one query."""

    def __init__(
        self, query: Query, text_of: Callable[[bytes], str], reranker: Reranker | None, depth: int
    ) -> None:
        """`depth` is the number of candidates that the shortest page asks a backend for."""
        self._depth = depth
        now_ms = reference_ms(query)
        self._query, self._text_of = query, text_of
        self._reranker = reranker if reranker and can_rerank(query.text) else None
        self._reader = Reader(query.text, text_of)
        self._periods = read_dates(query.text, now_ms)
        self.names_past_period = any(each.until_ms < now_ms for each in self._periods)

    def ordered(self, ranked: list[Candidate]) -> list[Candidate]:
        """The same hits with their final order, scores and strengths."""
        if not ranked:
            return ranked
        reader, prefers = self._reader, self._preference(ranked[0])
        contenders = _contenders(ranked, self._depth)
        if self._reranker and not any(each.is_dated for each in ranked[:SORTED_COUNT]):
            ranked = rerank(self._reranker, self._query.text, ranked, self._text_of)
            ranked = _ties_by_date(ranked, contenders, prefers, needed=0)
            return _with_later_strong(_valid_first(ranked))
        has_facts = reader.has_facts(ranked)
        ranked = _ties_by_date(ranked, contenders, prefers, needed=ranked[0].matched)
        if has_facts and reader.is_question and not (self._periods or self._query.is_keyword):
            ranked = self._classified(ranked)
        ranked = _with_later_strong(_valid_first(ranked))
        is_read = reader.can_read if has_facts else reader.is_fact
        return self._updates_first(ranked, contenders, prefers, is_read)

    def _preference(self, best: Candidate) -> Prefer:
        if self.names_past_period:
            return Prefer.NEITHER
        return preference(self._reader.query, self._text_of(best.delta_id))

    def _classified(self, ranked: list[Candidate]) -> list[Candidate]:
        """Adds the classifier's odds to the best scores. Further down, it checks strong hits."""
        short = [(at, each) for at, each in enumerate(ranked) if self._reader.can_read(each)]
        read = [(at, each) for at, each in short if at < SORTED_COUNT or each.is_strong]
        judged, unit = list(ranked), ranked[0].score / BEST_SCORE_ODDS
        found = self._reader.odds([(None, each) for _, each in read])
        for (at, each), odds in zip(read, found, strict=True):
            has_all = each.has_all_terms and each.matched.bit_count() > 1
            is_strong = odds >= (ALL_TERMS_ODDS if has_all else STRONG_ODDS)
            is_strong &= bool(each.matched or each.is_strong)  # it needs a word, or similarity
            is_strong &= not each.lacks_identifier
            score = max(0, each.score + int(odds * unit))
            judged[at] = each._replace(score=score, is_strong=is_strong)
        return sorted(judged[:SORTED_COUNT], key=lambda x: -x.score) + judged[SORTED_COUNT:]

    def _updates_first(
        self,
        ranked: list[Candidate],
        contenders: set[bytes],
        prefers: Prefer,
        is_read: Callable[[Candidate], bool],
    ) -> list[Candidate]:
        """Moves the facts that replace the best hit in front of it. They share its strength."""
        reader = self._reader
        best = next((each for each in ranked if not each.is_ended), ranked[0])
        if not is_read(best):
            return ranked
        # Only a question for the present says enough about the fact to find it in other words.
        needed = 0 if reader.is_question and prefers is Prefer.NEWER else best.matched
        later = [
            each
            for each in [x for x in ranked if x.delta_id in contenders][:COMPARED_COUNT]
            if is_read(each) and _follows(each, best, prefers) and not needed & ~each.matched
            if not each.lacks_identifier
        ]
        later.sort(key=lambda each: -prefers * each.stated)
        found = reader.odds([(best, x) if prefers is Prefer.NEWER else (x, best) for x in later])
        updates = [x for x, odds in zip(later, found, strict=True) if odds >= UPDATE_ODDS]
        moved = {
            each.delta_id: each._replace(
                score=max(each.score, best.score), is_strong=each.is_strong or best.is_strong
            )
            for each in updates[:UPDATE_COUNT_MAX]
        }
        rest = [each for each in ranked if each.delta_id not in moved]
        return [*rest[: (at := rest.index(best))], *moved.values(), *rest[at:]]


def _follows(hit: Candidate, other: Candidate, prefers: Prefer = Prefer.NEWER) -> bool:
    """Whether the hit is valid now and was stated after the other; before it, if so preferred."""
    return (hit.stated - other.stated) * prefers > 0 and not (hit.is_ended or hit.is_upcoming)


def _valid_first(ranked: list[Candidate]) -> list[Candidate]:
    """A best hit that is not valid yet follows the first valid one with its query terms."""
    best = ranked[0]
    valid = (x for x in ranked if not (x.is_upcoming or x.is_ended or best.matched & ~x.matched))
    first = next(valid, best) if best.is_upcoming else best
    return [first, *(each for each in ranked if each is not first)]


def _contenders(ranked: list[Candidate], depth: int) -> set[bytes]:
    """The ids of the best current and ended hits, of each organisation's best hit, and of the
    newest close match. `retrieval` returns all of these at every count."""
    current = [each for each in ranked if not each.is_ended]
    found = current[:depth] + [each for each in ranked if each.is_ended][:depth]
    found += {each.org: each for each in reversed(current)}.values()
    if current:
        best = current[0]
        close = (x for x in current if 100 * x.score >= CLOSE_PERCENT * best.score)
        alike = (each for each in close if each.matched == best.matched)
        found.append(min(alike, key=lambda each: (-each.stated, each.delta_id), default=best))
    return {each.delta_id for each in found}


def _ties_by_date(
    ranked: list[Candidate], contenders: set[bytes], prefers: Prefer, needed: int
) -> list[Candidate]:
    """A tie has `TIE_PERCENT` of the best score, and the `needed` query terms."""
    best = ranked[0]
    ties = {
        each.delta_id: each._replace(score=best.score)
        for each in ranked
        if 100 * each.score >= TIE_PERCENT * best.score and not needed & ~each.matched
        if each.delta_id in contenders and _follows(each, best, prefers)
    }
    first = sorted(ties.values(), key=lambda each: -prefers * each.stated)
    return first + [each for each in ranked if each.delta_id not in ties]


def _with_later_strong(ranked: list[Candidate]) -> list[Candidate]:
    strong = [each for each in ranked[:SORTED_COUNT] if each.is_strong]

    def is_near(hit: Candidate) -> bool:
        if hit.lacks_identifier:
            return False
        return any(100 * hit.score >= NEAR_PERCENT * x.score and _follows(hit, x) for x in strong)

    return [x._replace(is_strong=True) if not x.is_strong and is_near(x) else x for x in ranked]
