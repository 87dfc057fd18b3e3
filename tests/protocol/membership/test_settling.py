from __future__ import annotations

from hive.protocol.membership.settling import WAITS_MAX
from hive.protocol.state.place import Level, Place
from tests.protocol.membership.helpers import CELLS, MEMBERS, world
from tests.protocol.membership.membership_network import SECOND


def test_a_newcomer_joins_no_ring_before_it_knows_its_cell() -> None:
    network = world(b"newcomers")
    for number in range(MEMBERS, 4 * MEMBERS):
        name = f"0.{number}"
        node = network.add(name, CELLS[0], f"org{number % 4}")
        network.introduce(name, "0.0")
        network.introduce(name, "1.0")
        network.run(10 * SECOND)
        assert node.hierarchy.is_super_peer or Level.CLUSTER not in node.bytes_sent, name


def test_new_cell_members_delay_joining_a_ring_only_up_to_a_limit() -> None:
    network = world(b"slowly")
    place = Place("eu", "c1", "slow")
    node = network.add("slow", place, "org0")
    network.introduce("slow", "0.0")
    entered = []
    for number in range(2 * WAITS_MAX):
        network.add(f"mate {number}", place, "org1")
        network.introduce("slow", f"mate {number}")
        network.run(SECOND // 2)
        entered.append(node.hierarchy.is_in_ring(Level.CLUSTER))
    assert entered == [False] * (2 * WAITS_MAX - 1) + [True]
