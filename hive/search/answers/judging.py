"""Judges whether short hits answer a question, where shared words cannot tell.

"Ida is a nurse" and "Ida lives in Graz" have the same words of "What is Ida's job?". The
classifier decides which of them comes first, and which is a strong match. Longer texts and queries
that are no question keep the backend's verdict.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.memory.queries.ranking import FIRST_PAGE_COUNT, Candidate
from hive.search.answers.reader import Reader
from hive.search.question import STRONG_PERCENT
from hive.search.series import MEMBERS_MIN

RIVAL_COUNT: Final = 5
RANKING_WEIGHT: Final = 4.0
"""What the backend's best score is worth, in the classifier's log odds."""
RIVAL_PERCENT: Final = 50
"""A hit with a smaller share of the best score cannot make up for it."""
LEAD_MIN: Final = 0.25
"""By how much another hit must beat the backend's best."""
STRONG_SCORE: Final = 0.7
"""The least log odds of a strong match, at the closeness that would suffice without them."""
POINTS_PER_SCORE: Final = 64
CERTAIN_TERMS_MIN: Final = 2
"""A hit with every query term is not read, unless that is one word and so only names a subject."""
CLOSENESS_MAX: Final = 140
CLOSENESS_MIN: Final = 20
"""A hit that matches worse is weak without being read."""


def answer_first(reader: Reader, ranked: list[Candidate]) -> Candidate:
    """The hit that should be first: the best match, or a close rival that answers better."""
    best = ranked[0]
    rivals = [
        each
        for each in ranked[1:RIVAL_COUNT]
        if each.matched
        and 100 * each.score >= RIVAL_PERCENT * best.score
        and not (each.is_ended or each.is_upcoming)
        and reader.is_sentence(each)
        and reader.has_names(each, best)
    ]
    records = [each for each in rivals if best.has_all_terms and reader.is_next_record(each, best)]
    if len(records) >= MEMBERS_MIN:  # the records of a series are equally good answers
        rivals = [each for each in rivals if each not in records]
    if rivals and reader.only_asks(best):  # any rival would beat it, however unrelated
        rivals = [x for x in rivals if x.is_strong and (best.matched & ~x.matched).bit_count() <= 1]
    if not (rivals and best.matched):
        return best
    # `are_strong` will need the others, and one batch is cheaper than two.
    scores = reader.answer_scores([best, *rivals, *_doubtful(reader, ranked[:FIRST_PAGE_COUNT])])
    own, *others = (
        score + RANKING_WEIGHT * each.score / max(1, best.score)
        for each, score in zip([best, *rivals], scores, strict=False)
    )
    return rivals[others.index(max(others))] if max(others) > own + LEAD_MIN else best


def are_strong(reader: Reader, hits: Sequence[Candidate]) -> list[bool]:
    """Whether each hit is a strong match. The other hits play no part in its verdict."""
    doubtful, verdicts = _doubtful(reader, hits), {}
    for hit, score in zip(doubtful, reader.answer_scores(doubtful), strict=True):
        surplus = min(hit.closeness, CLOSENESS_MAX) - STRONG_PERCENT
        verdicts[hit.delta_id] = score + surplus / POINTS_PER_SCORE >= STRONG_SCORE
    return [verdicts.get(each.delta_id, each.is_strong) for each in hits]


def _doubtful(reader: Reader, hits: Sequence[Candidate]) -> list[Candidate]:
    """The short hits whose words leave open whether they answer."""
    return [
        each
        for each in hits
        if each.matched and each.closeness >= CLOSENESS_MIN and reader.is_sentence(each)
        if not (each.has_all_terms and each.matched.bit_count() >= CERTAIN_TERMS_MIN)
    ]
