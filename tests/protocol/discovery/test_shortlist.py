from __future__ import annotations

from kademlia.node import Node

from hive.protocol.discovery.shortlist import Candidate, Shortlist
from tests.protocol.discovery.helpers import OWN, contact


def candidates(count: int) -> list[Candidate]:
    return [Candidate(contact(number).peer, b"", None) for number in range(count)]


def test_shortlist_shows_at_most_k_in_order_of_distance() -> None:
    heap = Shortlist(Node(OWN), 5, 40)
    for one in reversed(candidates(10)):
        heap.push(one)
    assert len(heap) == 5
    assert [one.long_id for one in heap] == [0, 1, 2, 3, 4]


def test_a_removed_candidate_is_replaced_by_the_next_and_never_added_again() -> None:
    heap = Shortlist(Node(OWN), 5, 40)
    nodes = candidates(10)
    heap.push(nodes)
    heap.remove([nodes[0].id, nodes[1].id])
    heap.push(nodes)
    assert [one.long_id for one in heap] == [2, 3, 4, 5, 6]


def test_shortlist_is_bounded_and_drops_the_farthest() -> None:
    heap = Shortlist(Node(OWN), 5, 12)
    heap.push(candidates(100))
    assert [one.long_id for one in heap.walk()] == list(range(12))
