from heapq import heappop, heappush
from itertools import count

from simulations.engine.link_queue import QUEUE_US, LinkQueue

PACKET_BYTES = 1_250
PACKET_US = 10_000  # at 1 Mbit/s


def slow_link():
    timers, order = [], count()
    queue = LinkQueue(1, lambda at_us, action: heappush(timers, (at_us, next(order), action)))
    return queue, timers


def test_a_datagram_is_dropped_only_while_the_queue_is_full():
    queue, _ = slow_link()
    times = [queue.add_datagram(PACKET_BYTES, 0) for _ in range(22)]
    assert times == [*range(PACKET_US, QUEUE_US + 1, PACKET_US), None, None]
    assert queue.add_datagram(PACKET_BYTES, PACKET_US) == QUEUE_US + PACKET_US
    assert queue.dropped_count == 2
    assert queue.busy_us(50_000) == 50_000
    assert queue.busy_us(10**9) == QUEUE_US + PACKET_US


def test_streams_wait_take_turns_and_leave_room_for_datagrams():
    queue, timers = slow_link()
    left_us = {"long": [], "short": []}
    for stream, segment_count in (("long", 500), ("short", 10)):
        for _ in range(segment_count):
            queue.add_segment(stream, PACKET_BYTES, 0, left_us[stream].append)
    assert queue.add_datagram(PACKET_BYTES, 0) < QUEUE_US
    while timers:
        heappop(timers)[2]()
    assert left_us["long"] == sorted(left_us["long"])
    assert (len(left_us["long"]), left_us["long"][-1]) == (500, 511 * PACKET_US)
    assert left_us["short"][-1] < 35 * PACKET_US
