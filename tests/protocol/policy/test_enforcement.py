"""Epochs, leases, grants and handover on real peers."""

from unittest import mock

import pytest

from hive.memory.deltas.log import State
from hive.node.facades.diagnostics.policy import handovers
from hive.node.trust.seals import heads_signed_by, seal_of
from hive.policy.actions import VOTE
from hive.policy.rules import CapabilityRules
from hive.protocol.commands import AdmitRecords
from hive.protocol.consensus.final_past.finality import Past
from hive.protocol.consensus.service import Propose, RequestClose
from hive.protocol.events import FrameReceived, Stored
from hive.protocol.messages import Deltas
from hive.protocol.policy.leases import LEASE_US
from hive.trust.envelope import parse_untrusted, sign_record
from hive.trust.revocation import make_revocation
from simulations.peers.world.federation import START_US
from tests.protocol.peer_history import EU as PLACE
from tests.protocol.peer_history import pen
from tests.support.policy.policy_world import Governed, holds

FROZEN = (
    """rules = '@id("frozen") forbid (principal, action in Hive::Action::"write", resource);'"""
)
EU = 'regions = ["eu-*"]'


@pytest.fixture
def world():
    return Governed()


def code(answer):
    return answer.refusal.reason.code


def test_a_change_outwaits_the_lease_of_a_node_that_is_cut_off(world):
    world.enact("acme/x")
    world.isolate(world.us)
    id, ids = world.propose("acme/x", FROZEN), []
    world.vote(world.eu, id)
    assert "frozen" in world.write(world.eu, "acme/x").refusal.detail
    while hasattr(answer := world.write(world.us, "acme/x/deep"), "ids"):
        assert world.state(id) == "prepared"
        ids += answer.ids
        world.run(0.5)
    assert ids
    assert code(answer) == "no_lease"
    world.until(lambda: world.state(id) == "active")
    assert world.write(world.us, "acme/other").ids
    assert world.hits(world.us, "acme/x")
    world.heal()
    late = world.start("acme-late", "eu-north")
    world.until(lambda: holds(world.eu, ids) and holds(late, ids))
    assert code(world.write(late, "acme/x")) == "law_denied"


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


def test_a_lease_that_ends_during_the_disk_write_withholds_the_acknowledgement(world, monkeypatch):
    world.enact("acme/x")
    world.isolate(world.us)
    put = world._put
    monkeypatch.setattr(
        world, "_put", lambda us, to, e: put(LEASE_US if isinstance(e, Stored) else us, to, e)
    )
    answer = world.write(world.us, "acme/x")
    assert (code(answer), len(answer.already)) == ("no_lease", 1)


def test_narrowing_hands_over_the_only_copy_then_erases_and_widening_does_not_fork(world):
    world.enact("acme/x")
    world.isolate(world.us)
    ids = world.write(world.us, "acme/x", *(f"otter {n}" for n in range(300))).ids
    world.enact("acme/x", EU)
    world.heal()
    world.until(lambda: handovers(world.us.peer))
    assert not world.hits(world.us, "acme/x")
    world.until(lambda: not holds(world.us, ids[-1:]))
    assert holds(world.eu, ids)
    world.until(lambda: "acme/x" not in world.us.store.namespaces())
    assert "outside eu-*" in world.write(world.us, "acme/x").refusal.detail
    ids += world.write(world.eu, "acme/x").ids
    us = world.restart(world.us)
    world.run(10)
    assert "acme/x" not in us.store.namespaces()

    arrive, us.peer.ingress.arrive = us.peer.ingress.arrive, lambda arrivals, now: []
    world.enact("acme/x", 'regions = ["eu-*", "us-*"]')
    assert code(world.write(us, "acme/x")) == "log_handed_over"
    us.peer.ingress.arrive = arrive
    world.until(lambda: holds(us, ids), 300)
    more = world.write(us, "acme/x").ids
    world.until(lambda: holds(world.eu, more))
    assert not world.eu.store.forks()


