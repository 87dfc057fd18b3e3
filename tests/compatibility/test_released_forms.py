"""Calls that `hive.compat` adapts, made as a program of an earlier release makes them."""

from contextlib import closing
from dataclasses import fields
from importlib import import_module
from types import SimpleNamespace

import numpy as np
import pytest
import trio
from hive.memory.filters import NO_FILTER
from hive.search.analysis import QueryTerms, analyse_query
from hive.search.scoring import WordScores

from hive.node.home import AGENT_PREFIX, NODE, Home, initialise
from hive.node.identity import restore, rotation
from hive.node.issuer.cosigning import end_of
from hive.policy.rules import CapabilityRules
from hive.protocol import events as ev
from hive.protocol import refusals
from hive.protocol.attestation.fork_proofs import ForkProofs
from hive.protocol.attestation.freshness_gossip import FreshnessGossip
from hive.protocol.attestation.record_sync import RecordSync
from hive.protocol.authoring import Authoring
from hive.protocol.commands import Authored, Declined, Join, Recall
from hive.protocol.config import PeerConfig
from hive.protocol.connections.providers import Providers
from hive.protocol.core import Core
from hive.protocol.directory import Directory
from hive.protocol.dispatch import Dispatcher
from hive.protocol.ingress.checks import STEPS, Ingress
from hive.protocol.ingress.verdicts import Arrival, Passed, View, Voided
from hive.protocol.machine import Token, Verified, Verify
from hive.protocol.messages import Interest, Records
from hive.protocol.neighbours import Neighbours
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.reach.routing import Routing
from hive.protocol.refusals import Refusal
from hive.protocol.replication import Replication
from hive.protocol.state.holders import Holders
from hive.store.memory_store import MemoryStore
from hive.trust.capability import covers_namespace
from tests.support.node.node_world import living, run
from tests.support.protocol.ingress_gate import EU, SENDER, Gate
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World

CONFIG, STRANGER = PeerConfig(), bytes(32)


class NoSecrets(CapabilityRules):
    def denial(self, header, kind, region):
        return "secret" if covers_namespace("acme/secret", header.namespace) else ""


def first_release(law):
    """The law with only the methods that the port had in release 13ec74d."""
    names = ("name", "denial", "regions", "admissible_sets", "life_ms")
    return SimpleNamespace(**{name: getattr(law, name) for name in names})


def alone(law=None):
    federation = found("acme", threshold=1)
    world, agent = World(federation), federation.orgs["acme"].agent("ann")
    node = world.add("acme", "one", agents=(agent,), is_issuer=True, law=law)
    world.run(1)
    return world, node, agent


def arguments_of(instance, *without):
    names = (each.name for each in fields(instance) if each.init and each.name not in without)
    return {name: getattr(instance, name) for name in names}


def test_a_peer_answers_recall_through_a_search_effect():
    world, node, agent = alone()
    written = world.remember(node, agent, "otters", "seals")
    world.run(1)
    otters, _ = node.answers[written].ids
    asked = ev.Asked(900, Recall(agent.record.inception, "otters", "commons", 1))
    (search,) = node.peer.handle(asked, world.now(node))
    assert (type(search), search.namespaces) == (ev.Search, ("commons/notes",))
    (wider,) = node.peer.handle(ev.Searched(900, ((bytes(32), 9),), True), world.now(node))
    assert wider.count > search.count, "the only hit was gone"
    (reply,) = node.peer.handle(ev.Searched(900, ((otters, 7),), True), world.now(node))
    assert [(hit.held.delta.id, hit.score) for hit in reply.answer.hits] == [(otters, 7)]
    (reply,) = node.peer.handle(ev.Asked(901, Recall(STRANGER, "otters", "", 1)), world.now(node))
    assert isinstance(reply.answer, Declined)


def test_a_driver_answers_recall_from_its_index(tmp_path):
    initialise(tmp_path / "home")

    async def main():
        async with living(Home(tmp_path / "home"), is_online=False) as one:
            made = await one.call("remember", text="otters hold hands")
            (agent,) = one.node.peer.recordkeeping.agents
            answer = await one.node.driver.ask(Recall(agent, "otters", "", 5))
            assert [hit.held.delta.id.hex() for hit in answer.hits] == [made["id"]]

    run(main)


