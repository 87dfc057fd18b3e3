from __future__ import annotations

from hive.protocol.membership.gossip_queue import GossipQueue
from hive.protocol.membership.messages import Signed
from tests.protocol.membership.helpers import PEERS

SIZE = 140


def said(author: int, subject: int, incarnation: int = 1) -> Signed:
    return Signed(PEERS[author], PEERS[subject], 1, incarnation, b"s" * 64)


def test_gossip_order_is_least_sent_first_then_newest_first() -> None:
    queue = GossipQueue(10)
    first, second, third = said(0, 1), said(0, 2), said(0, 3)
    queue.push(first)
    queue.push(second)
    assert queue.take(1 * SIZE, 4) == [second]
    queue.push(third)
    assert queue.take(2 * SIZE, 4) == [third, first]
    assert queue.take(3 * SIZE, 4) == [first, third, second]


def test_a_statement_is_dropped_after_its_last_send() -> None:
    queue = GossipQueue(10)
    queue.push(said(0, 1))
    assert sum(len(queue.take(5 * SIZE, 3)) for _ in range(10)) == 3
    assert len(queue) == 0


def test_a_newer_statement_of_the_same_author_replaces_the_older() -> None:
    queue = GossipQueue(10)
    queue.push(said(0, 1, 1))
    queue.push(said(0, 1, 2))
    assert queue.take(5 * SIZE, 3) == [said(0, 1, 2)]
    queue.invalidate(PEERS[1])
    assert len(queue) == 0


def test_a_full_queue_drops_the_most_often_sent_statement() -> None:
    queue = GossipQueue(2)
    queue.push(said(0, 1))
    queue.take(1 * SIZE, 9)
    queue.push(said(0, 2))
    queue.push(said(0, 3))
    assert queue.take(5 * SIZE, 9) == [said(0, 3), said(0, 2)]
