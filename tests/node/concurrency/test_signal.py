import pytest
import trio
from trio.testing import MockClock

from hive.node.concurrency.signal import Signal


@pytest.mark.parametrize(("deadline", "holds", "ends_at"), [(9, True, 2), (1.5, False, 1.5)])
def test_a_wait_ends_when_its_condition_holds_or_at_its_deadline(deadline, holds, ends_at):
    signal = Signal()

    async def notify_each_second():
        for _ in range(3):
            await trio.sleep(1)
            signal.notify()

    async def scenario():
        async with trio.open_nursery() as nursery:
            nursery.start_soon(notify_each_second)
            assert await signal.until(lambda: signal.count == 2, deadline) == holds
            assert trio.current_time() == ends_at

    trio.run(scenario, clock=MockClock(autojump_threshold=0))


@pytest.mark.parametrize(("notification_count", "ends_at"), [(0, 5), (1, 0)])
def test_a_notification_during_the_waiters_work_is_not_lost(notification_count, ends_at):
    signal = Signal()

    async def scenario():
        count = signal.count
        for _ in range(notification_count):
            signal.notify()
        await signal.wait_after(count, deadline=5)
        assert trio.current_time() == ends_at

    trio.run(scenario, clock=MockClock(autojump_threshold=0))
