from collections import Counter
from dataclasses import replace

import pytest

from hive.graph.query import view
from hive.graph.summaries import counts, sample
from hive.wire.randomness import Stream
from tests.graph.graph_oracle import NAMES, Oracle, feed, history, pick
from tests.graph.helpers import (
    COMMONS,
    OVERVIEW,
    alias,
    around,
    ask,
    columns,
    contradictions,
    disagreements,
    ended,
    fact,
    objects,
)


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
