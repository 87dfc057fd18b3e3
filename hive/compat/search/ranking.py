"""Ranking rules of earlier releases that search no longer uses."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from hive.memory.queries.ranking import FIRST_PAGE_COUNT, Candidate, RankingConfig, reciprocal


def fair_page(ranked: Sequence[Candidate], count: int) -> list[Candidate]:
    """Picks `count` of the candidates (best first) so that no organisation can flood the page.

    Organisations take turns while they have strong matches, each in its own order. The rest
    follow by score. If one organisation would still fill the first page, the last place on it goes
    to the best match of another. A hit that moves down has its score lowered to fit the order.
    """
    last_strong = {each.org: rank for rank, each in enumerate(ranked) if each.is_strong}
    taken = Counter[bytes]()
    turns = []
    for rank, each in enumerate(ranked):
        turns.append(taken[each.org] if rank <= last_strong.get(each.org, -1) else len(ranked))
        taken[each.org] += 1
    page = [ranked[rank] for rank in sorted(range(len(ranked)), key=turns.__getitem__)]
    other = next((rank for rank, each in enumerate(page) if each.org != page[0].org), 0)
    if other > (last := min(count, FIRST_PAGE_COUNT) - 1) > 0:
        page.insert(last, page.pop(other))
    del page[count:]
    for rank in range(1, len(page)):
        if page[rank].score > page[rank - 1].score:
            page[rank] = page[rank]._replace(score=page[rank - 1].score)
    return page


@dataclass(frozen=True, slots=True)
class Fused:
    """One id with its fused score and its rank (from 1, or 0 where absent) in each list."""

    item_id: bytes
    score: int
    words_rank: int
    vectors_rank: int


def fuse(words: Sequence[bytes], vectors: Sequence[bytes], config: RankingConfig) -> list[Fused]:
    """Fuses two lists, best first, by weighted reciprocal rank; equal scores order by id."""
    words_ranks = {item: rank for rank, item in enumerate(words, 1)}
    vectors_ranks = {item: rank for rank, item in enumerate(vectors, 1)}
    fused = [
        _fused(item, words_ranks.get(item, 0), vectors_ranks.get(item, 0), config)
        for item in dict.fromkeys((*words_ranks, *vectors_ranks))
    ]
    return sorted(fused, key=lambda each: (-each.score, each.item_id))


def _fused(item: bytes, words_rank: int, vectors_rank: int, config: RankingConfig) -> Fused:
    score = 0
    if words_rank:
        score += reciprocal(config.words_weight, words_rank, config)
    if vectors_rank:
        score += reciprocal(config.vectors_weight, vectors_rank, config)
    return Fused(item, score, words_rank, vectors_rank)
