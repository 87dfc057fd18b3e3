"""Evidence from deltas that no honest client writes, and its cost under a flood."""

from contextlib import closing

import pytest

from hive.graph.evidence.reader import EvidenceReader
from hive.graph.model import Origin, Scope
from hive.graph.query.partial import PartialGraph
from hive.graph.recall.lookups import LinkFilter, Lookups
from hive.graph.recall.question import Question
from hive.graph.recall.selection import choose_links
from hive.graph.words import spelling
from hive.memory.deltas.bodies import InvalidateBody, LinkBody, MemoryBody, SupersedeBody
from hive.memory.deltas.delta import Delta, Header, Kind, Proof, commitment_of
from hive.search.embedders.single_words import WORD_MODEL

ZERO = bytes(32)
KINDS = {
    MemoryBody: Kind.MEMORY,
    SupersedeBody: Kind.SUPERSEDE,
    LinkBody: Kind.LINK,
    InvalidateBody: Kind.INVALIDATE,
}


class World(PartialGraph):
    def write(self, org, body, *parents, namespace="commons"):
        raw, position = body.to_body(), (1, ZERO, (1 + len(self)) << 16, (1,), 0, ())
        fields = (*position, int(KINDS[type(body)]), parents, commitment_of(raw))
        header = Header(ZERO, namespace, org.encode().ljust(32), ZERO, ZERO, *fields)
        encoded = header.to_body()
        delta = Delta(Header.id_of(encoded), header, encoded, Proof(bytes(64), 0, 0, ()), raw, b"")
        self.add((), [(delta, Origin(namespace, *[org] * 6))])
        return delta.id

    def remember(self, org, text, *parents):
        return self.write(org, MemoryBody(ZERO, text, "", (), 0, 0), *parents)

    def link(self, org, *names):
        return self.write(org, LinkBody(ZERO, *names, "", 0, 0))

    def reader(self, **scope):
        return EvidenceReader(self.index, Scope((("commons", 0), ("other", 0)), **scope), 10**9)

    def evidence(self, id, **scope):
        return self.reader(**scope).read([self.index.deltas.delta(id)], {})[0]


@pytest.fixture
def world():
    with closing(World()) as made:
        yield made


@pytest.mark.parametrize(("org", "namespace"), [("bell", "commons"), ("acme", "other")])
def test_an_update_or_invalidation_without_authority_has_no_effect(world, org, namespace):
    """Threat (hostile organisation): Marking another's memory as retracted.
    Defence: Updates and invalidations bind only in their organisation and namespace.
    """
    fact = world.remember("acme", "a fact")
    decision = world.remember("corp", "a decision", fact)
    world.link("corp", "we agree", "confirms", fact.hex())
    forged = world.write(org, SupersedeBody(ZERO, fact, "[removed]", ""), fact, namespace=namespace)
    world.write(org, InvalidateBody(ZERO, fact, 0, "forged"), fact, namespace=namespace)
    assert world.evidence(fact).standing.invalidation is None
    assert world.evidence(forged).standing.confirmations == []
    assert [each.flaws for each in world.evidence(decision).ancestors] == [[]]
    assert (
        world.reader().view.versions(fact.hex()) == world.reader().view.versions(forged.hex()) == []
    )


def test_a_delta_hidden_from_a_final_answer_says_nothing(world):
    fact = world.remember("acme", "a fact")
    late = world.link("bell", "no", "contradicts", fact.hex()), world.remember("bell", "no", fact)
    found = world.evidence(fact, hidden=frozenset(late))
    assert (found.standing.disputes, found.citations) == ([], [])
    assert world.evidence(fact).citations


def test_a_long_ancestry_is_cut_short_and_says_so(world):
    id = world.remember("acme", "first")
    for _ in range(300):
        id = world.remember("acme", "next", id)
    found = world.evidence(id)
    assert (len(found.ancestors), found.is_truncated) == (256, True)


def test_a_flood_adds_no_work_and_hides_nobody(world):
    """Threat (hostile organisation): Burying a dispute, correction or link under its own.
    Defence: Reads take a few from each organisation.
    """
    fact = world.remember("acme", "Pump 7 runs")

    def say(org, number):
        return {
            world.link(org, f"no {number}", "contradicts", fact.hex()),
            world.remember(org, f"Correction {number}", fact),
            world.link(org, "Pump 7", "status", f"state {number}"),
        }

    def read():
        steps = []
        world.index.db.set_progress_handler(lambda: steps.append(1), 10)
        found = world.evidence(fact)
        lookups = Lookups(world.reader().view, LinkFilter(), 0)
        chosen = choose_links(lookups, Question("status of pump 7", WORD_MODEL))
        links = [fact[0] for fact in chosen.facts]
        world.index.db.set_progress_handler(None, 0)
        ids = {each.id for each in (*found.standing.disputes, *links)}
        return ids | {each.held.delta.id for each in found.citations}, len(steps)

    honest, costs = say("corp", 0), []
    for numbers in (range(20), range(20, 400)):
        for number in numbers:
            say("bell", number)
        ids, cost = read()
        assert honest <= ids
        costs.append(cost)
    assert costs[1] < 1.5 * costs[0]


def test_erasing_a_link_leaves_no_name_term_or_reason(world):
    world.link("acme", "Secret Name", "knows", "Bob")
    world.link("acme", "a secret reason", "contradicts", ZERO.hex())
    world.link("acme", "Bob", "likes", "Tea")
    world.index.erase([1, 2])
    assert "secret" not in "".join(world.index.db.iterdump()).lower()
    assert world.index.db.execute("SELECT DISTINCT name FROM terms ORDER BY 1").fetchall() == [
        ("Bob",),
        ("Tea",),
    ]
    assert [name for name, _, _ in world.reader().view.spellings("BOB")] == ["Bob"]


def test_spellings_differ_only_in_case_and_spacing():
    assert len(set(map(spelling, ("Pump 7", "pump7", "PUMP-7", "pump_7")))) == 1
    assert len(set(map(spelling, ("1-12", "11-2", "112", "-5", "5", "C", "C++")))) == 7
