"""An alarm wakes its task at the most recently set time, or at once on `ring`."""

from __future__ import annotations

import pytest
import trio
import trio.testing

from hive.node.runtime.alarm import Alarm
from hive.wire.clock import SECOND_US


@pytest.mark.parametrize(
    ("moved_to_s", "is_rung", "woke_at_s"),
    [(5, False, 5), (2, False, 2), (9, False, 9), (-1, False, 0), (9, True, 0)],
)
def test_an_alarm_wakes_its_task_at_the_new_time_or_when_ring_is_called(
    moved_to_s: int, is_rung: bool, woke_at_s: int
) -> None:
    async def main() -> float:
        alarm = Alarm()
        alarm.ring()  # no effect, because no task sleeps yet
        async with trio.open_nursery() as nursery:
            nursery.start_soon(alarm.sleep, 5 * SECOND_US, 0)
            await trio.testing.wait_all_tasks_blocked()
            assert alarm.has_sleeper
            if is_rung:
                alarm.ring()
            alarm.move(moved_to_s * SECOND_US, 0)
        assert not alarm.has_sleeper
        return trio.current_time()

    assert trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0)) == woke_at_s
