import math

import pytest
import trio

from hive.node.concurrency import overload, turns
from tests.node.concurrency.helpers import HTTP, Service, virtual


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
