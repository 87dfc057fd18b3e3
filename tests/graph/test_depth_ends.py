"""Whether a walk that ends at its depth says so, and what paths to an island cost."""

import pytest

from hive.graph.model import Scope
from hive.graph.query import depth_ends, results, walks
from hive.graph.query.paging import Pager, Query
from hive.graph.query.view import View
from hive.wire.randomness import Stream
from tests.graph.graph_oracle import NAMES, Oracle, feed, history, pick
from tests.graph.helpers import COMMONS, around, ask, fact
from tests.support.tiers import first_by_default


def paths(source, target, depth, direction="both"):
    return Query(results.paths, (source, target, depth, direction), has_depth=True)


@pytest.mark.parametrize("seed", first_by_default(1, range(4)))
def test_walks_say_whether_a_greater_depth_would_find_more(index, seed, monkeypatch):
    monkeypatch.setattr(walks, "ISLAND_SEARCH_STEP_COUNT", 0)
    stream = Stream(seed.to_bytes(4), "depth")
    statements = history(stream, 30)
    feed(index, statements)
    for name in NAMES:
        scope = Scope((("commons", 0),), relation=pick(stream, (None, "r")))
        oracle = Oracle(statements, scope)
        depth = 1 + stream.below(3)
        direction = pick(stream, ("in", "out", "both"))
        page = Pager().page(index, scope, around(name, depth, direction), 1_000, None)
        further = oracle.traverse(name, depth + 1, direction)
        assert page.beyond_depth == (depth + 1 in further.values())
        ends = name, pick(stream, NAMES.replace(name, ""))
        page = Pager().page(index, scope, paths(*ends, depth, direction), 1_000, None)
        found = {tuple(link["id"] for link in path["links"]) for path in page.items}
        assert found == oracle.paths(*ends, depth, direction)
        assert page.beyond_depth or found == oracle.paths(*ends, len(NAMES), direction)
        with monkeypatch.context() as patch:
            patch.setattr(depth_ends, "ISLAND_STEP_COUNT", 0)
            page = Pager().page(index, scope, paths(*ends, depth, direction), 1_000, None)
        assert page.beyond_depth or found == oracle.paths(*ends, len(NAMES), direction)


def test_paths_in_a_large_graph_go_on_only_if_a_chain_does(index, monkeypatch):
    feed(index, [fact(f"star|has|ray {number}") for number in range(600)])
    query = paths("ray 1", "ray 2", 2)
    assert ask(index, query).beyond_depth is False
    feed(index, [fact("ray 2|r|behind the target")])
    assert ask(index, query).beyond_depth is False
    feed(index, [fact("ray 599|r|further")])
    assert ask(index, query).beyond_depth is True
    monkeypatch.setattr(depth_ends, "CHAIN_STEP_COUNT", 100)
    assert ask(index, query).beyond_depth is None


def test_only_links_that_pass_the_filters_go_on(index):
    feed(index, [fact("a|r|b"), fact("B|r|c", "bell"), fact("b|r|d", namespace="secret")])
    query = around("a", 1, "out")
    assert ask(index, query).beyond_depth is True
    assert ask(index, query, org="acme").beyond_depth is False
    assert ask(index, query, as_of_ms=5).beyond_depth is False  # it crosses no spelling
    assert [ask(index, paths("a", "c", depth)).beyond_depth for depth in (1, 2)] == [True, False]


@pytest.mark.parametrize("ends", [("shop 5", "island"), ("island", "shop 5")])
def test_paths_to_a_small_island_end_early(index, ends):
    stream = Stream(bytes(4), "island")
    links = {f"shop {stream.below(60)}|supplies|shop {stream.below(60)}" for _ in range(240)}
    feed(index, [fact(text) for text in (*sorted(links), "ferry|docks_at|island")])
    pager = Pager(view=lambda index, scope, _: View(index, scope, 10_000))
    page = pager.page(index, COMMONS, paths(*ends, 10), 10, None)
    assert (page.items, page.truncated, page.beyond_depth) == ([], False, False)
