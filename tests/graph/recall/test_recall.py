"""The links that a recall chooses, on an index without a node."""

from contextlib import closing

import pytest

from hive.graph.model import Scope
from hive.graph.query.view import View
from hive.graph.recall import lookups
from hive.graph.recall.lookups import LinkFilter, Lookups
from hive.graph.recall.question import Question
from hive.graph.recall.selection import choose_links
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.bodies import EntityBody, InvalidateBody, LinkBody
from hive.search.embedders.single_words import WORD_MODEL
from hive.wire.randomness import Stream
from tests.graph.graph_oracle import ZERO, feed, history, statement

NOW_MS = 10**9
EVERY_LINK = LinkFilter()


class Graph(GraphIndex):
    """Facts are written as `subject,relation,object`."""

    def write(self, bodies, **place):
        made = [statement(body, at, **place) for at, body in enumerate(bodies, self.last_row + 1)]
        feed(self, made)
        return [written.id for written in made]

    def link(self, *facts, during=(0, 0), **place):
        return self.write(
            [LinkBody(ZERO, *fact.split(","), "", *during) for fact in facts], **place
        )

    def end(self, ids, **place):
        self.write([InvalidateBody(ZERO, id, 0, "") for id in ids], **place)

    def alias(self, name, *aliases, **place):
        self.write([EntityBody(ZERO, "define", name, aliases)], **place)

    def choose(self, text, wanted=EVERY_LINK, is_strict=False, **scope):
        found = Lookups(View(self, Scope((("commons", 0),), **scope)), wanted, NOW_MS)
        return choose_links(found, Question(text, WORD_MODEL), is_strict=is_strict)

    def recall(self, text, **options):
        return [",".join(links[0][2:5]) for links in self.choose(text, **options).facts]


@pytest.fixture
def graph():
    with closing(Graph(None)) as made:
        yield made


def many(template, count=30, start=0):
    return [template.format(number) for number in range(start, start + count)]


WORKS = "Odile,works_at,Kestrel"
BASED = "Kestrel,based_in,Ghent"
FOUNDED = "Marta,founded,Kestrel"


@pytest.mark.parametrize("org", ["acme", "bell"])
@pytest.mark.parametrize(
    ("question", "chain"),
    [
        ("Where is the employer of Odile based?", [BASED]),
        ("Who is the founder of the firm that Odile works for?", [FOUNDED]),
        ("Who else works where Odile does?", ["Piet,works_at,Kestrel"]),
        ("How are Odile and Marta connected?", [FOUNDED]),
        ("Who is the husband of the founder of Odile's workplace?", [FOUNDED, "Marta,spouse,Jan"]),
    ],
)
def test_the_chain_is_found_among_newer_links(graph, question, chain, org):
    graph.link(WORKS, *many("Odile,likes,dish {}"))
    graph.link(BASED, FOUNDED, "Piet,works_at,Kestrel", "Marta,spouse,Jan", org=org)
    graph.link(*many("Kestrel,sells,part {}"), *many("Marta,read,book {}"), org=org)
    assert {WORKS, *chain} <= {*graph.recall(question)}


def test_a_misspelt_name_ranks_above_namesakes_and_below_an_exact_name(graph):
    meant = "Ada Michelle Brook,born_in,Leeds"
    exact = "Ada Michele Brock,born_in,Hull"
    graph.link(meant, "Ada Stone,born_in,York")
    assert graph.recall("Where was Ada Michele Brock born?")[0] == meant
    assert not graph.recall("Where was Ada Michele Brock born?", is_strict=True)
    graph.link(exact)
    assert graph.recall("Where was Ada Michele Brock born?")[0] == exact


def test_two_spellings_of_a_relation_state_one_fact(graph):
    graph.link(WORKS)
    graph.link("Odile,worksAt,Kestrel", org="bell")
    assert [len(links) for links in graph.choose("Where does Odile work?").facts] == [2]


@pytest.mark.parametrize("org", ["acme", "bell"])
@pytest.mark.parametrize("spelling", ["kestrel", "KÉSTREL"])
def test_a_chain_crosses_case_and_accents(graph, org, spelling):
    question = "Where is the employer of Odile based?"
    graph.link(WORKS)
    graph.link(f"{spelling},based_in,Ghent", "Kestrels,based_in,Hull", org=org)
    graph.link("kesTrel,based_in,York", namespace="secret")
    assert {*graph.recall(question)} == {WORKS, f"{spelling},based_in,Ghent"}
    assert [key[0] for key in graph.choose(question).via_spelling] == [spelling]


@pytest.mark.parametrize(("org", "count"), [("acme", 1), ("bell", 2)])
def test_only_its_own_split_keeps_an_organisations_spellings_apart(graph, org, count):
    graph.link(WORKS, "kestrel,based_in,Ghent")
    graph.write([EntityBody(ZERO, "split", "Kestrel", ("kestrel",))], org=org)
    assert len(graph.recall("Where is the employer of Odile based?")) == count


