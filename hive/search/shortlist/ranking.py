"""Scores a shortlist with the code that otherwise scores all rows, and their word statistics."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from hive.memory.queries.ranking import Candidate
from hive.search.ranking.retrieval import Retrieval
from hive.search.ranking.scoring import Corpus, Part
from hive.search.shortlist.estimate import Estimate
from hive.search.shortlist.ports import ChosenRows


class _Shortlisted(Corpus):
    """A name that is rare among these rows may be too common for the second hop."""

    def __init__(self, parts: Sequence[Part], estimate: Estimate) -> None:
        super().__init__(parts, estimate.config)
        self._estimate = estimate
        if estimate.languages is not None:
            self._languages = estimate.languages

    def linking_names(self, positions: list[int]) -> list[list[int]]:
        orgs = [self.org_ids[self.orgs[position]] for position in positions]
        return self._estimate.rare_names(super().linking_names(positions), orgs)


def rank_shortlist(
    estimate: Estimate, rows: Sequence[int], chosen: ChosenRows, similarity_min: int
) -> list[Candidate]:
    """The candidates among the estimate's best `rows`, their neighbours and what they link to."""
    chosen.include_with_context(rows)
    if not chosen.count or estimate.query.count < 1:
        return []
    retrieval = score_chosen(estimate, chosen, similarity_min)
    found = retrieval.candidates()
    # The second hop and the list of duplicates need rows that the question does not match.
    count = chosen.count
    chosen.include(estimate.linked(retrieval.followed))
    if chosen.count == count:
        return found
    return score_chosen(estimate, chosen, similarity_min).candidates()


def score_chosen(estimate: Estimate, chosen: ChosenRows, similarity_min: int) -> Retrieval:
    query = estimate.query
    corpus = _Shortlisted(chosen.parts(), estimate)
    words = corpus.score_words(
        estimate.question.words, with_context=not query.is_keyword, statistics=estimate.statistics
    )
    if estimate.vector is None:
        similarities = np.zeros(len(corpus.visible), dtype=np.int32)
    else:
        similarities = corpus.similarities(estimate.vector)
    return Retrieval(corpus, query, estimate.question, words, similarities, similarity_min)