@pytest.mark.parametrize("law", [NoSecrets(), first_release(NoSecrets())])
def test_the_denial_of_a_programs_port_refuses_a_write(law):
    world, node, agent = alone(law)
    denied, allowed = (
        world.remember(node, agent, "x", namespace=x) for x in ("acme/secret", "acme")
    )
    world.run(1)
    assert node.answers[denied].refusal.reason == refusals.LAW_DENIED
    assert isinstance(node.answers[allowed], Authored)


@pytest.mark.parametrize("has_holders", [True, False])
def test_ingress_runs_on_a_released_view(has_holders):
    gate, law = Gate(), NoSecrets()
    given = arguments_of(gate.view, "access", "quotas")
    if has_holders:
        given |= {"org": gate.node.record.org, "holders": Holders(gate.trust, law)}
    view = View(**given, region="eu", shares=gate.view.quotas, law=law)
    ingress = Ingress(view, STEPS)
    gate.state_fresh()
    for namespace, expected in (("acme/notes", Passed), ("acme/secret", Voided)):
        delta = gate.pen().write(namespace=namespace)
        judgement, _ = ingress.begin(Arrival(delta.to_bytes(), SENDER), gate.now())
        judgement.is_signed = judgement.is_receipt_signed = True
        assert isinstance(ingress.conclude(judgement, gate.now()), expected)
    assert (view.region, view.org, view.law) == ("eu", gate.node.record.org, law)


def test_parts_that_a_program_builds_work_together():
    world, node, _ = alone()
    peer, now = node.peer, world.now(node)
    given = arguments_of(peer.core, "quotas", "contacts", "access", "policies")
    core = Core(**given, shares=peer.core.shares, law=CapabilityRules({"acme/eu": ("eu",)}))
    assert core.admissible_set("acme/eu") == ("eu",)

    neighbours = Neighbours(core, CONFIG, peer.introductions.own_record, None, b"seed")
    introductions = neighbours.introductions
    neighbours.now_is(now)
    assert neighbours.asked(Join((("two", 7000),)), now) == [ev.Dial(ev.Endpoint("two", 7000))]
    neighbours.ticked(now)
    assert neighbours.deadline > now.monotonic_us
    neighbours.datagram(ev.DatagramOpened(STRANGER, ev.DISCOVERY, b"junk"), now)
    assert neighbours.directory.discovery.counts.malformed == 1
    assert neighbours.verified(neighbours, Token(1), (True,), now) == []
    assert neighbours.record_signed(Token(1), b"", now) == []
    assert (neighbours.disconnected(STRANGER), core.connected) == (None, {})

    near = introductions, neighbours.hierarchy, neighbours.named
    replication = Replication(core, CONFIG, *near, b"seed")
    replication.locate = neighbours.directory.locate
    assert introductions.wants_stream == replication.wants_stream
    replication.asked_about("bell/news", now)
    assert replication.disseminator.wants("bell/news")
    assert replication.interest_heard(STRANGER, ("acme",), now) == []
    assert replication.said(STRANGER, b"junk", now) == []
    replication.heard(STRANGER, b"junk", now, is_small_talk=False)
    assert replication.reconciler.malformed_count == 1
    assert Routing(core, neighbours, replication)._handshakes is introductions

    directory = Directory(core, CONFIG, introductions=introductions, regions=(), seed=b"seed")
    providers = Providers(core, CONFIG.providers, introductions, directory.scope)
    providers.wanted = replication.disseminator
    assert (directory.name, providers.wanted) == ("discovery", replication.disseminator)

    records = RecordSync(core, CONFIG.recordkeeping, lambda sender, record: None)
    records.recover(now)
    assert records.agents == peer.recordkeeping.agents != {}
    stores = WriteQueue(core, CONFIG.expiry, records.leaves)
    stores.recover()
    statements = FreshnessGossip(core)
    authorship = Authoring(core, CONFIG.authorship, peer.intake, records.agents, records.sessions)
    dispatcher = Dispatcher(
        core=core,
        intake=peer.intake,
        stores=stores,
        recordkeeping=records,
        statements=statements,
        authorship=authorship,
        accusations=ForkProofs(core, stores),
        replication=replication,
    )
    other = world.federation.orgs["acme"].node("two", EU).to_bytes()
    assert isinstance(dispatcher.of_records((other,), None, now)[0], ev.Store)
    assert dispatcher.statements is statements
    (sign,) = (each for each in statements.ticked(now) if isinstance(each, ev.SignAs))
    _, token = core.tokens.resolve(sign.token)
    assert b"s" * 64 in statements.signed(token, b"s" * 64)
    assert statements.signed(token, b"s" * 64) is None