def test_two_hubs_meet_in_their_common_neighbour(graph):
    chain = ["Ann,position,Defender", "Ann,plays_for,Ghent"]
    graph.link(*chain, *many("d{},position,Defender", 600), *many("g{},plays_for,Ghent"))
    assert {*graph.recall("Which defenders play for Ghent?")[:2]} == {*chain}


def test_a_question_may_omit_the_initials_of_names(graph):
    chain = ["Ann,plays_for,Leeds F.C.", "Ann,plays_for,K.R.C. Genk"]
    graph.link(*chain, *many("l{},plays_for,Leeds F.C."), *many("g{},plays_for,K.R.C. Genk"))
    assert {*graph.recall("Who played for Leeds and Genk?")[:2]} == {*chain}


def test_a_prompt_gets_the_members_of_a_category_only_if_it_asks(graph):
    graph.link(WORKS, *many("film {},in_language,English"))
    assert graph.recall("Write to Kestrel in plain English", is_strict=True) == [WORKS]
    assert graph.recall("Whose language is English?", is_strict=True)


def test_a_list_is_complete_before_paths_go_further(graph):
    wanted = many("app {},depends_on,Redis", 9)
    graph.link(*wanted, *many("app {0},depends_on,lib {0}"), *many("app {},colour,red"))
    assert {*wanted} <= {*graph.recall("Which services depend on Redis?")}


@pytest.mark.parametrize(("count", "is_truncated"), [(1, False), (10, False), (11, True)])
@pytest.mark.parametrize("template", ["Farm {},supplies,Mill", "Mill,fact_{0},value {0}"])
def test_links_that_were_left_out_are_reported(graph, template, count, is_truncated):
    graph.link(*many(template, count))
    chosen = graph.choose("Who supplies the Mill?")
    assert (len(chosen.facts), chosen.is_truncated) == (min(count, 10), is_truncated)


def test_names_that_were_left_out_are_reported(graph):
    graph.link(*many("Pump {0},status,state {0}"))
    assert graph.choose("pump status").is_truncated
    assert graph.recall("status of pump 27")[0] == "Pump 27,status,state 27"


def test_filters_apply_before_the_limit(graph):
    holds = "Gateway,depends_on,Vault"
    graph.link(holds)
    newer = graph.link(*many("Gateway,depends_on,lib{}"))
    graph.link(*(f"wrong,contradicts,{id.hex()}" for id in newer), org="bell")
    question = "What does Gateway depend on?"
    assert holds not in graph.recall(question, wanted=LinkFilter(undisputed_by="acme"))
    for wanted in (LinkFilter(until_ms=1), LinkFilter(undisputed_by="bell")):
        assert graph.recall(question, wanted=wanted) == [holds]
    as_of_ms = graph.last_row
    before = graph.recall(question, as_of_ms=as_of_ms)
    graph.end(newer)
    assert graph.recall(question) == [holds]
    assert graph.recall(question, as_of_ms=as_of_ms) == before
    graph.erase([graph.last_row])
    assert graph.recall(question, valid_at_ms=NOW_MS) == ["Gateway,depends_on,lib29", holds]


def test_a_repeated_fact_takes_one_place(graph):
    graph.link("Odile,works_at,Heron", *[WORKS] * 15)
    graph.link(WORKS, org="bell")
    facts = graph.choose("Where does Odile work?").facts
    assert {links[0].object: len(links) for links in facts} == {"Kestrel": 16, "Heron": 1}


@pytest.mark.integration
def test_an_alias_applies_only_to_its_own_organisations_links(graph):
    """Threat (hostile organisation): Renaming another's entity in recall.
    Defence: An alias leads only to its organisation's links, within that organisation's budget.
    """
    graph.link("Rosalind Okafor,leads,Billing", "Invoicing,based_in,Ghent", "Mallory,leads,Sales")
    graph.alias("Rosalind Okafor", "ROK")
    graph.alias("Invoicing", "Billing")
    graph.alias("Mallory", "ROK", "Billing", org="bell")
    graph.write([EntityBody(ZERO, "define", "Mallory", ("ROK",))] * 2_100, org="bell")
    found = graph.recall("Where is the team that ROK leads based?")
    assert found == ["Rosalind Okafor,leads,Billing", "Invoicing,based_in,Ghent"]


def test_a_flood_does_not_displace_a_chain(graph):
    """Threat (hostile organisation): Filling recall with paths that match the question better.
    Defence: Each organisation has its own search and its own turns.
    """
    graph.link(WORKS, BASED, *many("firm {},based_in,Paris"))
    for template in ("Odile,employer,firm {}", "Kestrel,based,x{}", "employer of Odile,based,y{}"):
        graph.link(*many(template), org="bell")
    assert {WORKS, BASED} <= {*graph.recall("Where is the employer of Odile based?")}


