"""A first policy and the nodes that the roster does not list with a live record."""

from dataclasses import replace
from unittest import mock

import pytest

from hive.policy.epochs import FIRST_EPOCH, UNKNOWN_EPOCH
from hive.protocol.certified_log.members import Roster
from hive.protocol.commands import AdmitRecords
from hive.protocol.policy.vouching import Vouching, vouched_epoch
from hive.trust.offline_recall import RECALL_DAYS
from tests.protocol.policy.helpers import FROZEN, code, revoke
from tests.protocol.policy.test_policy import PLACE
from tests.support.policy.policy_world import Governed


@pytest.fixture
def world():
    return Governed()


def sign(world, issuer, name="acme-new"):
    peer = issuer.peer
    vouching = Vouching(
        peer.core, peer.listed, is_copy=peer.governance.log.is_copy, recall_days=RECALL_DAYS
    )
    now = world.now(issuer)
    place = replace(PLACE, storage_backends=vouching.tagged(("lmdb",), now.wall_us // 1000))
    record = world.federation.orgs["acme"].node(name, place, now.wall_us // 1000)
    vouching.signed(record.id, now)
    return record


def enrol(world, issuer):
    acme, record = world.federation.orgs["acme"], sign(world, issuer)
    world.ask(issuer, AdmitRecords((record.to_bytes(),)))
    agent = world.agents["acme-new"] = acme.agent("acme-new-agent")
    with mock.patch.object(type(acme), "node", return_value=record):
        return world.add("acme", "acme-new", PLACE.region, (agent,))


def listed_node(world):
    node = enrol(world, world.eu)
    world.join_all(world.eu, node)
    world.until(lambda: node.peer.core.own.inception in node.peer.governance.log.members.nodes)
    return node


def approve(world):
    id = world.propose("acme/x", FROZEN)
    assert world.vote(world.eu, id) == ""
    return id


def may_write(world, node, namespace):
    return node.peer.core.access.gate.has_lease(namespace, world.now(node))


def test_a_joiner_that_is_cut_off_with_an_uninformed_freshness_issuer_does_not_write(world):
    world.isolate(world.bell)
    world.enact("acme/x", FROZEN)
    new = enrol(world, world.eu)
    world.partition([new, world.bell], [world.eu, world.us])
    world.join_all(world.bell, new)
    world.run(21)
    assert code(world.write(new, "acme/x")) == "no_lease"
    world.heal()
    world.join_all(world.eu, new)
    world.until(lambda: may_write(world, new, "acme/y"))
    assert world.write(new, "acme/y").ids


def test_a_joiner_that_no_peer_tells_about_a_new_log_does_not_write(world):
    world.enact("acme/x", FROZEN)
    new = enrol(world, world.eu)
    new.peer.governance.log.receive = lambda *arguments: None
    world.join_all(world.us, new)
    world.until(lambda: new.peer.core.freshness.is_fresh(world.now(new)))
    assert code(world.write(new, "acme/x")) == "no_lease"


@pytest.mark.parametrize("ending", ["confirms", "is revoked"])
def test_expiry_does_not_fence_a_standby_issuer(world, ending):
    world.isolate(world.us)
    world.let_pass(25)
    world.run(5)
    id = approve(world)
    world.run(15)
    assert may_write(world, world.us, "acme/x")
    assert world.state(id) == "prepared"
    if ending == "confirms":
        world.heal()
        world.join_all(world.eu, world.us)
    else:
        revoke(world, world.us, "retired")
    world.until(lambda: world.state(id) == "active")


def test_expiry_fences_a_node_without_the_issuer_key(world):
    world.stop(listed_node(world))
    world.let_pass(25)
    world.run(5)
    world.enact("acme/x")


def test_a_renewed_node_may_write_a_day_after_the_quorum_was_lost(world):
    new = listed_node(world)
    world.stop(world.eu)
    world.let_pass(25)
    world.run(21)
    assert not may_write(world, new, "acme/y")
    world.answer(new, world.ask(new, AdmitRecords((sign(world, world.us).to_bytes(),))))
    assert may_write(world, new, "acme/y")


def test_an_issuer_does_not_confirm_between_signing_a_record_and_admitting_it(world):
    sign(world, world.us)
    id = approve(world)
    world.run(3)
    assert world.state(id) == "prepared"


def test_only_an_issuer_that_policies_wait_for_vouches(world):
    record = sign(world, world.us, "acme-other").record
    assert vouched_epoch(record) == FIRST_EPOCH
    assert vouched_epoch(replace(record, not_before_ms=record.not_before_ms + 1)) == UNKNOWN_EPOCH
    assert vouched_epoch(sign(world, listed_node(world)).record) == UNKNOWN_EPOCH
    world.us.peer.governance.log.is_copy = True
    assert vouched_epoch(sign(world, world.us).record) == UNKNOWN_EPOCH


def test_no_node_can_report_that_another_has_no_issuer_key(world):
    member = world.eu.peer.governance.log.members.nodes[world.us.peer.core.own.inception]
    report = Roster((replace(member, may_issue=False),))
    assert "does not match" in world.submit(world.bell, "members", report.to_body())


def test_a_revocation_fences_an_issuer_node_whose_expired_record_the_voters_dropped(world):
    world.stop(world.us)
    world.let_pass(25)
    world.run(5)
    nodes, node = world.eu.peer.governance.log.members.nodes, world.us.peer.core.own.inception
    nodes[node] = replace(nodes[node], record=bytes(32))
    revoke(world, world.us, "retired")
    world.enact("acme/x")
