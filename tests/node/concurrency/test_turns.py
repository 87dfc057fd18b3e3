"""The call queue in virtual time. A call's work is a sleep on one simulated CPU."""

import math
from collections import Counter
from functools import partial, wraps

import pytest
import trio
from trio.testing import MockClock

from hive.node.concurrency import overload, turns
from hive.node.concurrency.turns import UNLIMITED, CallQueue, LaneKey, Overloaded, Patience

HTTP = Patience(0.5)


def virtual(test):
    @wraps(test)
    def run(**parameters):
        trio.run(partial(test, **parameters), clock=MockClock(autojump_threshold=0))

    return run


class Service:
    def __init__(self):
        self.queue = CallQueue()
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


@pytest.mark.parametrize(
    ("agent_count", "cost_s", "load"), [(1, 0.05, 2), (4, 0.05, 5), (4, 0.15, 2), (1_000, 0.05, 5)]
)
@virtual
async def test_overload_costs_only_the_excess_which_is_refused_early(agent_count, cost_s, load):
    service = Service()
    await service.offer(agent_count, cost_s, load, 0.5, math.inf)
    assert service.outcomes["in time"] >= 200
    assert service.outcomes["refused"] > service.outcomes["dropped"]


@virtual
async def test_clients_that_give_up_instead_of_being_refused_lose_only_the_excess():
    service = Service()
    await service.offer(4, 0.05, 2, math.inf, 1)
    assert service.outcomes["in time"] >= 170


@virtual
async def test_agents_that_overload_the_node_with_uneven_calls_leave_it_no_idle_time():
    service = Service()
    busy_count = 0
    async with trio.open_nursery() as nursery:
        for number in range(300):
            nursery.start_soon(service.call, number % 2, 0.2 if number % 3 else 0.005, HTTP)
            await trio.sleep(0.067)
            busy_count += service.cpu.locked()
    assert busy_count >= 290


@virtual
async def test_a_single_burst_is_served_in_full():
    service = Service()
    async with trio.open_nursery() as nursery:
        for _ in range(60):
            nursery.start_soon(service.call, "agent", 0.05, HTTP)
    assert service.steps["agent"] == 60


@virtual
async def test_a_slow_machine_with_few_callers_refuses_nothing():
    service = Service()
    with trio.move_on_after(30):
        async with trio.open_nursery() as nursery:
            for _ in range(turns.FEW_COUNT):
                nursery.start_soon(service.repeat, "agent", 0.9, HTTP)
    assert service.outcomes.keys() == {"in time", "late"}
    assert service.queue.queued_count == 0


@pytest.mark.parametrize(
    ("caller_count", "agent_count", "start_s"),
    [(32, 1, 0), (32, 32, 0), (64, 4, 10), (200, 200, 1.5)],
)
@virtual
async def test_a_fixed_pool_of_callers_is_never_refused(caller_count, agent_count, start_s):
    service = Service()
    with trio.move_on_after(40):
        async with trio.open_nursery() as nursery:
            for number in range(caller_count):
                nursery.start_soon(service.repeat, number % agent_count, 0.2, HTTP)
                await trio.sleep(start_s / caller_count)
    assert service.outcomes.keys() == {"in time", "late"}


@virtual
async def test_a_pool_that_starts_slowly_has_no_call_deferred_for_long():
    service = Service()

    async def caller(agent):
        while True:
            with trio.fail_after(overload.DETECTION_S + 1):
                await service.call(agent, 0.05, HTTP)

    with trio.move_on_after(15):  # while some calls are deferred
        async with trio.open_nursery() as nursery:
            for number in range(32):
                nursery.start_soon(caller, number % 4)
                await trio.sleep(0.5)
    assert service.outcomes.keys() == {"in time", "late"}
    assert service.queue.queued_count == 0


@virtual
async def test_a_pool_is_served_in_full_again_after_overload():
    service = Service()

    async def caller():
        while True:
            await service.call("pool", 0.1, HTTP)
            await trio.sleep(1)

    async with trio.open_nursery() as nursery:
        for _ in range(32):
            nursery.start_soon(caller)
        await service.offer(4, 0.05, 2, 0.5, math.inf)
        assert service.outcomes["refused"]
        await trio.sleep(overload.EVIDENCE_S)
        service.outcomes.clear()
        await trio.sleep(20)
        assert service.outcomes.keys() <= {"in time", "late"}
        nursery.cancel_scope.cancel()


@virtual
async def test_callers_that_keep_giving_up_are_overload_although_the_queue_does_not_grow():
    service = Service()
    await service.offer(1_000, 0.05, 2, 0.5, 1)
    assert service.outcomes["refused"] > 100
    assert service.outcomes["in time"] >= 200


@pytest.mark.parametrize(
    ("queued_counts", "state"),
    [
        ([100, 100, 100, 100], overload.CallLoad.STEADY),
        ([10, 20, 30, 40], overload.CallLoad.RISING),
        ([25, 50, 75, 100], overload.CallLoad.OVERLOADED),
    ],
)
def test_only_a_large_demand_that_keeps_rising_is_overload(queued_counts, state):
    detector = overload.OverloadDetector()
    detector.restart(0, 0)
    for second, queued_count in enumerate(queued_counts):
        detector.note_arrival(second, queued_count)
    assert detector.state(3) is state
    assert detector.state(3 + overload.OVERLOADED_S) is overload.CallLoad.STEADY


