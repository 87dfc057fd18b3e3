from hive.node.facades.diagnostics.policy import handovers
from hive.policy.rules import CapabilityRules
from hive.protocol.commands import AdmitRecords
from hive.protocol.policy.handover import Handover
from hive.protocol.state.access_policy import AccessPolicy
from simulations.peers.world.federation import START_US
from tests.protocol.policy.helpers import EU, code, revoke
from tests.support.policy.policy_world import holds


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


def test_a_handover_keeps_nothing_and_erases_what_a_seal_cut_off(world, monkeypatch):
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
    monkeypatch.setattr(Handover, "_keeps", lambda *arguments: False)
    world.enact("acme/x", EU)
    world.until(lambda: not world.us.store.namespaces())
    world.run(70)
    assert world.us.store.cut_off(handed_over[0]) is None
    assert world.us.store.cut_off(cut[0]).delta.body
    monkeypatch.undo()
    world.until(lambda: not world.us.store.cut_offs(1), 120)
    assert world.eu.store.cut_off(cut[0]).delta.body


def test_a_handover_for_a_setting_erases_what_a_seal_cut_off_once_a_holder_has_it(
    world, monkeypatch
):
    cut = world.write(world.us, "acme/x").ids
    handed_over = world.write(world.eu, "acme/x").ids
    world.until(lambda: holds(world.eu, cut) and holds(world.us, handed_over))
    agent = world.us.peer.core.trust.signed(world.us.store.delta(cut[0]).delta.header.leaf)
    at_ms = world.now(world.eu).wall_us - START_US
    world.ask(world.eu, AdmitRecords((world.federation.orgs["acme"].revocation(agent, at_ms),)))
    world.until(lambda: world.us.store.cut_off(cut[0]))
    world.stop(world.us)
    law = CapabilityRules({"acme/x": ("eu-west",)})
    monkeypatch.setattr(Handover, "_keeps", lambda *arguments: False)
    us = world.start("acme-us", "us-east", store=world.us.store, boot=2, is_recovered=True, law=law)
    world.until(lambda: not us.store.namespaces())
    world.run(30)
    assert us.store.cut_off(handed_over[0]) is None
    assert us.store.cut_off(cut[0]).delta.body
    monkeypatch.undo()
    world.until(lambda: not us.store.cut_offs(1), 60)
    assert world.eu.store.cut_off(cut[0]).delta.body


def test_a_restored_node_hands_nothing_to_a_peer_that_may_have_been_revoked(world, monkeypatch):
    ids = world.write(world.us, "acme/x").ids
    access = world.us.peer.core.access
    monkeypatch.setattr(AccessPolicy, "is_withheld_from", lambda self, peer: self is access)
    world.enact("acme/x", EU)
    world.run(10)
    assert holds(world.us, ids)
