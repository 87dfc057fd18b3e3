import numpy as np
from hive.search.analysis import QueryTerms
from hive.search.scoring import WordScores


def test_word_scores_take_their_released_fields():
    matched = np.array([2, 1], np.int16)
    words = WordScores(np.array([9, 4]), matched, 0 * matched, QueryTerms([5, 6], 0, False))
    assert words.has_all.tolist() == [True, False]
