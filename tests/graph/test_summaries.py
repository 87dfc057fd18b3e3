"""Counts, leads and disagreements: what they say, what they must not reveal, and their cost."""

from collections import Counter
from contextlib import closing
from dataclasses import replace
from functools import partial

import pytest

from hive.graph import counts, results, sample, summaries, view, words
from hive.graph.disagreements import Disagreements
from hive.graph.index import GraphIndex
from hive.graph.model import Scope
from hive.graph.paging import Pager, Query
from hive.memory.deltas.bodies import EntityBody, InvalidateBody, LinkBody
from hive.wire.randomness import Stream
from tests.graph.graph_oracle import NAMES, ZERO, Oracle, feed, history, pick, statement

COMMONS = Scope((("commons", 0),))
OVERVIEW = Query(results.of_relation, seeks=True, summarise=summaries.overview)


@pytest.fixture
def index():
    with closing(GraphIndex(None)) as opened:
        yield opened


def fact(text, org="acme", at_ms=1, namespace="commons", during=(0, 0)):
    return statement(LinkBody(ZERO, *text.split("|"), "", *during), at_ms, org, namespace)


def ended(link):
    return statement(InvalidateBody(ZERO, link.id, 0, ""), link.at_ms + 1, link.org, link.namespace)


def alias(name, other, org):
    return statement(EntityBody(ZERO, "define", name, (other,)), 1, org)


def around(name, depth=1, direction="both"):
    arguments = (name, depth, direction)
    summarise = partial(summaries.around, *arguments)
    return Query(results.neighbourhood, arguments, names=(name,), summarise=summarise)


def disagreements(name=None):
    search = Disagreements(1_000)
    return Query(search.run, (name,), summarise=partial(summaries.of_disagreements, search, name))


def contradictions(name=None):
    summarise = partial(summaries.of_contradictions, name, False)
    return Query(results.contradictions, (name, False), summarise=summarise)


def ask(index, query, count=100, **scope):
    return Pager().page(index, replace(COMMONS, **scope), query, count, None)


def columns(entries, *keys):
    return [tuple(entry.get(key) for key in keys) for entry in entries]


def objects(page):
    return sorted(link["object"] for link in page.items)


@pytest.mark.parametrize("seed", range(6))
def test_counts_match_the_oracle_beyond_the_page(index, seed, monkeypatch):
    monkeypatch.setattr(view, "HEARTBEAT_ROW_COUNT", 2)
    monkeypatch.setattr(sample, "OTHER_TIMES_COUNT_MAX", 2)
    stream = Stream(seed.to_bytes(4), "counts")
    statements = history(stream, 80)
    feed(index, statements)
    for name in NAMES:
        times = {"as_of_ms": pick(stream, (None, 15)), "valid_at_ms": pick(stream, (None, 9))}
        oracle = Oracle(statements, replace(COMMONS, **times))
        relation_of = {edge.id: edge.body.relation for edge in oracle.edges}
        depths = oracle.traverse(name, 2, "both")
        counted = Counter()
        for entry in ask(index, around(name, 2), 1, **times).summary["relations"]:
            counted[entry["relation"], entry["depth"]] += entry["count"]
        assert counted == Counter((relation_of[id], depth) for id, depth in depths.items())
        assert ask(index, OVERVIEW, **times).summary["link_count"] == len(oracle.edges)


def test_an_entity_that_two_organisations_name_is_counted_once(index):
    feed(index, [fact("Inés|plays|Back"), fact("INES|plays|Back", "bell"), fact("Bo|plays|Back")])
    relations = ask(index, around("Back"), 1).summary["relations"]
    assert columns(relations, "direction", "count", "distinct") == [("in", 3, 2)]


def test_distinct_counts_join_repeated_facts_and_spellings_of_a_relation(index):
    theirs = ("ADA|born_in|York", "Ada|wasBornIn|York", "Cy|wasBornIn|York")
    feed(index, [fact("Ada|born_in|York"), fact("Bo|born_in|York")])
    feed(index, [fact(text, "bell") for text in theirs])
    relations = ask(index, around("York")).summary["relations"]
    assert columns(relations, "distinct", "distinct_in_all_spellings") == [(2, 3), (2, 3)]
    relations = ask(index, OVERVIEW, relation="born_in").summary["relations"]
    assert columns(relations, "count", "distinct") == [(3, 2)]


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


def test_conflicting_single_values_come_before_differing_lists(index):
    feed(index, [*map(fact, ("Ada|knows|Bo", "Ada|knows|Cy", "Zoe|born_in|Leeds"))])
    feed(index, [fact("Ada|knows|Di", "bell"), fact("Zoe|wasBornIn|York", "bell")])
    assert objects(ask(index, disagreements(), 2)) == ["Leeds", "York"]


