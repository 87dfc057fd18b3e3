from hive.memory.deltas.log import State
from hive.protocol.events import Stored
from hive.protocol.settings.governance import LEASE_US
from tests.protocol.policy.helpers import FROZEN, code
from tests.support.policy.policy_world import holds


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
    # No anchor covers these writes, and the new policy refuses them, so their node keeps them.
    world.until(lambda: set(world.us.peer.watermark_review.held) == set(ids))
    assert all(world.us.store.cut_off(id).delta.body for id in ids)
    world.run(15)
    assert code(world.write(late, "acme/x")) == "law_denied"


def test_a_lease_that_ends_during_the_disk_write_withholds_the_acknowledgement(world, monkeypatch):
    world.enact("acme/x")
    world.isolate(world.us)
    put = world._put
    monkeypatch.setattr(
        world, "_put", lambda us, to, e: put(LEASE_US if isinstance(e, Stored) else us, to, e)
    )
    answer = world.write(world.us, "acme/x")
    assert (code(answer), len(answer.already)) == ("no_lease", 1)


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
