from __future__ import annotations

from hive.protocol.membership.ring_messages import Outline
from hive.protocol.state.place import Level
from hive.wire.ids import Digest
from tests.protocol.membership.helpers import CELLS, MEMBERS, speakers, world
from tests.protocol.membership.membership_network import SECOND, now_at


def test_a_summary_is_accepted_only_from_a_representative() -> None:
    network = world(b"outline")
    listener = network.nodes[sorted(speakers(network, 0))[0]].hierarchy
    ordinary = next(
        node.identity.peer
        for name, node in network.nodes.items()
        if name[0] == "1" and name not in speakers(network, 1)
    )
    lie = Outline(int(Level.CLUSTER), 99, 1, Digest(bytes(32)), 1, ()).to_body()
    listener.received_ring_message(ordinary, lie, now_at(network.now_us))
    told = listener.outlines.of(Level.CLUSTER, CELLS[1])
    assert told is not None
    assert told.outline.live_count == MEMBERS


def test_a_cells_interests_reach_other_cells_in_its_summary() -> None:
    network = world(b"interest")
    token = b"t" * 16
    for name, node in network.nodes.items():
        node.hierarchy.wants(wants_all=False, tokens=(token,) if name == "1.3" else ())
    network.run(90 * SECOND)
    for name in speakers(network, 0):
        hierarchy = network.nodes[name].hierarchy
        told = hierarchy.outlines.of(Level.CLUSTER, CELLS[1])
        assert told is not None
        assert (told.outline.wants_all, told.outline.tokens) == (0, (token,))
        assert not hierarchy.shares_interest(CELLS[1])
        hierarchy.wants(wants_all=False, tokens=(b"s" * 16, token))
        assert hierarchy.shares_interest(CELLS[1])


def test_a_restarted_super_peer_receives_its_cells_interests_again() -> None:
    network = world(b"interest")
    token = b"t" * 16
    quiet = min({name for name in network.nodes if name[0] == "1"} - speakers(network, 1))
    network.nodes[quiet].hierarchy.wants(wants_all=False, tokens=(token,))
    network.run(10 * SECOND)
    first = min(speakers(network, 1))
    network.kill(first)
    network.revive(first, *(name for name in network.nodes if name != first))
    assert quiet not in speakers(network, 1)
    network.run(90 * SECOND)
    peer = network.nodes[quiet].identity.peer
    told = network.nodes[first].hierarchy.outlines._interests.get(peer)
    assert told is not None
    assert told.tokens == (token,)