def test_a_deep_query_counts_two_levels_and_says_where_it_stopped(index):
    feed(index, [fact("A|r|B"), fact("B|r|C"), *(fact(f"C|r|{number}") for number in range(9))])
    relations = ask(index, around("A", 3), 1).summary["relations"]
    assert columns(relations, "depth", "at_least") == [(1, None), (2, None), (3, True)]
    whole = ask(index, around("A", 3), 11).summary
    assert (whole["link_count"], whole["counts_complete"]) == (11, True)


def test_a_deep_query_samples_each_organisation_at_the_second_level(index, monkeypatch):
    monkeypatch.setattr(counts, "DEEP_LINK_COUNT_MAX", 3)
    feed(index, [fact("A|r|B"), *(fact(f"B|r|{number}") for number in range(20))])
    feed(index, [fact("B|s|C", "bell", at_ms=2)])
    deep = ask(index, around("A", 3, "out"), 1).summary
    entries = columns(deep["relations"], "depth", "relation", "count", "at_least")
    assert sorted(entries) == [(1, "r", 1, None), (2, "r", 4, True), (2, "s", 1, True)]
    assert not deep["counts_complete"]
    assert columns(deep["crowded_out"], "object") == [("C",)]
    assert ask(index, around("A", 2, "out"), 1).summary["link_count"] == 22


def test_an_overview_names_the_main_entities_and_lists_one_relation(index):
    first = fact("Ada|plays|Back")
    dispute = fact(f"She does not|contradicts|{first.id.hex()}")
    feed(index, [first, dispute, fact("Bo|plays|Back"), fact("Cy|coaches|Back")])
    entities = columns(ask(index, OVERVIEW).summary["entities"], "name", "count")
    assert (entities[0], len(entities)) == (("Back", 3), 4)
    assert objects(ask(index, OVERVIEW, relation="plays")) == ["Back", "Back"]
    leads = ask(index, OVERVIEW, relation="coach").summary["other_relations"]
    assert leads[0]["relation"] == "coaches"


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


@pytest.mark.parametrize(
    ("other", "hidden", "hidden_with_follow"),
    [
        ("Ada BROOK|born_in|York", {"Ada Brook", "Ada BROOK"}, False),
        ("AB|born_in|York", {"Ada Brook", "AB"}, False),
        ("Adá Brook|born_in|York", {"Ada Brook", "Adá Brook"}, True),
        ("Ada Brook|bornIn|York", {"born_in", "bornIn"}, True),
        ("Ada Brook|wasBornIn|York", {"born_in", "wasBornIn"}, True),
        ("Ada Brook|born_on|Monday", set(), False),
        ("Ada BROOK|born_in|Leeds", set(), False),
        ("Ada Brook|born_in|York", set(), False),
    ],
)
def test_contradictions_say_when_spellings_hide_some(index, other, hidden, hidden_with_follow):
    ours = fact("Ada Brook|born_in|Leeds")
    feed(index, [ours, fact(other, "bell"), alias("Ada Brook", "AB", "corp")])
    names = ask(index, contradictions()).summary.get("differently_spelled", ())
    assert {entry["name"] for entry in names} == hidden
    assert bool(ask(index, contradictions(), follow=True).summary) == hidden_with_follow


def test_organisations_disagree_only_if_each_states_what_the_other_does_not(index):
    ours = ["Inés|born_in|Leeds", "Bo|knows|Cy", "Bo|knows|Di", "Cy|knows|Di", "Di|in|Köln"]
    theirs = ["INES|bornIn|York", "Bo|knows|Cy", "Bo|knows|Di", "Cy|knows|Di", "Cy|knows|Ed"]
    feed(index, [*map(fact, ours), *(fact(text, "bell") for text in (*theirs, "Di|in|koln"))])
    feed(index, [fact("Ed|at|Mill", during=(1, 5)), fact("Ed|at|Port", "bell", during=(5, 9))])
    for name in (None, "Inés", "York"):
        page = ask(index, disagreements(name))
        assert objects(page) == ["Leeds", "York"]
        assert columns(page.summary["relations"], "count", "distinct") == [(2, 1)]


def test_a_disputed_link_is_a_disagreement_until_its_critic_confirms_it(index):
    link = fact("Valve|rated_for|40 bar")
    feed(index, [link, fact(f"It burst|contradicts|{link.id.hex()}", "bell", 2)])
    feed(index, [fact(f"Another valve burst|confirms|{link.id.hex()}", "bell", 3)])
    found = [objects(ask(index, disagreements(), as_of_ms=at_ms)) for at_ms in (1, 2, 3)]
    assert found == [[], ["40 bar"], []]


