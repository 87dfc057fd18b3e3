from __future__ import annotations

from hive.protocol.discovery.bucket import Bucket
from tests.protocol.discovery.helpers import bucket, contact

# Behaviour that the `kademlia` package tests too (test_routing.py, test_node.py).


def test_split_puts_each_node_into_its_half() -> None:
    whole = bucket(0, 10, 5)
    whole.add_node(contact(5))
    whole.add_node(contact(6))
    one, two = whole.split()
    assert (len(one), one.range) == (1, (0, 5))
    assert (len(two), two.range) == (1, (6, 10))


def test_split_halves_do_not_overlap() -> None:
    left, right = bucket(0, 2**160 - 1, 20).split()
    assert right.range[0] - left.range[1] == 1
    assert isinstance(left, Bucket)


def test_a_full_bucket_refuses_a_new_contact() -> None:
    small = bucket(0, 10, 2)
    assert small.add_node(contact(1)) is True
    assert small.add_node(contact(2)) is True
    assert small.add_node(contact(3)) is False
    assert len(small) == 2


def test_the_newest_replacement_takes_the_place_of_a_removed_contact() -> None:
    small = bucket(0, 100, 3)
    contacts = [contact(number) for number in range(1, 6)]
    for one in contacts:
        small.add_node(one)
    assert small.get_nodes() == contacts[:3]
    assert list(small.replacement_nodes.values()) == contacts[3:]
    small.remove_node(contacts[0])
    assert small.get_nodes() == [*contacts[1:3], contacts[4]]
    assert list(small.replacement_nodes.values()) == [contacts[3]]
    for one in contacts:
        small.remove_node(one)
    assert not small
    assert not small.replacement_nodes


def test_range_includes_both_ends() -> None:
    small = bucket(0, 10, 10)
    assert [small.has_in_range(contact(n)) for n in (5, 11, 10, 0)] == [True, False, True, True]


def test_depth_is_computed_from_the_range_and_not_the_members() -> None:
    whole = bucket(0, 2**160 - 1, 20)
    whole.add_node(contact(1))
    whole.add_node(contact(2))
    assert whole.depth() == 0
    assert whole.split()[0].depth() == 1
