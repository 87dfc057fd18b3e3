"""A method of `Corpus` that search no longer uses, and the released form of `WordScores`."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.ranking import Candidate
from hive.search.ranking.scoring import STRONG_SIMILARITY, Corpus, WordScores
from hive.search.storage.catalogue import Integers
from hive.search.text.analysis import QueryTerms

Mask = NDArray[np.bool_]


def candidates(
    self: Corpus, words: WordScores, similarities: NDArray[np.int32], eligible: Mask, count: int
) -> list[Candidate]:
    """The best eligible rows of each organisation, best first."""
    scores = self.combine(words, similarities)
    half = max(1, (len(words.query.terms) + 1) // 2)
    found = [
        Candidate(
            id,
            int(scores[at]),
            org,
            # Neither test uses corpus statistics, which another organisation could skew.
            bool(words.matched[at] >= half or similarities[at] >= STRONG_SIMILARITY),
        )
        for number, org in enumerate(self.org_ids)
        for at, id in self.best(scores, eligible & (self.orgs == number), count)
    ]
    return sorted(found, key=lambda each: (-each.score, each.delta_id))


def word_scores(
    self: WordScores,
    scores: Integers,
    matched: NDArray[np.int16],
    identifiers: NDArray[np.int16],
    query: QueryTerms,
) -> None:
    """The released form does not say which terms a row has, so the masks are empty."""
    masks, weights = np.zeros(len(scores), dtype=np.int64), [1] * len(query.terms)
    has_all = matched >= max(1, len(query.terms))
    WordScores.__init__(self, scores, matched, identifiers, query, masks, weights, has_all)
