from __future__ import annotations

from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import SECOND_US
from tests.support.protocol.reconciliation_world import (
    Replica,
    World,
    chain_of,
    memory,
    peer,
    pen_of,
)


def test_permanently_missing_bodies_do_not_starve_other_missing_bodies() -> None:
    config = ReconciliationConfig(missing_bodies_max=4)
    lacking, other = Replica(peer(1), config=config), Replica(peer(2), config=config)
    world = World(lacking, other)
    hollow = chain_of(pen_of(1), [memory(f"kept back {number}") for number in range(200)])
    lost = chain_of(pen_of(2), [memory("lost")] * 3)
    for replica in (lacking, other):
        world.give(replica, hollow, body=False)
    world.give(other, lost)
    world.give(lacking, lost, body=False)
    world.connect()
    world.run(300 * SECOND_US)
    assert lacking.store.missing_bodies(999) == tuple(delta.id for delta in hollow)
