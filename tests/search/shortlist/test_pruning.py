"""Skipped postings, broad filters and hidden rows change what a search costs, not its answer."""

import hashlib
from dataclasses import replace
from statistics import mean
from unittest.mock import patch

import pytest

from hive.memory.queries.filters import NO_FILTER, Corrections, RecallFilter
from hive.memory.queries.ranking import RankingConfig
from hive.search.backend import Attributes, Entry, Query, Role
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import SearchIndex, SearchIndexConfig
from hive.search.ranking.scoring import Corpus
from hive.search.shortlist.embedded import ScopeSketch
from hive.search.shortlist.matches import WordMatches
from hive.search.shortlist.word_estimate import WordEstimate
from hive.search.storage.columns import BaseColumns
from hive.search.storage.segments import columns
from hive.wire.randomness import Stream

pytestmark = pytest.mark.integration

EMBEDDER = StaticEmbedder()
COUNT = 2_500
NOW_MS = 10**6
WORDS = """pump water valve night engine ladder garden river copper doctor window harvest violin
    market winter bridge letter candle forest salary tunnel orange pillow rocket island hammer
    museum pepper saddle thunder wallet cellar anchor blanket compass dolphin feather""".split()  # noqa: SIM905


def words(stream, count):
    """The first of `WORDS` is in most texts, and the last in few."""
    return " ".join(
        WORDS[stream.below(1 + stream.below(len(WORDS))) ** 2 // 37] for _ in range(count)
    )


def entry(row, text, **attributes):
    attributes = {"org": b"acme", "hlc": row << 16} | attributes
    return Entry(row, hashlib.sha256(b"%d" % row).digest(), "n", text, Attributes(**attributes))


def drawn_entry(stream, row, has_sources):
    text = words(stream, 1 + stream.below(8))
    return entry(
        row,
        f"Das ist nicht die {text}" if row % 40 == 0 else text,  # it gets no vector
        org=b"bell" if row % 9 == 0 else b"cora" if row % 4 == 0 else b"acme",
        source=f"chat{row % 5}" if has_sources and row % 3 == 0 else "",
        tags=(f"t{row % 2}",),
        kind="note" if row % 3 else "fact",
        valid_until_ms=int(row % 11 == 0),
    )


def drawn_index(seed, ranking):
    stream = Stream(b"%d" % seed, "texts")
    with patch.object(columns, "TAIL_ROWS_MAX", 256):
        index = SearchIndex(None, EMBEDDER, SearchIndexConfig(exact_rows_max=100, ranking=ranking))
        index.feed(drawn_entry(stream, row, seed % 2) for row in range(1, COUNT + 1))
        index.flush()
    return index


@pytest.fixture(scope="module")
def index():
    return drawn_index(0, RankingConfig())


def counted(owner, name):
    return patch.object(owner, name, autospec=True, side_effect=getattr(owner, name))


BROAD_FILTERS = [
    RecallFilter(valid_at_ms=NOW_MS),
    RecallFilter(since_ms=COUNT // 3),
    RecallFilter(until_ms=COUNT // 2),
    RecallFilter(as_of_ms=COUNT // 2),
    RecallFilter(tags=("t1",)),
    RecallFilter(kinds=("note",)),
    RecallFilter(orgs=(b"acme",)),
    RecallFilter(since_ms=0),
]


@pytest.mark.parametrize("seed", range(2))
def test_the_pruned_ranking_is_the_full_one(seed):
    index = drawn_index(seed, RankingConfig(candidates_count=4))  # a small pool prunes more often
    index.forget(range(1, COUNT, 17))
    stream = Stream(b"%d" % seed, "questions")
    filters = [NO_FILTER] * 4 + BROAD_FILTERS
    queries = [
        Query(
            words(stream, 2 + stream.below(5)),
            ("n",),
            1 + stream.below(3),
            filter=filters[stream.below(len(filters))],
            folds=bool(stream.below(2)),
            is_pooled=bool(stream.below(2)),
            now_ms=NOW_MS,
        )
        for _ in range(120)
    ]

    def rank(query):
        """The answer, the slots whose vectors were compared, and whether a term was skipped."""
        with counted(ScopeSketch, "products") as pools, counted(WordMatches, "scored") as scored:
            answer = index.query(query)
        skips = any(call.args[2] is not None for call in scored.call_args_list)
        return answer, [call.args[1].tolist() for call in pools.call_args_list], skips

    pruned = list(map(rank, queries))
    assert sum(skips for *_, skips in pruned) > len(queries) / 4
    with patch.object(WordEstimate, "_can_skip", return_value=False):
        for query, (answer, pools, _) in zip(queries, pruned, strict=True):
            assert rank(query) == (answer, pools, False), query


@pytest.mark.parametrize("filter", BROAD_FILTERS)
def test_a_broad_filter_scores_few_rows_and_finds_the_exact_hits(index, filter):
    stream = Stream(b"1", "questions")
    passing = set(index.select(["n"], filter, COUNT))
    texts = ["pump water valve", *(words(stream, 4) for _ in range(7))]  # only common words first
    equal = []
    for text in texts:
        query = Query(text, ("n",), 10, filter=filter, folds=True, now_ms=NOW_MS)
        with counted(Corpus, "blend") as blend:
            found, is_exact = index.query(query)
        assert not is_exact
        assert max(len(call.args[0].visible) for call in blend.call_args_list) < COUNT / 5
        assert passing.issuperset(hit.delta_id for hit in found)
        exact, _ = index.query(replace(query, is_exact=True))
        equal += [hit[:2] in [own[:2] for own in found] for hit in exact[:10]]
    assert mean(equal) >= 0.97


@pytest.mark.parametrize("is_keyword", [False, True])
def test_a_filter_that_matches_nothing_or_everything(index, is_keyword):
    query = Query("pump river", ("n",), 10, is_keyword=is_keyword)
    for nothing in (RecallFilter(tags=("none",)), RecallFilter(since_ms=NOW_MS)):
        with counted(Corpus, "blend") as blend:
            assert index.query(replace(query, filter=nothing)) == ([], True)
        assert all(len(call.args[0].visible) <= 1 for call in blend.call_args_list)
    unfiltered = index.query(query)
    with counted(ScopeSketch, "__init__") as built:
        for until_ms in (NOW_MS, NOW_MS + 1):
            assert index.query(replace(query, filter=RecallFilter(until_ms=until_ms))) == unfiltered
    assert not built.called


def test_a_read_of_the_past_does_not_reuse_the_validity_of_the_present():
    index = SearchIndex(None, EMBEDDER, SearchIndexConfig(exact_rows_max=10))
    pump = entry(50, "The pump leaks")
    ending = entry(60, "", role=Role.INVALIDATE, target=pump.delta_id, valid_until_ms=5)
    index.feed([*(entry(row, f"Ladder {row} is red") for row in range(1, 50)), pump, ending])
    for as_of_ms, is_ended in ((None, True), (55, False), (None, True)):
        query = Query("pump", ("n",), 1, filter=RecallFilter(as_of_ms=as_of_ms), now_ms=NOW_MS)
        assert [hit.is_ended for hit in index.query(query)[0] if hit[0] == pump.delta_id] == [
            is_ended
        ]


@pytest.mark.parametrize("tail_rows_max", [16, 10_000])
def test_hidden_rows_are_located_once_and_later_arrivals_are_hidden_too(tail_rows_max):
    rows = [entry(row, f"Pump {row} leaks") for row in range(1, 301)]

    def shown(hidden):
        filter = RecallFilter(corrections=Corrections(forgotten=hidden))
        found, _ = index.query(Query("pump leaks", ("n",), 300, filter=filter))
        return {hit.delta_id for hit in found}

    ids = [row.delta_id for row in rows]
    hidden = frozenset(ids[::3])
    with patch.object(columns, "TAIL_ROWS_MAX", tail_rows_max):
        index = SearchIndex(None, EMBEDDER, SearchIndexConfig(exact_rows_max=100))
        index.feed(rows[:290])
        index.flush()
        assert shown(hidden) == set(ids[:290]) - hidden
        for count in range(291, 301):
            index.feed([rows[count - 1]])
            with counted(BaseColumns, "_slots_of") as located:
                assert shown(hidden) == set(ids[:count]) - hidden
            assert not located.called
    assert shown(frozenset(ids[1:])) == {ids[0]}
    index.forget([1])
    assert shown(frozenset(ids[2:])) == {ids[1]}


def test_one_ranking_has_several_candidates_from_behind_a_crowd_of_two():
    index = SearchIndex(None, EMBEDDER, SearchIndexConfig(exact_rows_max=10))
    own = [entry(row, f"The pump in hall {row} was painted last spring") for row in range(1, 6)]
    orgs = b"bell", b"cora"
    index.feed([*own, *(entry(row, f"Pump {row}", org=orgs[row % 2]) for row in range(10, 70))])
    found, _ = index.query(Query("pump", ("n",), 15, is_pooled=True))
    assert sum(hit.org == b"acme" for hit in found) == len(own)
