"""The suggestions and leads of an answer, and their cost."""

import pytest

from hive.graph import words
from hive.graph.query import results, view
from hive.graph.query.paging import Pager, Query
from hive.graph.summaries import sample
from tests.graph.graph_oracle import feed
from tests.graph.helpers import COMMONS, OVERVIEW, alias, around, ask, columns, ended, fact


@pytest.mark.parametrize("closer", ["BROOK", "Bröok"])
def test_a_closer_name_hides_no_suggestion_of_another_organisation(index, closer):
    feed(index, [fact("Ada Brook|in|Leeds"), fact(f"{closer}|in|York", "bell")])
    assert [name for name, *_ in ask(index, around("Brook")).suggestions] == [closer, "Ada Brook"]


def test_an_erased_name_stays_in_no_table_or_name_cache(index):
    rows = feed(index, [fact("Ilse|has|asthma"), alias("Ilse", "Ilse Roe", "acme")])
    index.erase(list(rows.values()))
    assert not [line for line in index.db.iterdump() if "Ilse" in line or "asthma" in line]
    caches = [value for value in vars(words).values() if hasattr(value, "cache_info")]
    assert {cache.cache_info().currsize for cache in caches} == {0}


@pytest.mark.parametrize(
    ("asked", "stored"),
    [
        ("Roldán", "Inés Roldán"),
        ("roldan", "Inés_Roldán"),
        ("Ines Roldan", "Inés Roldán"),
        ("Roldán, Inés", "Inés Roldán"),
        ("Inez Roldan", "Inés Roldán"),
        ("Lukasz Sorensen", "Łukasz Sørensen"),
        ("Inez Rolden", "Inés Roldán"),
        ("Ketsrel", "Kestrel"),
        ("Kestel", "Kestrel"),
        ("Kesttrel", "Kestrel"),
        ("Walesa", "Lech Wałęsa"),
        ("Bodo Saeter", "Bodø Sæter AS"),
        ("Kestrel Ltd", "Kestrel"),
    ],
)
def test_an_empty_answer_suggests_a_name_that_exists(index, asked, stored):
    rows = feed(index, [fact(f"{stored}|knows|Ann Other")])
    assert [variant.name for variant in ask(index, around(asked)).suggestions] == [stored]
    assert not ask(index, around(asked), follow=True).items
    index.erase(list(rows.values()))
    assert not ask(index, around(asked)).suggestions


def test_an_answer_names_other_relations_directions_and_times(index):
    former = fact("Odile|works_at|Mill")
    owned = [fact(f"Kestrel|owns|Ship {number}") for number in range(3)]
    feed(index, [fact("Ada|works_at|Kestrel"), former, ended(former), *owned])

    def leads(query, **scope):
        return columns(
            ask(index, query, **scope).summary["other_relations"], "relation", "direction"
        )

    for relation in ("WORKS_AT", "worksAt", "worked for"):
        assert leads(around("Kestrel"), relation=relation) == [("works_at", "in"), ("owns", "out")]
    assert leads(around("Ada", 1, "in")) == [("works_at", "out")]
    assert ask(index, around("Odile")).summary["at_other_times"] == 1
    feed(index, [fact("Bo|WorksAt|Kestrel", "bell")])
    assert leads(around("Kestrel"), relation="works_at") == [("WorksAt", "in")]


def test_a_crowded_out_link_says_how_it_was_reached(index):
    feed(index, [fact("Ada|in|Leeds"), fact("ADA|in|York", "bell")])
    summary = ask(index, around("Ada"), 1, follow=True).summary
    assert columns(summary["crowded_out"], "object", "via") == [("York", "spelling")]


def test_a_query_passes_over_a_hubs_ended_links_once(index):
    """Thirty paths lead through the hub. SQLite's instructions measure the work."""
    old = [fact(f"Hub|r|old {number}", at_ms=1 + number) for number in range(1_000)]
    ways = [fact(f"Start|r{number}|Hub") for number in range(30)]
    feed(index, [*old, *map(ended, old), *ways, *map(fact, ("Hub|r|A", "A|r|B", "B|r|End"))])

    def work(query):
        ticks = []
        index.db.set_progress_handler(lambda: ticks.append(1), 100)
        return len(ask(index, query).items), len(ticks)

    _, one_pass = work(Query(results.neighbourhood, ("Hub", 1, "out")))
    path_count, used = work(Query(results.paths, ("Start", "End", 4, "out")))
    assert path_count == 30
    assert used < 2 * one_pass


@pytest.mark.parametrize(
    "query", [around("Hub"), OVERVIEW, Query(results.timeline, ("Hub", "out"))]
)
def test_a_query_pauses_among_ended_links_and_ignores_new_rows(index, query, monkeypatch):
    monkeypatch.setattr(view, "HEARTBEAT_ROW_COUNT", 3)
    old = [fact(f"Hub|r|{number}", at_ms=1 + number) for number in range(120)]
    live = fact("Hub|r|live", at_ms=500)
    feed(index, [*old, *map(ended, old), live])
    monkeypatch.setattr(sample, "OTHER_TIMES_COUNT_MAX", 1)
    expected = ask(index, query)
    last_row = index.last_row

    def write():
        secret = fact("Hub|r|secret", at_ms=600, namespace="secret")
        feed(index, [ended(live), fact("Hub|r|new", at_ms=600), secret])

    assert Pager(pause=write).page(index, COMMONS, query, 100, None) == expected
    assert index.last_row > last_row
