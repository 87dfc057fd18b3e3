from hive.protocol.commands import Done
from hive.protocol.durability.commands import CheckWrite
from tests.protocol.durability.helpers import APPROVAL, PRIVATE, approved_write
from tests.support.policy.policy_world import holds


def test_a_lag_bound_stops_writes_until_another_region_catches_up(world):
    nearby = world.start("acme-eu2", "eu-west")
    world.run(5)
    world.enact(PRIVATE, "max_lag_seconds = 5")
    world.store()
    world.run(6)
    assert world.do(CheckWrite(PRIVATE)) == Done()  # replicated, though not yet measured
    world.isolate(world.us)
    ids = world.store() + world.store()
    assert world.do(CheckWrite(PRIVATE)) == Done()
    world.run(6)
    assert holds(nearby, ids)
    at_risk, lag_ms = world.backlog()
    assert (at_risk, lag_ms // 1000) == (2, 6)
    assert world.do(CheckWrite(PRIVATE)).refusal.reason.code == "replication_lag"
    world.heal()
    world.until(lambda: world.do(CheckWrite(PRIVATE)) == Done())
    assert world.backlog() == (0, 0)


def test_an_approved_write_waits_for_the_lag_bound(world):
    world.enact(PRIVATE, f"max_lag_seconds = 1{APPROVAL}")
    world.isolate(world.us)
    assert world.state(approved_write(world, "first otter")) == "done"
    id = approved_write(world)
    assert (world.state(id), world.eu.store.heads(PRIVATE)[0].sequence) == ("approved", 1)
    world.heal()
    world.until(lambda: world.state(id) == "done")
