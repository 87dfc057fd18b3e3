import socket

import pytest
import trio

from hive.node import clocks
from simulations.nodes.determinism import Environment, Livelock


def test_the_seed_decides_secrets_and_the_order_of_tasks_and_threads():
    async def race():
        order = []
        async with trio.open_nursery() as nursery:
            for number in range(12):
                nursery.start_soon(trio.to_thread.run_sync, order.append, number)
        return order, clocks.entropy(40)

    first, again, other = (Environment(seed, 0).run(race) for seed in (1, 1, 2))
    assert first == again
    assert first[0] != other[0]
    assert first[1] != other[1]
    assert clocks.SIMULATED.get() is None


def test_no_virtual_time_passes_while_a_thread_reads_a_file(monkeypatch):
    async def read():
        with trio.fail_after(1):
            await trio.Path(__file__).read_bytes()
        return trio.current_time()

    monkeypatch.delattr("trio._threads.start_thread_soon")  # its threads race with the clock
    assert Environment(0, 0).run(read) == 0


def test_a_busy_loop_fails_instead_of_hanging():
    async def spin():
        while clocks.read().wall_us == 0:
            pass

    with pytest.raises(Livelock):
        Environment(0, 0).run(spin)


def test_a_task_in_virtual_time_cannot_connect_to_a_real_server():
    async def connect():
        with trio.socket.socket() as client:
            await client.connect(server.getsockname())

    with socket.create_server(("127.0.0.1", 0)) as server:
        with pytest.raises(AssertionError, match="real address"):
            Environment(0, 0).run(connect)
        trio.run(connect)


def test_a_task_in_virtual_time_cannot_listen_on_a_real_port():
    async def listen():
        await trio.open_tcp_listeners(0, host="127.0.0.1")

    with pytest.raises(AssertionError, match="real address"):
        Environment(0, 0).run(listen)
