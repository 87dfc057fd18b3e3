"""Short queued writes start together, in one pass of the event loop."""

import pytest
import trio
import trio.testing

from hive.node.concurrency.turns import BURST_COUNT_MAX, READS_EXPECTED_S, CallQueue, LaneKey


def started_together(keys, cost_s, since_read_s=None):
    """Queues a call for each key. Returns, in their order of starting, each call's position and
    how many calls were running."""
    queue = CallQueue(width=1)
    started = []

    async def call(position, key):
        turn = await queue.take(key, "call")
        started.append((position, len(queue._running)))
        queue.end(turn)

    async def main():
        for key in dict.fromkeys(keys):
            turn = await queue.take(key, "call")
            await trio.sleep(cost_s)  # the expected time of the lane's next call
            queue.end(turn)
        if since_read_s is not None:
            queue.end(await queue.take(LaneKey("reader", "read"), "get"))
            await trio.sleep(since_read_s)
        blocker = await queue.take(LaneKey("blocker", "other"), "blocker")
        async with trio.open_nursery() as nursery:
            for position, key in enumerate(keys):
                nursery.start_soon(call, position, key)
                await trio.testing.wait_all_tasks_blocked()
            queue.end(blocker)

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))
    return started


def writes(count):
    return [LaneKey(number, "write") for number in range(count)]


@pytest.mark.parametrize(("cost_s", "most"), [(0.0004, BURST_COUNT_MAX), (0.0015, 2), (0.01, 1)])
def test_a_burst_is_bounded_in_number_and_time(cost_s, most):
    assert max(count for _, count in started_together(writes(9), cost_s)) == most


@pytest.mark.parametrize(
    ("since_read_s", "most"), [(1, 1), (READS_EXPECTED_S + 1, BURST_COUNT_MAX)]
)
def test_writes_start_one_by_one_for_a_while_after_a_read(since_read_s, most):
    assert max(count for _, count in started_together(writes(9), 0.0004, since_read_s)) == most


def test_one_agents_writes_start_one_by_one_in_their_order():
    started = started_together([LaneKey("ann", "write")] * 6, 0.0004)
    assert started == [(position, 1) for position in range(6)]
