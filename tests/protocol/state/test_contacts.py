"""A node notices the restart or death of a contact outside its cell and rings."""

from __future__ import annotations

import pytest

from hive.protocol import events as ev
from hive.protocol.membership.cell import scope_of
from hive.protocol.membership.messages import SIGNED_LABEL
from hive.trust.crypto.keys import verify
from tests.protocol.state.helpers import Counted, id_of, knows, two_cells
from tests.support.protocol.peer_federation import found, key
from tests.support.protocol.peer_world import Node, World

CELL = 4


@pytest.mark.slow
def test_nodes_reconnect_without_their_seed_after_a_partition_of_several_days() -> None:
    """Records last a day, so each side has retired all its contacts on the other.

    Threat (insider or accident): Changed addresses, lost bootstrap node.
    Defence: A persistent peer cache; all known addresses are retried with backoff.
    """
    world = World(found("acme", "bell", "corp"))
    seed, *nodes = (world.add(f, f"{f}-{n}") for n, f in enumerate(("acme", "bell", "corp") * 2))
    world.join_all(seed, *nodes)
    world.run(20)
    world.stop(seed)
    here, there = nodes[:2], nodes[2:]
    world.partition(here, there)
    for _ in range(4):
        world.run(20)
        world.let_pass(12)
    world.run(20)
    assert knows(*here)
    assert not any(knows(one, other) for one in here for other in there)
    world.heal()
    world.run(10 * 60)
    assert all(knows(one, other) for one in here for other in there)


class Moving(World):
    """A datagram arrives only if it is sent to its receiver's current address."""

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        if isinstance(effect, ev.SendDatagram):
            known = node.peer.handshakes.known.get(effect.receiver)
            if known is not None and known.endpoint != self.nodes[effect.receiver].endpoint:
                return
        super()._perform_one(node, effect)


def test_two_nodes_that_move_at_once_find_each_other_again() -> None:
    """As when a site gets new addresses: each announces its move to the other's old address."""
    world = Moving(found("acme", "bell", "corp"))
    one, other, third = (world.add(org, f"{org}-1") for org in ("acme", "bell", "corp"))
    world.join_all(third, one, other)
    world.run(20)
    for mover in (one, other):
        mover.endpoint = ev.Endpoint(f"{mover.name}-moved", 7_000)
        third.peer.handle(ev.Reached(id_of(mover), mover.endpoint), world.now(third))
    world.run(20)
    for node, sought in ((one, other), (other, one)):
        known = node.peer.handshakes.known.get(id_of(sought))
        assert known is not None
        assert known.endpoint == sought.endpoint


@pytest.mark.slow
def test_lookups_of_a_peer_behind_a_firewall_back_off() -> None:
    """Two organisations block each other but admit a third, which knows another address."""
    world = Counted(found("acme", "bell", "corp"))
    one, other, third = (world.add(org, f"{org}-1") for org in ("acme", "bell", "corp"))
    world.join_all(third, one, other)
    world.run(20)
    world.partition([one], [other])
    inner = ev.Endpoint("10.0.0.2", 7_000)
    for _ in range(20 * 6):
        third.peer.handle(ev.Reached(id_of(other), inner), world.now(third))
        world.run(10)
    assert 1 <= world.greetings.count((id_of(one), inner)) <= 10


@pytest.mark.slow
def test_a_node_announces_itself_alive_again_after_a_key_rotation() -> None:
    world, (node, *_), _ = two_cells()
    fresh = key("next")
    node.keys.by_digest[fresh.public.digest] = fresh
    node.peer.core.own.key = fresh.public
    world.run(5)
    cell = node.peer.hierarchy.cell
    own = cell.view.get(id_of(node))
    assert own is not None
    assert own.proof is not None
    root = own.proof.root(scope_of(node.peer.hierarchy.place.cell_scope))
    assert root is not None
    assert verify(fresh.public, SIGNED_LABEL, root, own.proof.signature)
