"""Judges whether short hits answer a question, where shared words cannot tell.

"Ida is a nurse" and "Ida lives in Graz" have the same words of "What is Ida's job?". The
classifier decides which of them comes first, and which is a strong match. Longer texts and queries
that are no question keep the backend's verdict.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.memory.queries.ranking import Candidate
from hive.search.answers.reader import Reader
from hive.search.series import MEMBERS_MIN

RIVAL_COUNT: Final = 15
RANKING_WEIGHT: Final = 2.0
"""What the backend's best score is worth, in the classifier's log odds."""
ASKING_SCORE: Final = -2.5
"""A best match that only asks yields to an answer, but not to any remark."""
STRONG_SCORE: Final = 0.4
"""The least log odds of a strong match."""
CERTAIN_TERMS_MIN: Final = 2
"""A hit with every query term is not read, unless that is one word and so only names a subject."""
CLOSENESS_MIN: Final = 20
"""A hit that matches worse is weak without being read."""


def answer_first(reader: Reader, ranked: list[Candidate]) -> Candidate:
    """The hit that should be first: the best match, or a rival that answers better."""
    best = ranked[0]
    rivals = [
        each
        for each in ranked[1:RIVAL_COUNT]
        if each.matched and not (each.is_ended or each.is_upcoming) and reader.is_sentence(each)
        if not reader.is_other_record(each, best)
    ]
    records = [each for each in rivals if best.has_all_terms and reader.is_next_record(each, best)]
    if len(records) >= MEMBERS_MIN:  # the records of a series are equally good answers
        rivals = [each for each in rivals if each.has_all_terms and each not in records]
    if not (rivals and best.matched):
        return best
    own, *scores = reader.answer_scores([best, *rivals])
    is_asking = reader.only_asks(best)
    first, highest = best, (ASKING_SCORE if is_asking else own) + RANKING_WEIGHT
    for each, score in zip(rivals, scores, strict=True):
        # Where nothing seems to answer, the query's words count.
        if best.has_all_terms and not (is_asking or each.has_all_terms or score >= STRONG_SCORE):
            continue
        if (total := score + RANKING_WEIGHT * each.score / max(1, best.score)) > highest:
            first, highest = each, total
    return first


def are_strong(reader: Reader, hits: Sequence[Candidate]) -> list[bool]:
    """Whether each hit is a strong match. The other hits play no part in its verdict."""
    doubtful = [
        each
        for each in hits
        if each.matched and each.closeness >= CLOSENESS_MIN and reader.is_sentence(each)
        if not (each.has_all_terms and each.matched.bit_count() >= CERTAIN_TERMS_MIN)
    ]
    scores = zip(doubtful, reader.answer_scores(doubtful), strict=True)
    verdicts = {each.delta_id: score >= STRONG_SCORE for each, score in scores}
    return [verdicts.get(each.delta_id, each.is_strong) for each in hits]
