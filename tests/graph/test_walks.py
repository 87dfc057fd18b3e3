"""Graph queries walk ids, and decode only the links of a page."""

import pytest

from hive.graph.query import results
from hive.graph.query.paging import Pager, Query
from hive.graph.query.view import View
from tests.graph.graph_oracle import feed
from tests.graph.helpers import (
    COMMONS,
    alias,
    around,
    ask,
    contradictions,
    disagreements,
    ended,
    fact,
)

SPOKE_COUNT = 300
LINK_WIDTH = 10
"""The columns of a decoded link."""


@pytest.fixture
def decoded(index):
    """The ids of the links that SQLite has returned whole, from a hub whose spokes meet again."""
    numbers = range(SPOKE_COUNT)
    feed(index, [fact(f"Hub|r|n{number}", at_ms=1 + number) for number in numbers])
    feed(index, [fact(f"n{number}|s|Rim", at_ms=1 + number) for number in numbers])
    ids = []

    def note(_, row):
        if len(row) >= LINK_WIDTH:
            ids.append(row[1].hex())
        return row

    index.db.row_factory = note
    return ids


@pytest.mark.parametrize(
    "query",
    [
        Query(results.neighbourhood, ("Hub", 3, "both")),
        Query(results.timeline, ("Hub", "both")),
        Query(results.paths, ("Hub", "Rim", 3, "both")),
    ],
    ids=["traversal", "timeline", "paths"],
)
def test_a_page_decodes_only_its_own_links(index, decoded, query):
    cursor = None
    for count in (5, 200, 5):
        decoded.clear()
        page = Pager().page(index, COMMONS, query, count, cursor)  # a new pager repeats the walk
        cursor = page.cursor
        returned = [link["id"] for item in page.items for link in item.get("links", [item])]
        assert len(page.items) == count
        assert sorted(decoded) == sorted(returned)


@pytest.mark.parametrize("subject", ["Hub", None])
def test_a_contradiction_decodes_only_the_links_that_it_shows(index, decoded, subject):
    feed(index, [fact("HUB|r|n0"), fact("Hub|single|value")])
    page = Pager().page(index, COMMONS, contradictions(subject), 20, None)
    (group,) = page.items
    assert (group["link_count"], len(group["links"])) == (SPOKE_COUNT, 100)
    assert sorted(decoded) == sorted(link["id"] for link in group["links"])
    assert {each["name"] for each in page.summary["differently_spelled"]} == {"Hub", "HUB"}


def test_a_search_for_disagreements_decodes_only_its_page_and_examples(index, decoded):
    feed(index, [fact("Hub|r|elsewhere", "bell", at_ms=SPOKE_COUNT + 1)])
    page = Pager().page(index, COMMONS, disagreements("Hub"), 5, None)
    assert page.summary["link_count"] == SPOKE_COUNT + 1
    assert [link["object"] for link in page.summary["crowded_out"]] == ["elsewhere"]
    assert set(decoded) == {link["id"] for link in (*page.items, *page.summary["crowded_out"])}


def test_a_disagreement_is_decoded_in_every_spelling_of_the_relation_asked_for(index):
    feed(index, [fact("Ada|born_in|Leeds"), fact("Ada|wasBornIn|York", "bell", at_ms=2)])
    page = ask(index, disagreements("Ada"), relation="born_in")
    assert [link["object"] for link in page.items] == ["Leeds", "York"]
    page = ask(index, disagreements("Ada"), 1, relation="born_in")
    assert [link["object"] for link in page.summary["crowded_out"]] == ["York"]


def test_a_long_timeline_is_ordered_by_start_and_then_by_stamp(index):
    starts = {f"n{number}": 1 + number * 7 % 40 for number in range(SPOKE_COUNT)}
    dated = enumerate(starts.items(), 1)
    feed(index, [fact(f"Hub|r|{name}", at_ms=at, during=(ms, 0)) for at, (name, ms) in dated][::-1])
    page = Pager().page(index, COMMONS, Query(results.timeline, ("Hub", "out")), 1_000, None)
    assert [link["object"] for link in page.items] == sorted(starts, key=starts.get)


def test_a_page_that_reaches_the_work_limit_still_resolves_aliases(index, monkeypatch):
    feed(index, [alias("One", "n1", "acme")])
    feed(index, [fact(f"Hub|r|n{number}", at_ms=1 + number) for number in range(50)])
    monkeypatch.setattr("hive.graph.query.paging.STEP_COUNT_MAX", 20)
    page = Pager().page(index, COMMONS, around("Hub", 1, "out"), 100, None)
    assert (page.truncated, page.cursor) == (True, None)
    assert [link["object_entity"] for link in page.items[:3]] == ["n0", "One", "n2"]


def test_a_link_that_leaves_the_scope_before_it_is_decoded_is_left_out(index):
    links = [fact(f"Hub|r|n{number}", at_ms=1 + number) for number in range(3)]
    rows = feed(index, links)

    class Hiding(View):
        def decode(self, hops):
            index.db.execute("DELETE FROM links WHERE row = ?", [rows[links[1]]])
            return super().decode(hops)

    page = Pager(view=Hiding).page(index, COMMONS, around("Hub"), 100, None)
    assert [link["object"] for link in page.items] == ["n0", "n2"]


def test_a_walk_does_not_continue_over_an_ended_or_unreadable_link(index):
    old = fact("A|r|B")
    feed(index, [old, ended(old), fact("A|r|C", namespace="secret"), fact("A|r|D")])
    feed(index, [fact(f"{name}|r|beyond {name}") for name in "BCD"])
    page = Pager().page(index, COMMONS, around("A", 2, "out"), 100, None)
    assert [link["object"] for link in page.items] == ["D", "beyond D"]
