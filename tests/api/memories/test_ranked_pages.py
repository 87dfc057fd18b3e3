from dataclasses import dataclass
from hashlib import sha256
from types import SimpleNamespace

import pytest
import trio
from trio.testing import MockClock

from hive.api.memories.ranked_pages import later_page
from hive.protocol.commands import Hit, Recalled


@dataclass
class Asked:
    count: int


class Ranking:
    """Unless it is exact, its order is another for each length."""

    def __init__(self, total, *, is_exact=False, delay_s=0):
        self.total = total
        self.is_exact = is_exact
        self.delay_s = delay_s
        self.counts = []

    async def rank(self, asked):
        self.counts.append(asked.count)
        await trio.sleep(self.delay_s)
        seed = 0 if self.is_exact else asked.count
        ids = sorted(range(self.total), key=lambda id: sha256(f"{seed} {id}".encode()).digest())
        helds = (SimpleNamespace(delta=SimpleNamespace(id=id)) for id in ids[: asked.count])
        hits = tuple(Hit(held, 0, place=place) for place, held in enumerate(helds))
        return Recalled(hits, (), self.is_exact), ({}, 5) if self.delay_s else None

    def page(self, offset, count):
        async def main():
            asked = Asked(offset + count)
            answer, _ = await (later_page(self.rank, asked, offset) if offset else self.rank(asked))
            self.elapsed_s = trio.current_time()
            return [hit.held.delta.id for hit in answer.hits]

        return trio.run(main, clock=MockClock(autojump_threshold=0))


@pytest.mark.parametrize(("total", "count"), [(9, 1), (50, 7), (80, 10), (1_000, 200)])
def test_pages_of_one_size_show_each_hit_once(total, count):
    ranking = Ranking(total)
    paged = [id for offset in range(0, total, count) for id in ranking.page(offset, count)]
    assert sorted(paged) == list(range(total))


@pytest.mark.parametrize(
    ("is_exact", "offset", "counts"),
    [(True, 90, [100]), (False, 10, [20, 10]), (False, 90, [100, 10, 20, 40, 80, 160])],
)
def test_only_an_inexact_ranking_is_repeated(is_exact, offset, counts):
    ranking = Ranking(200, is_exact=is_exact)
    ranking.page(offset, 10)
    assert ranking.counts == counts


def test_slow_holders_cost_one_timeout():
    ranking = Ranking(200, delay_s=4)
    assert len(ranking.page(90, 10)) == 10
    assert ranking.elapsed_s == 5