def test_parts_of_a_peer_take_their_released_arguments():
    world, node, _ = alone()
    peer, now, token = node.peer, world.now(node), Token(10**6)
    assert peer.consequences.recordkeeping is peer.recordkeeping
    assert peer.accusations.verified(token, is_valid=True, now=now) == []
    assert peer.authorship.store_failed(token, Refusal(refusals.STORE_FAILED)) == []
    assert [each for x in peer.extensions.values() for each in x.store_failed(token, now)] == []


@pytest.mark.parametrize("has_time", [True, False])
def test_authoring_stored_takes_its_released_arguments(has_time):
    world, node, agent = alone()
    authorship, stored = node.peer.authorship, []
    authorship.stored = lambda token, now: stored.append(token) or []  # holds the news back
    world.remember(node, agent, "otters")
    world.run(1)
    del authorship.stored
    assert authorship.in_flight()
    for token in stored:
        authorship.stored(flight=token, **({"now": world.now(node)} if has_time else {}))
    assert not authorship.in_flight()


def test_the_neighbours_of_a_peer_still_drive_membership_and_discovery():
    world, node, _ = alone()
    peer, neighbours = node.peer, node.peer.neighbours
    neighbours.datagram(ev.DatagramOpened(STRANGER, ev.DISCOVERY, b"junk"), world.now(node))
    assert peer.discovery.counts.malformed == 1
    world.now_us = due = peer.hierarchy.deadline
    assert neighbours.deadline <= due
    neighbours.ticked(world.now(node))
    assert peer.hierarchy.deadline != due


def own_node(node, made):
    """Fills `made` with only the members that the released protocols had."""
    shared = "peer store desk driver signers sessions upkeep log kin_addresses admit admits"
    for name in f"{shared} home keyring stop is_reborn".split():
        setattr(made, name, getattr(node, name))
    return made


class OwnCopy(restore.Copy):
    pass


@pytest.mark.parametrize("cls", [SimpleNamespace, OwnCopy])
def test_a_programs_own_node_rotates_a_key_and_takes_a_new_identity(cls, tmp_path, monkeypatch):
    initialise(tmp_path / "home")
    monkeypatch.setattr(restore, "RETRY_S", 0)

    async def unsealed(node, collected):
        return ()

    async def main():
        async with living(Home(tmp_path / "home"), is_online=False) as one:
            own, trust = own_node(one.node, cls()), one.node.trust
            (name,) = own.upkeep.agents()
            assert rotation.member(own, AGENT_PREFIX + name).record.name == name
            with monkeypatch.context() as patch:
                patch.setattr("hive.api.admin.identities.end_former_generations", unsealed)
                await one.call("rotate", name="node")
            rotated = rotation.member(own, NODE).record
            assert end_of(trust, rotated) is None
            assert await rotation.end_former_generations(own) == ()
            assert end_of(trust, rotated) is not None
            await one.call("remember", text="the agent can still write")

            own.stop, key = trio.Event(), own.keyring.signer(NODE).public
            await restore.await_rebirth(own)
            assert (own.is_reborn, own.stop.is_set()) == (True, True)
            assert own.keyring.signer(NODE).public != key

    run(main)


