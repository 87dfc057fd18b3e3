from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from hive.compat.search.ranking import fuse
from hive.memory.queries.ranking import RankingConfig, reciprocal

ITEMS = [bytes([number]) * 32 for number in range(12)]
CONFIG = RankingConfig()


def test_equal_scores_order_by_id() -> None:
    config = RankingConfig(words_weight=5, vectors_weight=5)
    fused = fuse([ITEMS[9]], [ITEMS[2]], config)
    assert [each.item_id for each in fused] == [ITEMS[2], ITEMS[9]]
    assert fused[0].score == fused[1].score


def test_an_item_in_both_lists_adds_both_reciprocals() -> None:
    fused = fuse([ITEMS[0], ITEMS[1]], [ITEMS[1]], CONFIG)
    best = fused[0]
    assert (best.item_id, best.words_rank, best.vectors_rank) == (ITEMS[1], 2, 1)
    expected = reciprocal(CONFIG.words_weight, 2, CONFIG)
    assert best.score == expected + reciprocal(CONFIG.vectors_weight, 1, CONFIG)
    assert (fused[1].words_rank, fused[1].vectors_rank) == (1, 0)


def test_golden_scores_do_not_move() -> None:
    fused = fuse(ITEMS[:3], ITEMS[2:5], CONFIG)
    assert [(each.item_id[0], each.score) for each in fused] == [
        (2, 769230 + 636363),
        (0, 909090),
        (1, 833333),
        (3, 583333),
        (4, 538461),
    ]


@given(st.permutations(ITEMS), st.permutations(ITEMS))
def test_fused_results_are_sorted_by_score_then_id(
    words: list[bytes], vectors: list[bytes]
) -> None:
    fused = fuse(words, vectors[:5], CONFIG)
    keys = [(-each.score, each.item_id) for each in fused]
    assert keys == sorted(keys)
    assert sorted(each.item_id for each in fused) == sorted(ITEMS)
