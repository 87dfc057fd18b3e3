from __future__ import annotations

import pytest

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


@pytest.mark.parametrize("log_count", [1, 80])
def test_a_session_ends_if_the_responder_refuses_a_namespace_and_settles_nothing(log_count) -> None:
    refused = {"acme/secret"}
    one = Replica(peer(1), admissible=lambda _, namespace: namespace not in refused)
    two = Replica(peer(2))
    world = World(one, two)
    for number in range(1, log_count + 1):
        world.give(two, chain(number, 1, "acme/secret"))
    world.connect()
    world.reconcile(two, one)
    world.run(2 * SECOND_US)
    assert one.machine.has_fetched_from(two.id, world.now_us)
    assert two.machine.has_fetched_from(one.id, world.now_us)
    assert not any(b"acme/secret" in send.payload for by, send in world.sent if by == one.id)
    refused.clear()
    world.reconcile(two, one)
    world.run(2 * SECOND_US)
    assert one.digest() == two.digest()
