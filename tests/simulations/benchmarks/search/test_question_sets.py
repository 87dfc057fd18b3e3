import pytest

from hive.errors import ConfigError
from simulations.benchmarks.search.question_sets import read_locomo
from simulations.benchmarks.search.side_by_side import compare_search, pooled


def test_pooled_conversations_keep_their_answers_and_share_no_source(locomo):
    collection = pooled(read_locomo(locomo))
    assert [question.answers for question in collection.questions] == [{0}, {1}]
    assert len({text.source for text in collection.texts}) == 2


def test_a_store_too_small_for_the_conversations_is_refused(locomo):
    with pytest.raises(ConfigError, match="has 2 turns"):
        compare_search(1, 1, locomo)
