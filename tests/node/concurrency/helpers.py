"""Helpers that several test files of this package use."""

from collections import Counter
from functools import partial, wraps

import trio
from trio.testing import MockClock

from hive.node.concurrency.turns import UNLIMITED, CallQueue, LaneKey, Overloaded, Patience

HTTP = Patience(0.5)


def virtual(test):
    @wraps(test)
    def run(**parameters):
        trio.run(partial(test, **parameters), clock=MockClock(autojump_threshold=0))

    return run


class Service:
    def __init__(self):
        self.queue = CallQueue(width=1)
        self.cpu = trio.Lock()
        self.steps = Counter()
        self.outcomes = Counter()

    async def call(self, agent, step_s, patience=UNLIMITED, step_count=1):
        began = trio.current_time()
        try:
            turn = await self.queue.take(LaneKey(agent, "read"), "recall", patience)
        except Overloaded:
            self.outcomes["refused" if trio.current_time() == began else "dropped"] += 1
            return
        try:
            for _ in range(step_count):
                async with self.cpu:
                    await trio.sleep(step_s)
                self.steps[agent] += 1
        finally:
            self.queue.end(turn)
        self.outcomes["in time" if trio.current_time() - began <= 1 else "late"] += 1

    async def repeat(self, *arguments):
        while True:
            await self.call(*arguments)
            if self.outcomes["refused"]:
                return

    async def offer(self, agent_count, cost_s, load, wait_s_max, timeout_s):
        """Offers `load` times the work of 200 calls."""
        async with trio.open_nursery() as nursery:
            for number in range(200 * load):
                gone_at = trio.current_time() + timeout_s
                patience = Patience(wait_s_max, lambda at=gone_at: trio.current_time() > at)
                nursery.start_soon(self.call, number % agent_count, cost_s, patience)
                await trio.sleep(cost_s / load)
