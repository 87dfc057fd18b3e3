from __future__ import annotations

from hive.wire.clock import SECOND_US
from tests.protocol.reconciliation.bounds_helpers import chain
from tests.support.protocol.reconciliation_world import Replica, World, peer


def test_permanently_different_replicas_soon_cost_100_bytes_per_probe() -> None:
    """One side refuses a log that the other holds."""
    refused = chain(7)
    one = Replica(peer(1), refuses=lambda delta: delta.header.author == refused[0].header.author)
    two = Replica(peer(2))
    world = World(one, two)
    world.give(two, chain(1) + refused)
    world.connect()
    world.run(200 * SECOND_US)
    world.sent.clear()
    world.run(90 * SECOND_US)
    probes = [send for _, send in world.sent if send.payload[2:10] == b"rc-probe"]
    assert probes
    assert world.bytes_sent() <= 100 * len(probes)
