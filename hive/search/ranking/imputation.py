"""Estimates the half of a score that a row cannot earn, so that it competes with the others.

- A row in another language than the question shares few words with it. With a multilingual model,
  its word score rises with its similarity, most if no row matches the question's words well.
- A row without a vector gets a similarity in proportion to its word score.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.search.ranking.question import Question
from hive.search.ranking.scoring import UNIT, UNIT_BITS, Corpus, WordScores
from hive.search.storage.catalogue import Mask
from hive.search.text.analysis import LANGUAGE_TERMS, NOT_ENGLISH_TERM
from hive.search.text.languages import ENGLISH, detect

SIMILARITY_PERCENT: Final = 60
"""The similarity assumed for the best word match, if it has every term."""
TRANSLATED_PERCENT: Final = 40
"""The word score of the most similar row in another language, if some row has every term."""


def impute(
    corpus: Corpus, question: Question, words: WordScores, similarities: NDArray[np.int32]
) -> tuple[WordScores, NDArray[np.int32]]:
    """The word scores and similarities to blend. The arguments are not changed."""
    if not question.has_vector:
        return words, similarities
    filled = similarities
    zeros = (similarities == 0).nonzero()[0]
    if len(zeros := zeros[words.scores[zeros] > 0]) and len(bare := corpus.without_vectors(zeros)):
        percent = SIMILARITY_PERCENT * (100 + _best_coverage(words)) // 200
        # At least the most similar word match's, or worse ones would win for having vectors.
        highest = int(similarities.compress(words.scores > 0).max(initial=0))
        percent = max(percent, 100 * highest // UNIT)
        filled = similarities.copy()
        filled[bare] = words.scores[bare] * percent // 100
    if question.crosses_languages:
        others = (_in_other_language(corpus, question.text) & (similarities > 0)).nonzero()[0]
        highest = int(similarities.max(where=corpus.visible, initial=1))
        relative = (similarities[others].astype(np.int64) << UNIT_BITS) // highest
        percent = min(100, TRANSLATED_PERCENT + 100 - _best_coverage(words))
        shares = (relative * relative >> UNIT_BITS) * percent // 100
        scores = words.scores.copy()
        scores[others] += (UNIT - scores[others]) * shares >> UNIT_BITS
        words = replace(words, scores=scores)
    return words, filled


def _best_coverage(words: WordScores) -> int:
    """Per cent of the question's terms, weighted by rarity, that the best word match contains."""
    mask = int(words.masks.max(where=words.scores == UNIT, initial=0))
    found = sum(weight for bit, weight in enumerate(words.weights) if mask >> bit & 1)
    return 100 * found // max(1, sum(words.weights))


def _in_other_language(corpus: Corpus, text: str) -> Mask:
    code, candidates = detect(text)
    found = corpus.visible & (code != ENGLISH)
    for rows in corpus.rows_with([NOT_ENGLISH_TERM]).values():
        found[rows] = True
    for rows in corpus.rows_with([LANGUAGE_TERMS[x] for x in candidates if x != ENGLISH]).values():
        found[rows] = False
    return found
