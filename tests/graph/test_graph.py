"""The graph against a naive oracle on seeded histories, and on hostile ones."""

from contextlib import closing
from dataclasses import replace

import pytest

from hive.errors import ConfigError, StateError
from hive.graph.model import Scope, format_time
from hive.graph.query import partial, results
from hive.graph.query.paging import Pager, Query
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.bodies import EntityBody, InvalidateBody, LinkBody
from hive.wire.randomness import Stream
from tests.graph.graph_oracle import NAMES, NAMESPACES, ZERO, Oracle, feed, history, pick, statement
from tests.support.tiers import first_by_default

COMMONS = Scope((("commons", 0),))
EVERYTHING = Query(results.all_links, seeks=True)


@pytest.fixture
def index(tmp_path):
    with closing(GraphIndex(tmp_path / "first")) as opened:
        yield opened


@pytest.fixture
def replica(tmp_path):
    with closing(GraphIndex(tmp_path / "second")) as opened:
        yield opened


def link(subject, object, *where):
    return statement(LinkBody(ZERO, subject, "r", object, "", 0, 0), *where)


def around(name, depth=1):
    return Query(results.neighbourhood, (name, depth, "both"))


def whole(index, query, scope=COMMONS):
    page = Pager().page(index, scope, query, 100_000, None)
    assert not page.truncated
    return page


def paged(index, query, scope, stream):
    """Small pages; some resume a suspended query and some replay it."""
    pager, items, cursor = Pager(), [], None
    while True:
        page = pager.page(index, scope, query, 1 + stream.below(9), cursor)
        items, cursor = items + page.items, page.cursor
        if not cursor:
            return page._replace(items=items)
        if not stream.below(3):
            pager.reset()


def groups(items):
    return sorted(tuple(link["id"] for link in item["links"]) for item in items)


@pytest.mark.parametrize("seed", first_by_default(8, range(40)))
def test_answers_match_the_oracle_in_any_arrival_order(seed, index, replica):
    stream = Stream(seed.to_bytes(4), "graph")
    statements = history(stream)
    rows = feed(index, statements)
    stream.shuffle(statements)
    forgotten, kept = statements[:5], statements[5:]
    index.erase([rows[each] for each in forgotten])
    feed(replica, kept[:20])
    feed(replica, kept[20:])
    for _ in range(8):
        scope = Scope(
            tuple((name, pick(stream, (0, 0, 3))) for name in NAMESPACES[: 1 + stream.below(2)]),
            as_of_ms=pick(stream, (None, stream.below(21))),
            valid_at_ms=pick(stream, (None, stream.below(21))),
            relation=pick(stream, (None, None, "r")),
            include_invalidated=not stream.below(3),
            hidden=frozenset(each.id for each in stream.sample(kept, stream.below(3))),
        )
        compare(index, replica, Oracle(kept, scope), scope, stream)


def compare(index, replica, oracle, scope, stream):
    def ask(function, *arguments):
        query = Query(function, arguments, seeks=function is results.all_links)
        page = whole(index, query, scope)
        assert paged(replica, query, scope, stream) == page
        return page.items

    name, other = pick(stream, NAMES), pick(stream, NAMES)
    depth, direction = 1 + stream.below(4), pick(stream, ("out", "in", "both"))
    assert [(x["id"], x["valid_until"], x["subject_entity"]) for x in ask(results.all_links)] == [
        (edge.id, format_time(edge.end), oracle.canonical(edge.org, edge.body.subject))
        for edge in oracle.edges
    ]
    found = [(x["id"], x["depth"]) for x in ask(results.neighbourhood, name, depth, direction)]
    assert sorted(found) == sorted(oracle.traverse(name, depth, direction).items())
    found = [x["id"] for x in ask(results.timeline, name, direction)]
    assert found == oracle.timeline(name, direction)
    paths = ask(results.paths, name, other, depth, direction)
    assert groups(paths) == sorted(oracle.paths(name, other, depth, direction))
    assert paths == sorted(paths, key=lambda path: path["length"])
    assert groups(ask(results.contradictions, name, False)) == sorted(oracle.contradictions(name))
    assert groups(ask(results.contradictions, None, False)) == sorted(oracle.contradictions(NAMES))


def test_the_digest_changes_with_links_merges_and_invalidations(index):
    first, digests = link("a", "b"), set()
    merge, end = EntityBody(ZERO, "merge", "z", ("b",)), InvalidateBody(ZERO, first.id, 9, "")
    for each in (first, link("a", "c"), statement(merge), statement(end)):
        feed(index, [each])
        digests.add(whole(index, around("a")).digest)
    assert len(digests) == 4


def test_another_organisation_cannot_merge_or_invalidate_a_fact(index):
    fact = link("alice", "patent")
    feed(index, [fact])
    before = whole(index, around("alice"))
    bodies = EntityBody(ZERO, "merge", "mallory", ("alice",)), InvalidateBody(ZERO, fact.id, 0, "")
    feed(index, [statement(body, 2, "bell") for body in bodies])
    assert whole(index, around("alice")) == before
    assert whole(index, around("mallory", 5)).items == []


def test_a_long_cycle_of_merges_is_one_entity(index):
    names = [f"n{number:04}" for number in range(1_500)]
    merges = [EntityBody(ZERO, "merge", names[at - 1], (name,)) for at, name in enumerate(names)]
    feed(index, [link("n0700", "x"), *map(statement, merges)])
    assert [x["subject_entity"] for x in whole(index, around("n1200")).items] == ["n0000"]