@pytest.mark.parametrize(("queued_count", "is_overloaded"), [(150, True), (99, False)])
def test_a_caller_that_gives_up_confirms_overload_only_if_demand_rises(queued_count, is_overloaded):
    detector = overload.OverloadDetector()
    detector.restart(0, 0)
    detector.note_arrival(0, 10)
    detector.note_arrival(1, 100)
    detector.note_abandoned()
    detector.note_arrival(1.1, queued_count)
    assert (detector.state(1.1) is overload.CallLoad.OVERLOADED) == is_overloaded


@virtual
async def test_choosing_the_next_call_does_not_look_at_every_waiting_agent(monkeypatch):
    service = Service()
    looks = []
    start_time = service.queue._start_time
    monkeypatch.setattr(
        service.queue, "_start_time", lambda turn: looks.append(1) or start_time(turn)
    )
    async with trio.open_nursery() as nursery:
        for agent in range(600):
            nursery.start_soon(service.call, agent, 0.001)
    assert service.steps.total() == 600
    assert len(looks) < 600 * 2 * overload.POOL_COUNT


@pytest.mark.parametrize("step_count", [1, 40])
@virtual
async def test_a_quiet_agent_waits_for_little_of_a_busy_agents_work(step_count):
    service = Service()
    await service.call("quiet", 0.02)
    await service.call("busy", 0.02, UNLIMITED, step_count)
    async with trio.open_nursery() as nursery:
        for _ in range(50):
            nursery.start_soon(service.repeat, "busy", 0.02, UNLIMITED, step_count)
        for number in range(10):
            await trio.sleep(0.307)
            before = service.steps["busy"]
            await service.call("quiet", 0.02, HTTP)
            assert service.steps["quiet"] == number + 2
            assert service.steps["busy"] - before <= 4
        nursery.cancel_scope.cancel()


@virtual
async def test_long_calls_leave_the_node_free_for_most_reads_only_while_somebody_reads():
    service = Service()
    await service.call("quiet", 0.005)
    await service.call("busy", 0.3)
    async with trio.open_nursery() as nursery:
        for _ in range(10):
            nursery.start_soon(service.repeat, "busy", 0.3)
        free_count = 0
        for _ in range(40):
            await trio.sleep(0.437)
            free_count += not service.cpu.locked()
            nursery.start_soon(service.call, "quiet", 0.005)
        assert free_count > 20
        await trio.sleep(2 * turns.READER_S)
        before = service.steps["busy"]
        await trio.sleep(3)
        assert service.steps["busy"] - before == 10
        nursery.cancel_scope.cancel()


@virtual
async def test_most_reads_meet_neither_a_bulk_write_nor_its_indexing():
    service = Service()
    indexed_at = 0.0

    async def write():
        nonlocal indexed_at
        while True:
            turn = await service.queue.take(LaneKey("busy", "write"), "remember_many")
            indexed_at = trio.current_time() + 0.45
            await trio.sleep(0.3)
            service.queue.end(turn)

    await service.call("quiet", 0.005)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(write)
        free_count = 0
        for _ in range(100):
            await trio.sleep(0.2)
            free_count += trio.current_time() >= indexed_at
            await service.call("quiet", 0.02)
        assert free_count > 50
        nursery.cancel_scope.cancel()


async def write_without_pause(service, agent):
    while True:
        turn = await service.queue.take(LaneKey(agent, "write"), "remember")
        async with service.cpu:
            await trio.sleep(0.004)
        service.queue.end(turn)
        service.steps["writers"] += 1


@virtual
async def test_an_occasional_read_does_not_wait_for_each_of_many_writers():
    service = Service()
    async with trio.open_nursery() as nursery:
        for agent in range(32):
            nursery.start_soon(write_without_pause, service, agent)
        for _ in range(10):
            await trio.sleep(0.1)
            before = service.steps["writers"]
            await service.call("quiet", 0.02)
            assert service.steps["writers"] - before <= 2
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("caller_count", [1, 4])
@virtual
async def test_reads_without_pause_and_many_writers_get_half_of_the_time_each(caller_count):
    service = Service()
    with trio.move_on_after(2):
        async with trio.open_nursery() as nursery:
            for agent in range(32):
                nursery.start_soon(write_without_pause, service, agent)
            for _ in range(caller_count):
                nursery.start_soon(service.repeat, "reader", 0.02)
    assert 0.4 <= service.steps["writers"] * 0.004 / 2 <= 0.6


@virtual
async def test_agents_share_time_and_not_calls():
    service = Service()
    with trio.move_on_after(10):
        async with trio.open_nursery() as nursery:
            for _ in range(4):
                nursery.start_soon(service.repeat, "long", 0.02, UNLIMITED, 10)
                nursery.start_soon(service.repeat, "short", 0.02)
    assert 0.4 <= service.steps["short"] / service.steps.total() <= 0.6


@virtual
async def test_a_waiting_call_holds_no_turn_and_is_not_charged():
    queue = CallQueue()

    async def poll():
        turn = await queue.take(LaneKey("agent", "other"), "changes", HTTP)
        with turns.waiting():
            await turns.sleep(60)
        queue.end(turn)
        assert (trio.current_time(), turn.used_s) == (60, 0)

    async with trio.open_nursery() as nursery:
        for _ in range(50):
            nursery.start_soon(poll)


@virtual
async def test_a_call_that_hangs_does_not_stop_the_queue():
    service = Service()
    await service.queue.take(LaneKey("agent", "read"), "recall")
    await service.call("agent", 0.02)
    assert service.outcomes == {"in time": 1}