@pytest.mark.parametrize("seed", range(6))
def test_unreadable_statements_and_the_order_of_arrival_change_nothing(graph, seed, monkeypatch):
    monkeypatch.setattr(lookups, "SCAN_COUNT_MAX", 2)
    monkeypatch.setattr(lookups, "BATCH_COUNT", 1)
    statements = history(Stream(ZERO, f"recall {seed}"), 150)
    feed(graph, statements)
    with closing(Graph(None)) as other:
        feed(other, [written for written in statements[::-1] if written.namespace == "commons"])
        for scope in ({}, {"as_of_ms": 12}, {"valid_at_ms": 9}):
            questions = "b", "r of r of c", "d and e"
            chosen = [graph.choose(question, **scope) for question in questions]
            assert chosen == [other.choose(question, **scope) for question in questions]
            assert any(answer.facts for answer in chosen)


@pytest.mark.parametrize("kind", ["live", "invalidated", "dated", "unreadable", "relations"])
@pytest.mark.integration
def test_the_work_at_a_hub_does_not_grow_with_its_links(graph, kind):
    graph.link("Mill,supplied_by,Vault", "Vault,based_in,Ghent", during=(5, 10**8))
    template = "Mill,has_{0},x{0}" if kind == "relations" else "Mill,supplied_by,x{}"
    options = {"dated": {"during": (10**8, NOW_MS)}, "unreadable": {"namespace": "secret"}}
    costs = []

    def count_work():
        costs[-1] += 1

    for start in (0, 600):
        ids = graph.link(*many(template, 600, start), **options.get(kind, {}))
        if kind == "invalidated":
            graph.end(ids)
        costs.append(0)
        graph.db.set_progress_handler(count_work, 10)
        for scope in ({}, {"valid_at_ms": 10**7}):
            found = graph.recall("Where is the supplier of the Mill based?", **scope)
            assert (
                "Vault,based_in,Ghent" in found or kind == "live" or (kind == "dated" and not scope)
            )
        graph.db.set_progress_handler(None, 0)
    assert costs[1] < 1.1 * costs[0]


@pytest.mark.parametrize(
    ("prompt", "subjects"),
    [
        ("Restart the billing service", ["billing service"]),
        ("Send the draft to Odile today", ["Odile"]),
        ("where does odile work?", ["Odile"]),
        ("tell me where odile works", ["Odile"]),
        ("Test: who wrote it?", ["Test"]),
        ("Test the parser after each write", []),
        ("Write a test for the parser", []),
        ("It fails. Test the parser again", []),
        ("Which service does this depend on?", []),
        ("Stream the logs in real time", []),
        ("Open port 8080 in the firewall", []),
    ],
)
def test_a_prompt_gets_only_the_facts_of_entities_that_it_clearly_names(graph, prompt, subjects):
    graph.link(WORKS, "billing service,depends_on,Redis", "Test,written_by,Chris", "web,port,8080")
    graph.link("Test,has_tag,real time")
    assert [fact.split(",")[0] for fact in graph.recall(prompt, is_strict=True)] == subjects


def test_a_link_is_found_in_any_of_many_namespaces(graph):
    names = many("home/t{:03}", 600)
    for number, name in enumerate(names):
        graph.link(f"Atlas,mentioned_in,Memo {number}", namespace=name)
    graph.link("Atlas,insured_by,Osprey", namespace=names[-1])
    scope = Scope(tuple((name, 0) for name in names))
    found = Lookups(View(graph, scope), EVERY_LINK, NOW_MS)
    chosen = choose_links(found, Question("Who is Atlas insured by?", WORD_MODEL))
    assert chosen.facts[0][0].object == "Osprey"


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("rows_per_lane", [2, 100])
def test_scanning_many_namespaces_finds_what_seeking_each_does(
    graph, seed, rows_per_lane, monkeypatch
):
    monkeypatch.setattr(lookups, "SCANNED_ROWS_PER_LANE", rows_per_lane)
    stream = Stream(ZERO, f"lanes {seed}")
    names = many("home/t{:03}", 60)
    written = history(stream, 300)
    feed(graph, [statement(x.body, x.at_ms, x.org, names[stream.below(60)]) for x in written])
    graph.link(*many("b {0},r{0},b", 12), namespace=names[0])  # a crowded term

    def answers(scope):
        found = Lookups(View(graph, scope), EVERY_LINK, NOW_MS)
        questions = "b", "r of r of c", "d and e"
        chosen = [choose_links(found, Question(text, WORD_MODEL)) for text in questions]
        return chosen, found.limit_count, found.crowded_terms

    for expired_ms, as_of_ms in ((0, None), (0, 12), (8, None)):
        scope = Scope(tuple((name, expired_ms) for name in names[:50]), as_of_ms=as_of_ms)
        scanned = answers(scope)
        with monkeypatch.context() as patch:
            patch.setattr(lookups, "SCANNED_LANES_MIN", 1_000)
            assert scanned == answers(scope)
        assert any(answer.facts for answer in scanned[0])
