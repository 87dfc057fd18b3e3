import pytest
import trio
from trio.testing import MockClock, wait_all_tasks_blocked

from hive.node.concurrency.call_limiter import CallLimiter


@pytest.mark.parametrize(
    ("agents", "starts_s"), [("abcde", [0, 0, 1, 1, 2]), ("aaab", [0, 1, 2, 0])]
)
def test_two_calls_run_at_once_but_only_one_of_each_agent(agents, starts_s):
    limiter = CallLimiter(2)
    started = {}

    async def call(number, agent):
        async with limiter.admitted(agent):
            started[number] = trio.current_time()
            await trio.sleep(1)

    async def scenario():
        async with trio.open_nursery() as nursery:
            for number, agent in enumerate(agents):
                nursery.start_soon(call, number, agent)
                await wait_all_tasks_blocked()

    trio.run(scenario, clock=MockClock(autojump_threshold=0))
    assert started == dict(enumerate(starts_s))