@pytest.mark.parametrize("where", [{"namespace": "secret"}, {"at_ms": 900}])
def test_no_count_or_lead_depends_on_what_is_out_of_scope(index, where, monkeypatch):
    monkeypatch.setattr(view, "HEARTBEAT_ROW_COUNT", 2)
    monkeypatch.setattr(counts, "ENTITY_QUOTA", counts.Quota(3, 5))
    known = fact("Ada Brook|born_in|Leeds", at_ms=5)
    feed(index, [known, fact("Ada Brook|knows|Bo", "bell", 5)])
    names = ("Ada Brook", "Brook", "Ada Brock", "Brok", "Yorc", "Zed")
    queries = [*map(around, names), OVERVIEW, disagreements(), contradictions()]

    def answers():
        relations = (None, "born_in", "spies")
        return [ask(index, q, 1, relation=r, as_of_ms=100) for q in queries for r in relations]

    before = answers()
    texts = [f"Ada Brook|spies_on|A{'a' * number} Brook" for number in range(40)]
    texts += ["Adá Brook|born_in|York", "Ada Brook|bornIn|Zed", f"No|contradicts|{known.id.hex()}"]
    unseen = [fact(text, org, **where) for text in texts for org in ("acme", "corp")]
    feed(index, [*unseen, ended(unseen[0])])
    assert answers() == before


def test_another_organisations_aliases_change_no_count_or_disagreement(index):
    feed(index, [fact("Ada|in|Leeds"), fact("Bo|in|Leeds"), fact("Ada|in|York", "bell")])
    queries = (around("Leeds"), OVERVIEW, disagreements())
    before = [ask(index, query).summary for query in queries]
    feed(index, [alias("Ada", "Bo", "corp"), alias("York", "Leeds", "corp")])
    assert [ask(index, query).summary for query in queries] == before


def test_a_flood_hides_no_relation_entity_or_link_of_another_organisation(index, monkeypatch):
    monkeypatch.setattr(counts, "ENTITY_QUOTA", counts.Quota(10, 200))
    monkeypatch.setattr(counts, "GRAPH_QUOTA", counts.Quota(10, 200))
    flood = [f"Hub|r{number // 3}|Brook {number % 50}" for number in range(300)]
    feed(index, [fact(text, "bell", 1 + at_ms) for at_ms, text in enumerate(flood)])
    feed(index, [fact("Hub|owner|Zoe van Brook", at_ms=999)])
    summary = ask(index, around("Hub"), 5).summary
    assert (summary["link_count"], summary["counts_complete"]) == (201, False)
    assert (summary["relations"][1]["relation"], summary["more_relations"]) == ("owner", True)
    assert columns(summary["crowded_out"], "object") == [("Zoe van Brook",)]
    assert ("Zoe van Brook",) in columns(ask(index, OVERVIEW).summary["entities"], "name")
    assert "Zoe van Brook" in [name for name, *_ in ask(index, around("Brook")).suggestions]


def test_a_large_relation_leaves_the_other_counts_exact(index, monkeypatch):
    monkeypatch.setattr(counts, "ENTITY_QUOTA", counts.Quota(10, 200))
    feed(index, [fact(f"Hub|has|{number}") for number in range(30)])
    feed(index, [fact("Hub|owner|Zoe", at_ms=2)])
    relations = ask(index, around("Hub"), 1).summary["relations"]
    assert columns(relations, "count", "at_least") == [(10, True), (1, None)]


@pytest.mark.parametrize("with_alias", [False, True])
def test_a_deep_query_at_a_hub_loads_only_its_page_and_counts_in_batches(
    index, monkeypatch, with_alias
):
    monkeypatch.setattr(counts, "DEEP_LINK_COUNT_MAX", 20)
    feed(index, [fact(f"Hub|r|n{number}", at_ms=1 + number) for number in range(300)])
    feed(index, [fact(f"n0|s|m{number}") for number in range(100)])
    if with_alias:
        feed(index, [alias("n8", "n9", "acme")])
    statements = []
    widths = []
    index.db.set_trace_callback(statements.append)
    index.db.row_factory = lambda _, row: widths.append(len(row)) or row
    relations = ask(index, around("Hub", 3, "out"), 10).summary["relations"]
    entries = columns(relations, "count", "distinct", "at_least")
    assert entries == [(300, 300 - with_alias, None), (30, 30, True)]
    assert sum(width > 5 for width in widths) <= 11 + counts.EXAMPLES_PER_ORG
    assert len(widths) <= 330 + 50
    assert len(statements) <= 50


@pytest.mark.parametrize(("link_count", "expected"), [(70, (70, None)), (71, (50, True))])
def test_a_second_level_is_sampled_briefly_only_if_its_count_cannot_be_exact(
    index, monkeypatch, link_count, expected
):
    monkeypatch.setattr(counts, "DEEP_LINK_COUNT_MAX", 60)
    feed(index, [fact("A|r|B"), *(fact(f"B|s|{number}") for number in range(link_count))])
    old = fact("B|s|old")
    feed(index, [old, ended(old), fact("B|s|unseen", namespace="secret"), fact("B|t|C", "bell")])
    relations = ask(index, around("A", 3, "out"), 10).summary["relations"]
    assert columns(relations, "count", "at_least")[0] == expected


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