def test_senseless_bodies_are_ignored(index):
    good, huge = statement(LinkBody(ZERO, "a", "r", "b\0", "", 0, 2**64 - 1)), 2**64 - 1
    damaged = link("a", "c")
    damaged = replace(damaged, delta=replace(damaged.delta, body=link("a", "d").delta.body))
    bodies = [
        b"\xc1 not msgpack",
        EntityBody(ZERO, "merge", "x", ("a",)).to_body(),
        LinkBody(ZERO, "", "", "", "", 0, 0),
        LinkBody(ZERO, "a", "r", "b", "", 9, 3),
        LinkBody(ZERO, "a", "r", "b", "", huge, 0),
        EntityBody(ZERO, "merge", "", ("a",)),
        InvalidateBody(ZERO, good.id, huge, ""),
    ]
    feed(index, [good, damaged, *map(statement, bodies)])
    (found,) = whole(index, EVERYTHING).items
    assert (found["subject_entity"], found["object"], found["valid_until"]) == ("a", "b\0", None)


@pytest.mark.parametrize(
    "query",
    [
        around("hub", 5),
        Query(results.paths, ("n1", "n2", 5, "both")),
        Query(results.contradictions, (None, False)),
    ],
)
def test_a_hub_is_cut_short_at_a_point_that_unreadable_links_do_not_move(index, query, monkeypatch):
    feed(index, [link("hub", f"n{number}", 2) for number in range(300)])
    monkeypatch.setattr("hive.graph.query.paging.STEP_COUNT_MAX", 100)
    page = Pager().page(index, COMMONS, query, 1_000, None)
    assert (page.truncated, page.cursor) == (True, None)
    feed(index, [link("hub", f"s{number}", 1, "acme", "secret") for number in range(50)])
    assert Pager().page(index, COMMONS, query, 1_000, None) == page


@pytest.mark.slow
@pytest.mark.release
def test_a_hub_of_100_000_links_can_be_paged_to_its_end_at_depth_5(index):
    feed(index, [link("hub", f"n{number}", 1 + number) for number in range(100_000)])
    pager, cursor, ids = Pager(), None, set()
    for number in range(1, 101):
        page = pager.page(index, COMMONS, around("hub", 5), 1_000, cursor)
        assert page.truncated == (number < 100)
        cursor = page.cursor
        ids.update(each["id"] for each in page.items)
    assert len(ids) == 100_000


def test_a_cursor_is_bound_to_its_query_and_grants_no_access(index):
    rows = feed(index, [link("a", "b", 1), link("a", "hidden", 2, "acme", "secret")])
    pager, both = Pager(), Scope((("commons", 0), ("secret", 0)))
    cursor = pager.page(index, both, around("a"), 1, None).cursor
    assert pager.page(index, COMMONS, around("a"), 1, cursor).items == []
    for query, given in ((around("b"), cursor), (around("a"), "é"), (around("a"), cursor[4:])):
        with pytest.raises(ConfigError):
            pager.page(index, both, query, 1, given)
    pager.reset()
    index.erase([min(rows.values())])
    with pytest.raises(StateError):
        pager.page(index, both, around("a"), 1, cursor)


def test_scrubbing_leaves_no_erased_text_in_any_file(index, tmp_path):
    links = [link(f"{n * 7919 % 997}-{'secret' if n % 3 else 'kept'}", "x") for n in range(997)]
    rows = feed(index, links)
    index.erase([row for each, row in rows.items() if "secret" in each.body.subject])
    index.scrub()
    content = b"".join(path.read_bytes() for path in (tmp_path / "first").iterdir())
    assert b"kept" in content
    assert b"secret" not in content
    assert len(whole(index, EVERYTHING).items) == 333


CHAIN = [("a", "Bé"), ("be", "c"), ("C", "d"), ("d", "e"), ("E", "f")]


@pytest.mark.parametrize("length", range(2, 6))
def test_a_chain_crosses_case_and_accents_and_shows_it(index, length):
    feed(index, [link(*ends) for ends in (*CHAIN, ("b-e", "x"), ("A", "y"))])
    feed(index, [link("BE", "z", 1, "acme", "secret")])
    walked = whole(index, Query(results.neighbourhood, ("a", length, "out"))).items
    (path,) = whole(index, Query(results.paths, ("a", CHAIN[length - 1][1], 6, "both"))).items
    marks = [None, "spelling", "spelling", None, "spelling"]
    for links in (walked, path["links"]):
        assert [(found["subject"], found["object"]) for found in links] == CHAIN[:length]
        assert [found.get("via") for found in links] == marks[:length]


def test_an_as_of_digest_does_not_depend_on_other_spellings(index):
    then = replace(COMMONS, as_of_ms=9)
    feed(index, [link("a", "B")])
    before = whole(index, around("a", 2), then)
    feed(index, [link("b", "c")])
    assert whole(index, around("a", 2), then) == before


def test_a_path_may_link_two_spellings(index):
    feed(index, [link("a", "b"), link("b", "B"), link("B", "B"), link("B", "c")])
    for target, lengths in (("B", [2]), ("c", [2, 3])):
        paths = whole(index, Query(results.paths, ("a", target, 5, "both"))).items
        assert [path["length"] for path in paths] == lengths


def test_holders_supply_other_spellings_which_are_as_private_as_the_name_reached(index):
    made = [link("a", "Bé", 1, "acme", "secret"), link("be", "c")]
    feed(index, made)
    assert partial.statements(index, COMMONS, [("spelling", "Bé")], 9) == ([made[1].id], False)
    with closing(partial.PartialGraph()) as fetched:
        feed(fetched.index, made)
        assert ("spelling", "Bé") in fetched.run(COMMONS, around("a", 2), 9, None)[1]
        assert fetched.sources(["be"]) == {"be": {"commons", "secret"}}
