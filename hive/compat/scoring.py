"""A method of `Corpus` that search no longer uses."""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from hive.memory.ranking import Candidate
from hive.search.scoring import STRONG_SIMILARITY, Corpus, WordScores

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
