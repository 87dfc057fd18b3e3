"""Pattern queries against a brute force on seeded histories, and at their limits."""

from contextlib import closing

import pytest

from hive.errors import ConfigError, StateError
from hive.graph.model import Scope
from hive.graph.patterns import evaluator, pages, reader
from hive.graph.query.paging import Pager
from hive.graph.storage.index import GraphIndex
from hive.wire.randomness import Stream
from tests.graph.graph_oracle import feed, history, pick
from tests.graph.helpers import alias, fact
from tests.graph.patterns.brute_force import BruteForce, random_request
from tests.graph.patterns.helpers import page_of, rows_of
from tests.support.tiers import first_by_default


def facts(*texts, **where):
    return [fact(text, **where) for text in texts]


@pytest.fixture
def steps(monkeypatch):
    """The steps that each evaluation has left."""
    left = []
    evaluate = evaluator.Evaluator.evaluate

    def counting(self, plan):
        table = evaluate(self, plan)
        left.append(self.budget.steps_left)
        return table

    monkeypatch.setattr(evaluator.Evaluator, "evaluate", counting)
    return left


@pytest.mark.parametrize("seed", first_by_default(1, range(6)))
def test_random_patterns_equal_a_brute_force_on_every_node(index, seed, steps, monkeypatch):
    stream = Stream(seed.to_bytes(4), "patterns")
    monkeypatch.setattr(evaluator, "FIRST_TRIAL_STEP_COUNT", pick(stream, (8, 64, 4_096)))
    monkeypatch.setattr(reader, "SCAN_NAME_COUNT_MIN", pick(stream, (1, 64)))
    statements = history(stream, pick(stream, (30, 60)))
    feed(index, statements)
    readable = [statement for statement in statements if statement.namespace == "commons"]
    scope = Scope((("commons", pick(stream, (0, 0, 3))),), valid_at_ms=pick(stream, (None, 10)))
    brute_force = BruteForce(statements, scope)
    with closing(GraphIndex(None)) as other:
        feed(other, sorted(readable, key=lambda statement: statement.id))
        for _ in range(15):
            request = random_request(stream)
            page = page_of(index, request, scope, proof=True)
            assert page.rows == brute_force.rows(request), request
            # Another node has the links in another order, and lacks the unreadable ones.
            assert page_of(other, request, scope, proof=True)[:5] == page[:5]
            assert steps[-1] == steps[-2]
            with monkeypatch.context() as patch:
                patch.setattr(reader, "NAMING_LOOKUP_COST", 0)  # aliases are read one at a time
                assert page_of(index, request, scope, proof=True)[:5] == page[:5]
                assert steps[-1] == steps[-2]
            if not {"count_of", "without"} & request.keys():
                _check_proof(statements, scope, request, page, stream)


def _check_proof(statements, scope, request, page, stream):
    """The links of a row's proof suffice for that row."""
    if page.rows:
        at = stream.below(len(page.rows))
        is_link = lambda statement: hasattr(statement.body, "relation")  # noqa: E731
        kept = [x for x in statements if not is_link(x) or x.id.hex() in page.proofs.ids[at]]
        assert page.rows[at] in BruteForce(kept, scope).rows(request), request


def test_a_proof_is_a_shortest_chain_with_the_aliases_that_join_it(index):
    long = facts("app|needs|a", "a|needs|b", "b|needs|ssl")
    short = facts("app|needs|web", "web|needs|ssl")
    advisory = fact("ADV-1|affects|openssl", org="cert")
    naming = alias("openssl", "ssl", "cert")
    feed(index, [*long, *short, advisory, naming, alias("ADV-1", "CVE-1", "cert")])
    page = page_of(index, {"match": ["app needs+ ?pkg", "?adv affects ?pkg"]}, proof=True)
    assert page.rows == [("ssl", "ADV-1")]
    assert page.proofs.ids == [[link.id.hex() for link in (*short, advisory)]]
    (used,) = page.proofs.aliases
    assert (used["id"], used["entity"], used["aliases"]) == (naming.id.hex(), "openssl", ["ssl"])


def test_an_alias_joins_only_its_own_organisations_links(index):
    feed(index, [*facts("K2|made_by|Kestrel"), alias("K3", "K2", "bell")])
    assert rows_of(index, "K3 made_by ?maker") == []
    assert rows_of(index, "K2 made_by* ?maker") == [("K2",), ("Kestrel",)]


def test_numbers_compare_and_sort_as_numbers_and_nulls_come_last(index):
    scores = facts("a|score|9", "b|score|10.0", "c|score|high", "d|score|-1")
    feed(index, [*scores, *facts(*(f"{name}|is|bug" for name in "abcde"))])
    asked = {"optional": ["?bug score ?score"], "select": ["?bug"]}

    def bugs(**more):
        return "".join(bug for (bug,) in rows_of(index, "?bug is bug", **asked, **more))

    assert bugs(order=["?score"]) == "dabce"
    assert bugs(order=["-?score"]) == "badce"
    assert bugs(where={"?score": {"$gte": 9}}) == "ab"
    assert bugs(where={"?score": {"$gte": "9"}}) == "ac"
    assert bugs(where={"?score": {"$in": [10, "high", None]}}) == "bce"
    assert bugs(where={"$or": [{"?score": {"$lt": 0}}, {"?score": {"$contains": "ig"}}]}) == "cd"
    assert rows_of(index, "?bug is bug", **asked, count_of="?score", where={"?count": 0}) == [
        ("e", 0)
    ]


