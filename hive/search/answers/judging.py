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
STRONG_SCORE: Final = 0.5
"""The least log odds of a strong match."""
ALL_TERMS_SCORE: Final = -2.0
"""The same for a hit with every query term, unless that is one word and so only names a subject."""


def answer_first(reader: Reader, ranked: list[Candidate]) -> Candidate:
    """The hit that should be first: the best match, or a rival that answers better."""
    best = ranked[0]
    # The classifier cannot compare a long text, but a strong one is better than a sibling's note.
    head = ranked[:RIVAL_COUNT]
    others = (x for x in head if not (reader.is_sentence(x) and reader.names_sibling(x)))
    other = next(others, best)
    if other.is_strong and not (other.is_ended or other.is_upcoming or reader.is_sentence(other)):
        return other
    rivals = [
        each
        for each in head[1:]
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


def are_strong(reader: Reader, hits: Sequence[Candidate], found: Sequence[Candidate]) -> list[bool]:
    """Whether each hit is a strong match.

    If several of all that were `found` have every query term, they are a list and are not read.
    """
    is_list = sum(map(_has_all_terms, found)) >= MEMBERS_MIN
    doubtful = [x for x in hits if reader.can_judge(x) and not (is_list and _has_all_terms(x))]
    verdicts = {
        each.delta_id: score >= (ALL_TERMS_SCORE if _has_all_terms(each) else STRONG_SCORE)
        for each, score in zip(doubtful, reader.answer_scores(doubtful), strict=True)
    }
    return [verdicts.get(each.delta_id, each.is_strong) for each in hits]


def _has_all_terms(hit: Candidate) -> bool:
    return hit.has_all_terms and hit.matched.bit_count() > 1
