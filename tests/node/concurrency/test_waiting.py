"""Backoff after failures, and polling with a timeout."""

import trio
from trio.testing import MockClock

from hive.node.concurrency.waiting import Failures, delays_s, until


def test_pauses_double_up_to_the_longest_and_start_again_after_a_success():
    failures, delays = Failures(), delays_s(0.5, 3)
    assert [failures.next_pause_s(delays) for _ in range(5)] == [0.5, 1, 2, 3, 3]
    failures.reset()
    assert failures.next_pause_s(delays) == 0.5


def test_polling_says_whether_the_condition_held_in_time():
    async def main():
        assert not await until(lambda: trio.current_time() >= 10, 1, timeout_s=5)
        assert await until(lambda: trio.current_time() >= 10, 1, timeout_s=60)
        assert trio.current_time() == 10

    trio.run(main, clock=MockClock(autojump_threshold=0))
