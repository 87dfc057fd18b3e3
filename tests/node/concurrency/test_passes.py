import math

import pytest
import trio
from trio.testing import MockClock

from hive.node.concurrency.passes import SOON, Passes
from hive.node.concurrency.signal import Signal
from hive.wire.clock import SECOND_US, Now

TASKS = ("Relocator.run", "Deliveries.run", "LateWrites.run", "repeat_forgets")


def passes_within_a_minute(changes_at_s, deadline=math.inf, work_s=0):
    """When each pass begins. Only the first wait has the deadline."""
    changed = Signal()
    began_s = []

    async def change():
        for at_s in changes_at_s:
            await trio.sleep_until(at_s)
            changed.notify()

    async def scenario():
        passes = Passes(changed)
        with trio.move_on_after(60):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(change)
                while True:
                    await passes.next(math.inf if began_s else deadline)
                    began_s.append(trio.current_time())
                    await trio.sleep(work_s)

    trio.run(scenario, clock=MockClock(autojump_threshold=0))
    return began_s


@pytest.mark.parametrize(
    ("changes_at_s", "deadline", "began_s"),
    [
        ([], math.inf, []),
        ([], SOON, [2]),
        ([], 9, [10]),
        ([4.5, 5, 5.5], math.inf, [6]),
        ([5, 31], 50, [6, 32]),
    ],
)
def test_a_pass_follows_only_a_change_or_a_deadline(changes_at_s, deadline, began_s):
    assert passes_within_a_minute(changes_at_s, deadline) == began_s


def test_a_change_during_a_pass_causes_another():
    assert passes_within_a_minute([1, 2.5], work_s=1) == [2, 5]


class Steps(trio.abc.Instrument):
    def __init__(self):
        self.tasks = set()

    def before_task_step(self, task):
        self.tasks.update(name for name in TASKS if task.name.endswith(name))


async def tasks_that_run(world, seconds, meanwhile=None):
    steps = Steps()
    trio.lowlevel.add_instrument(steps)
    if meanwhile:
        await meanwhile()
    await world.advance(seconds)
    trio.lowlevel.remove_instrument(steps)
    return steps.tasks


def test_unused_features_sleep_until_a_commit_or_a_step_of_the_clock(in_world):
    async def scenario(world):
        async def write():
            await world.call("acme-1", "remember", text="Pump seven leaks", namespace="commons")

        async def step_clock():
            world.machines["acme-1"].clock.error_us = 2_000_000

        assert await tasks_that_run(world, 10, write) == set(TASKS)
        assert await tasks_that_run(world, 10) == set()
        assert "Relocator.run" in await tasks_that_run(world, 3, step_clock)

    in_world(scenario, names=("acme-1",), is_governed=False)


def test_a_suspend_wakes_the_tasks_because_their_deadlines_did_not_advance(in_world):
    async def scenario(world):
        clock = world.machines["acme-1"].clock
        read = clock.read

        def read_after_suspend():
            now = read()
            return Now(now.monotonic_us + 5 * SECOND_US, now.wall_us + 5 * SECOND_US)

        async def suspend():
            clock.read = read_after_suspend

        await world.advance(10)
        assert "Relocator.run" in await tasks_that_run(world, 3, suspend)

    in_world(scenario, names=("acme-1",), is_governed=False)
