"""Epochs and grants on real peers."""

from unittest import mock

from hive.memory.deltas.log import State
from hive.policy.actions import VOTE
from hive.policy.rules import CapabilityRules
from hive.protocol.consensus.service import Propose, RequestClose
from hive.protocol.events import FrameReceived
from hive.protocol.messages import Deltas
from hive.protocol.state.past import Past
from hive.trust.envelope import parse_untrusted
from tests.protocol.peer_history import EU as PLACE
from tests.protocol.peer_history import pen
from tests.protocol.policy.helpers import EU, FROZEN, code, revoke
from tests.support.policy.policy_world import Governed, holds


def test_a_first_policy_waits_for_every_writer_but_not_for_other_organisations(world):
    world.isolate(world.us)
    world.stop(world.bell)
    id = world.propose("acme/x", FROZEN)
    world.vote(world.eu, id)
    world.run(25)
    assert world.write(world.us, "acme/x").ids
    assert world.state(id) == "prepared"
    world.heal()
    world.until(lambda: world.state(id) == "active")
    assert code(world.write(world.us, "acme/x")) == "law_denied"


def test_writes_go_on_through_a_change_that_allows_them(world):
    id, agent = world.propose("acme/x"), world.agents["acme-us"]
    world.ask(world.eu, Propose(VOTE, world.ballot(world.eu, id).to_body()))
    requests = []
    for _ in range(60):
        requests.append(world.remember(world.us, agent, "otter", namespace="acme/x"))
        world.run(0.002)
    ids = [world.answer(world.us, each).ids[0] for each in requests]
    world.until(lambda: holds(world.eu, ids))
    assert {world.eu.store.delta(id).delta.header.epochs for id in ids} >= {(1,), (2,)}


def test_a_revocation_fences_a_node_that_never_confirms(world):
    world.stop(world.us)
    id = world.propose("acme/x")
    world.vote(world.eu, id)
    revoke(world, world.us, "compromised")
    world.until(lambda: world.state(id) == "active")


def test_a_late_joiner_needs_no_settings_for_history_written_under_them():
    world = Governed(CapabilityRules({"acme/x": ("eu-west",)}))
    ids = world.write(world.eu, "acme/x").ids
    world.enact("acme/x", EU)
    late = world.start("acme-late", "eu-north")
    world.until(lambda: holds(late, ids))
    assert not world.us.store.has(ids[0])


def test_a_grant_lets_another_organisation_hold_then_read_and_can_be_taken_back(world):
    ids, private = world.write(world.eu, "acme/x").ids, world.write(world.eu, "acme/y").ids
    world.enact("acme/x", 'holders = ["bell"]')
    world.until(lambda: holds(world.bell, ids))
    assert not world.hits(world.bell, "acme")
    world.enact("acme/x", 'holders = ["bell"]\nreaders = ["bell"]')
    assert len(world.hits(world.bell, "acme")) == 1
    assert code(world.write(world.bell, "acme/x")) == "not_covered"
    assert not world.bell.store.has(private[0])
    world.enact("acme/x")
    assert not world.hits(world.bell, "acme")
    world.until(lambda: not world.bell.store.has(ids[0]))


def test_retention_erases_bodies(world):
    ids = world.write(world.eu, "acme/x").ids
    world.enact("acme", "retention_days = 1")
    assert holds(world.eu, ids)
    world.let_pass(25)
    world.until(lambda: not holds(world.eu, ids))


def test_a_node_that_is_fetching_the_log_fails_closed(world, monkeypatch):
    world.enact("acme/x")
    world.write(world.us, "acme/x")
    log = world.us.peer.governance.log.stored
    with monkeypatch.context() as patch:
        patch.setattr(type(log), "is_catching_up", property(lambda each: each is log))
        ids = world.write(world.eu, "acme/y").ids
        assert code(world.write(world.us, "acme/x")) == "no_lease"
        assert not world.hits(world.us, "acme/x")
        assert not holds(world.us, ids)
    world.until(lambda: holds(world.us, ids))
    assert world.write(world.us, "acme/x").ids


def test_a_joiner_that_is_denied_the_log_learns_from_the_issuers_not_to_write(world):
    world.enact("acme/x", FROZEN)
    world.run(12)
    late = world.start("acme-late", "eu-north")
    late.peer.governance.log.receive = lambda *arguments: None
    world.run(12)
    assert not late.peer.governance.log.is_enabled
    assert code(world.write(late, "acme/x")) == "no_lease"


def enrol_now(world):
    """Starts a node whose record is new, and which has no issuer key."""
    acme = world.federation.orgs["acme"]
    agent = world.agents["acme-new"] = acme.agent("acme-new-agent")
    record = acme.node("acme-new", PLACE, world.now(world.eu).wall_us // 1000)
    with mock.patch.object(type(acme), "node", return_value=record):
        node = world.add("acme", "acme-new", PLACE.region, (agent,))
    world.join_all(world.us, node)
    return node


def test_a_joiner_does_not_rely_on_statements_from_before_it_was_enrolled(world):
    world.run(21 - world.now(world.eu).wall_us / 10**6 % 10)  # just after the issuers signed
    world.enact("acme/x", FROZEN)
    new = enrol_now(world)
    new.peer.governance.log.receive = lambda *arguments: None
    world.until(lambda: new.peer.core.freshness.is_fresh(world.now(new)), 5)
    assert code(world.write(new, "acme/x")) == "no_lease"


def test_a_node_that_joins_without_a_quorum_writes_where_there_is_no_policy(world):
    world.enact("acme/x")
    world.stop(world.eu)
    new = enrol_now(world)
    world.run(16)
    assert world.write(new, "acme/y").ids
    assert code(world.write(new, "acme/x")) == "no_lease"


def test_a_second_receipt_adds_nothing_to_a_final_answer(world):
    def now_ms():
        return world.now(world.eu).wall_us // 1000

    def send(delta):
        arrival = Deltas((delta.to_bytes(),)).to_body()
        world._put(
            0, world.eu.peer.core.own.peer, FrameReceived(world.us.peer.core.own.peer, arrival)
        )
        world.run(30)

    def past(at_ms):
        world.ask(world.eu, RequestClose(at_ms))
        world.run(1)
        return world.eu.peer.governance.anchoring.finality.past("acme", at_ms, bool)

    writer = pen(world.federation, world.agents["acme-us"], parse_untrusted(world.us.records[0]))
    void = writer.write("otter", admitted_at_ms=now_ms(), receipt_changes={"epochs": (1, 2)})
    live, at_ms = writer.write("otter", admitted_at_ms=now_ms()), now_ms() + 15_000
    send(void)
    assert world.eu.store.delta(live.id).state is State.VOID
    assert past(at_ms) == Past(True)
    send(live)
    assert holds(world.eu, [live.id])
    assert past(at_ms) == Past(True, {live.id})
    assert past(now_ms() - 15_000) == Past(True)


def test_a_contact_is_sent_nothing_under_a_policy_before_its_greeting(world):
    world.enact("acme/x")
    core, peer = world.eu.peer.core, world.us.peer.core.own.peer
    assert core.access.may_hold(peer, "acme/x")
    core.contacts.get(peer).version = 0
    assert (core.access.may_hold(peer, "acme/x"), core.access.may_hold(peer, "acme/y")) == (
        False,
        True,
    )
