"""What is reported about a pull of an offer that was interrupted."""

import pytest

from hive.protocol.machine import Ticked
from hive.protocol.reconciliation.events import PeerGone
from hive.wire.clock import SECOND_US
from tests.support.protocol.reconciliation_world import Replica, World, peer


@pytest.mark.parametrize("is_gone", [True, False])
def test_another_peers_agreement_ends_the_warning_only_if_the_offering_peer_is_gone(is_gone):
    own, offering, other = replicas = [Replica(peer(number)) for number in (1, 2, 3)]
    world, machine = World(*replicas), own.machine
    world.connect()
    world.run(SECOND_US)
    del world.replicas[offering.id]
    machine._fetcher.add_parcel(offering.id, b"s" * 8, "acme/notes", 500)
    world.loses = lambda: True
    world.feed(own, Ticked())
    if is_gone:
        world.feed(own, PeerGone(offering.id))
    world.run(70 * SECOND_US)

    def reported():
        stalls = machine._stalls.current(world.now_us)
        return machine.catch_up(world.now_us)[1][offering.id], [each.peers for each in stalls]

    assert reported() == (500, [(offering.id,)])
    world.loses = lambda: False
    world.run(100 * SECOND_US)
    world.reconcile(own, other)
    assert reported() == ((0, []) if is_gone else (500, [(offering.id,)]))