def test_rotation_finds_an_agent_through_a_programs_own_upkeep():
    own = SimpleNamespace(upkeep=SimpleNamespace(agents=lambda: {"ann": "her record"}))
    assert rotation.member(own, AGENT_PREFIX + "ann") == "her record"


def test_the_simulators_checks_take_the_arguments_of_the_first_release():
    convergence = import_module("hive.simulations.convergence").Convergence
    residency = import_module("hive.simulations.residency").Residency({"commons/eu": ("eu",)})
    names = ["commons/eu/a", "commons", "commons/eu"]
    assert residency.groups(names) == [(None, ["commons"]), (("eu",), names[::2])]

    world, node, agent = alone()
    world.remember(node, agent, "otters", namespace="acme/notes")
    world.run(1)

    def agreement(org):
        """Compares the writer's store with an empty one of `org`."""
        nodes = [
            SimpleNamespace(number=n, store=store, identity=SimpleNamespace(**who, region="eu"))
            for n, store, who in (
                (0, node.store, {"name": "one", "org": "acme"}),
                (1, MemoryStore(), {"name": "two", "org": org}),
            )
        ]
        both = SimpleNamespace(nodes=nodes, federation=world.federation)
        return [each.holds for each in convergence(both, nodes, None, residency).replicas()]

    assert (agreement("acme"), agreement("bell")) == ([False], [])


def test_metering_charges_through_its_released_methods():
    world, node, _ = alone()
    tolls, now, too_large = node.peer.tolls, world.now(node), 2**40
    datagram = ev.DatagramOpened(STRANGER, ev.SMALL_TALK, b"x")
    assert tolls.linked(datagram, now)[0].refusal.reason == refusals.NO_SESSION
    assert tolls.datagram(datagram, now) == tolls.message(Records(()), STRANGER, 1, now) == []
    assert tolls.pledge(STRANGER, Verify(Token(1), ()), now, is_spared=False)
    tolls.redeem(Verified(Token(1), ()), now)
    sent = (ev.SendFrame(STRANGER, b"x"),)
    assert tolls.answered(STRANGER, sent, now, is_told_on=True) == list(sent)
    refused = [
        *tolls.ask(STRANGER, too_large, now),
        *tolls.frame("own", STRANGER, too_large, (1, 0), now),
        *tolls.message(Interest(()), STRANGER, too_large, now),
    ]
    assert [each.refusal.detail for each in refused] == ["asks", "own", Interest.LABEL]


def test_word_scores_take_their_released_fields():
    matched = np.array([2, 1], np.int16)
    words = WordScores(np.array([9, 4]), matched, 0 * matched, QueryTerms([5, 6], 0, False))
    assert words.has_all.tolist() == [True, False]


@pytest.mark.slow
def test_a_shortlist_selects_and_loads_rows(postgres_url):
    from hive.search.postgres.conditions import visible
    from hive.search.postgres.index import PostgresIndex
    from hive.search.postgres.shortlist import Shortlist
    from tests.search.postgres.test_postgres import EMBEDDER, Database, fill

    with closing(Database(postgres_url, b"org", b"node")) as database:
        index = PostgresIndex(database, EMBEDDER)
        fill(index, [(f"line {n}", {"source": f"book:{n}"}) for n in range(1, 6)])
        with index._transaction() as connection:
            shortlist = Shortlist(connection, visible(["n"], NO_FILTER))
            assert (shortlist.everything(4), sorted(shortlist.everything(5))) == (
                None,
                [1, 2, 3, 4, 5],
            )
            assert (pairs := shortlist.neighbours([3])) == {(2, 3), (3, 4)}
            assert shortlist.load([3], pairs, EMBEDDER.dimensions).count == 3
            assert shortlist.load([], None, EMBEDDER.dimensions).count == 0

            terms = analyse_query("line 3", 8).terms
            rows, statistics = shortlist.best(terms, None, 2, scans=False)
            assert (rows, statistics.count, sorted(statistics.frequencies)) == ([3], 5, [1, 5])
            rows, _ = shortlist.best(terms, EMBEDDER.embed(["line 5"])[0], 1, scans=True)
            assert rows == [3, 5]