def test_a_count_is_proved_by_ten_of_its_members(index):
    feed(index, facts(*(f"depot|serves|shop {n}" for n in range(25))))
    page = page_of(index, {"match": ["depot serves ?shop"], "count_of": "?shop"}, proof=True)
    assert (page.rows, len(page.proofs.ids[0])) == ([(25,)], 10)
    assert rows_of(index, "nobody serves ?shop", count_of="?shop") == [(0,)]


def test_pages_give_the_whole_answer_and_its_digest_on_any_node(index):
    feed(index, facts(*(f"depot|serves|shop {n}" for n in range(10))))
    request = {"match": ["depot serves ?shop"], "order": ["-?shop"]}
    whole = page_of(index, request)
    for pager in (Pager(), None):  # None computes each page again
        found = [page_of(index, request, count=4, pager=pager)]
        while cursor := found[-1].cursor:
            found.append(page_of(index, request, count=3, cursor=cursor, pager=pager, proof=True))
        assert [row for page in found for row in page.rows] == whole.rows
        assert (len(found), found[-1].digest, found[-1].row_count) == (3, whole.digest, 10)
    with pytest.raises(ConfigError, match="does not belong"):
        page_of(index, {"match": ["depot serves ?x"]}, cursor=found[0].cursor)
    index.erase([7])
    with pytest.raises(StateError, match="left the answer"):
        page_of(index, request, cursor=found[0].cursor)


def test_an_empty_answer_names_the_pattern_and_what_exists(index):
    feed(index, facts("Ada|works_at|ACME", "Acme|based_in|Leeds", "Bo|works_at|Mill"))
    leads = page_of(index, {"match": ["?who works_at ?firm", "?firm basedIn ?town"]}).leads
    assert leads.dead_end.place == "match[1]"
    assert leads.other_relations[0]["relation"] == "based_in"
    leads = page_of(index, {"match": ["Ada works_at ?firm", "?firm based_in ?town"]}).leads
    assert [variant.name for variant in leads.suggestions] == ["Acme"]
    leads = page_of(index, {"match": ["ada works_at ?firm"]}).leads
    assert [variant.name for variant in leads.suggestions] == ["Ada"]
    request = {"match": ["?who works_at ?firm"], "without": ["?who works_at ?other"]}
    assert page_of(index, request).leads.dead_end.place == "without[0]"


@pytest.mark.parametrize(
    "match",
    [["?a next ?b", "?c next ?d", "?e next ?f"], ["?a next+ ?b"], ["?a next* ?b"]],
    ids=["cross product", "closure", "closure with no links"],
)
def test_too_much_work_is_refused_and_names_the_pattern(index, match, monkeypatch):
    monkeypatch.setattr(pages, "STEP_COUNT_MAX", 20_000)
    feed(index, facts(*(f"{n}|next|{n + 1}" for n in range(200))))
    with pytest.raises(ConfigError, match=r"work limit at match\[\d\] '\?\w next"):
        rows_of(index, *match)
    assert len(rows_of(index, "0 next+ ?b")) == 200


def test_a_partners_flood_costs_no_steps_with_org_and_the_query_pauses(index, steps):
    feed(index, facts("depot|serves|mill"))
    request = {"match": [{"link": "depot serves+ ?shop", "org": "acme"}]}
    page_of(index, request)
    feed(index, [*facts(*(f"depot|serves|{n}" for n in range(1_200)), org="bell")])
    feed(index, [alias("depot", "1", "bell")])
    assert page_of(index, request).rows == [("mill",)]
    assert steps[0] == steps[1]
    pauses = []
    page_of(index, {"match": ["depot serves ?shop"]}, pager=Pager(pause=lambda: pauses.append(1)))
    assert len(pauses) >= 3


@pytest.mark.parametrize(
    ("request_", "message"),
    [
        ({"select": ["?c"]}, "select cannot use '?c'"),
        ({"order": ["-?count"]}, "order cannot use '?count'"),
        ({"count_of": "?a", "select": ["?a"]}, "both selected and counted"),
        ({"count_of": "?a", "order": ["?a"]}, "order cannot use '?a'"),
        ({"where": {"a": 1}}, "not a variable"),
        ({"where": {"?a": {"gte": 1}}}, "gte on ?a is unknown"),
        ({"where": {"?a": {"$in": "x"}}}, "needs a list"),
        ({"where": {"?a": {"$gt": None}}}, "cannot compare"),
        ({"where": {"$or": []}}, "needs a list of one or more"),
        ({"without": ["?x r ?y"]}, "without[0] shares no variable"),
        ({"without": [[]]}, "has no pattern"),
        ({"optional": ["?a r ?c", "?b r ?c"]}, "share ?c"),
        ({"optional": ["?a r ?c"], "without": ["?b r ?c"]}, "share ?c"),
    ],
)
def test_a_request_without_one_meaning_is_refused(index, request_, message):
    with pytest.raises(ConfigError) as caught:
        rows_of(index, "?a r ?b", **request_)
    assert message in str(caught.value)
