"""The call queue in virtual time. A call's work is a sleep on one simulated CPU."""

import pytest
import trio

from hive.node.concurrency import overload, turns
from hive.node.concurrency.turns import UNLIMITED, CallQueue, LaneKey
from tests.node.concurrency.helpers import HTTP, Service, virtual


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
    queue = CallQueue(width=1)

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


@virtual
async def test_a_scan_delays_another_agents_scan_but_not_its_update():
    queue = CallQueue(1)
    waits_s = {}

    async def call(agent, operation, work_s):
        arrived_at = trio.current_time()
        turn = await queue.take(LaneKey(agent, "write"), operation)
        waits_s[agent] = trio.current_time() - arrived_at
        if operation == "forget_matching":
            turns.begin_scan()
        await trio.sleep(work_s)
        queue.end(turn)

    await call("editor", "update", 0.1)
    await call("second", "forget_matching", 0.1)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(call, "first", "forget_matching", 3)
        await trio.sleep(0.01)
        await call("editor", "update", 0.01)
        await call("second", "forget_matching", 0.1)
    assert waits_s["editor"] == 0
    assert waits_s["second"] > 0.1