def revoke(world, node, reason):
    """Revokes a node with the seal that it would draw up itself, as in a key rotation."""
    acme, record = world.federation.orgs["acme"], parse_untrusted(node.records[0]).record
    revocation = make_revocation(
        federation=world.federation.id,
        org=record.org,
        signer_record=acme.issuer.id,
        subject=record.inception,
        generation=0,
        reason=reason,
        at_ms=world.now(node).wall_us // 1000,
        seal=seal_of(node.store, heads_signed_by(node.store, record)),
    )
    signed = sign_record(revocation, acme.issuer_key).to_bytes()
    assert world.answer(world.eu, world.ask(world.eu, AdmitRecords((signed,)))).outcomes == (
        "admitted",
    )


def test_a_revocation_fences_a_node_that_never_confirms(world):
    world.stop(world.us)
    id = world.propose("acme/x")
    world.vote(world.eu, id)
    revoke(world, world.us, "compromised")
    world.until(lambda: world.state(id) == "active")


def test_a_seal_keeps_the_logs_that_its_node_handed_over(world):
    ids = [world.write(world.us, f"acme/x/{number}").ids[0] for number in range(5)]
    world.enact("acme/x", EU)
    world.until(lambda: not world.us.store.namespaces())
    revoke(world, world.us, "retired")
    world.run(2)
    assert holds(world.eu, ids)


def test_nothing_is_erased_until_some_node_may_hold_it(world):
    ids = world.write(world.eu, "acme/x").ids
    world.enact("acme/x", 'regions = ["ap-*"]')
    world.run(20)
    assert holds(world.eu, ids)
    assert "waiting" in handovers(world.eu.peer)[0]["state"]
    asia = world.start("acme-ap", "ap-south")
    world.until(lambda: not world.eu.store.has(ids[0]) and not world.us.store.has(ids[0]))
    assert holds(asia, ids)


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


def test_replicas_agree_on_a_writer_that_ignores_its_lease(world):
    """Threat (malicious peer): Writing under a replaced policy.
    Defence: Replicas void deltas dated after the activation.
    """
    lagging = world.start("acme-lagging", "us-east")
    world.run(5)
    world.enact("acme/x")
    world.partition([world.us, lagging], [world.eu, world.bell])
    world.enact("acme/x", FROZEN)
    world.run(75)
    world.us.peer.core.access.gate.lease_until_us = 2**62
    (id,) = world.write(world.us, "acme/x").ids
    world.until(lambda: holds(lagging, [id]))
    world.heal()
    stores = world.eu.store, lagging.store
    world.until(lambda: all(s.has(id) and s.delta(id).state is State.VOID for s in stores))


def test_a_node_that_is_fetching_the_log_fails_closed(world, monkeypatch):
    world.enact("acme/x")
    world.write(world.us, "acme/x")
    log = world.us.peer.governance.log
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


def test_a_node_of_protocol_4_is_sent_nothing_under_a_policy(world):
    world.enact("acme/x")
    core, peer = world.eu.peer.core, world.us.peer.core.own.peer
    assert core.access.may_hold(peer, "acme/x")
    core.contacts.get(peer).version = 4
    assert (core.access.may_hold(peer, "acme/x"), core.access.may_hold(peer, "acme/y")) == (
        False,
        True,
    )


def test_a_handover_keeps_nothing_and_erases_what_a_seal_cut_off(world):
    cut = world.write(world.us, "acme/x").ids
    handed_over = world.write(world.eu, "acme/x").ids
    world.until(lambda: holds(world.eu, cut) and holds(world.us, handed_over))
    author = world.us.store.delta(cut[0]).delta.header.leaf
    agent = world.us.peer.core.trust.signed(author)
    revocation = world.federation.orgs["acme"].revocation(
        agent, world.now(world.eu).wall_us - START_US
    )
    world.ask(world.eu, AdmitRecords((revocation,)))
    world.until(lambda: world.us.store.cut_off(cut[0]))
    world.enact("acme/x", EU)
    world.until(lambda: not world.us.store.namespaces())
    assert world.us.store.cut_off(handed_over[0]) is None
    world.until(lambda: not world.us.store.cut_offs(1), 120)
    assert world.eu.store.cut_off(cut[0]).delta.body
