"""Large reads share the node's bytes by agent, and wait without holding any."""

import pytest
import trio
import trio.testing

from hive.node.concurrency.answer_budget import (
    BUDGET_BYTES,
    SMALL_BYTES,
    AnswerBudget,
    Claim,
    note_loaded,
)
from hive.node.concurrency.turns import UNLIMITED, CallQueue, LaneKey, Overloaded, Patience

MIB = 2**20
PAGE_BYTES = 60 * MIB


class Server:
    def __init__(self, nursery):
        self.nursery = nursery
        self.budget = AnswerBudget()
        self.queue = CallQueue(width=1)
        self.answered = []
        self.peak_bytes = 0

    async def serve(self, agent, size, sending_s=1.0, patience=UNLIMITED):
        async def read():
            for loaded in (*range(MIB, size, MIB), size):
                note_loaded(loaded, (size - loaded) // 60_000)
                self.peak_bytes = max(self.peak_bytes, self.budget.held_bytes)
            await trio.sleep(0.01)

        with Claim(self.budget):
            turn = await self.queue.take(LaneKey(agent, "read"), "list", patience)
            try:
                await self.budget.run(turn, read)
            finally:
                self.queue.end(turn)
            self.answered.append(agent)
            await trio.sleep(sending_s)

    def start(self, *arguments):
        self.nursery.start_soon(self.serve, *arguments)


def run(scenario):
    async def main():
        async with trio.open_nursery() as nursery:
            server = Server(nursery)
            await scenario(server)
            nursery.cancel_scope.cancel()
        assert (server.budget.held_bytes, server.budget.waiting_count) == (0, 0)
        assert server.peak_bytes <= BUDGET_BYTES

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))


def test_a_slow_reader_delays_only_its_own_large_reads():
    @run
    async def scenario(server):
        for _ in range(40):
            server.start("slow", PAGE_BYTES, 3_600)
        await trio.sleep(10)
        assert (server.budget.held_bytes, server.budget.waiting_count) == (PAGE_BYTES, 39)
        with trio.fail_after(5):
            await server.serve("slow", SMALL_BYTES)
            await server.serve("other", PAGE_BYTES)


def test_agents_get_free_bytes_in_turn_and_every_read_is_answered():
    @run
    async def scenario(server):
        for agent in "abcdef" * 10:
            server.start(agent, PAGE_BYTES)
        await trio.sleep(1.5)
        server.start("late", PAGE_BYTES)
        await trio.sleep(100)
        assert len(server.answered) == 61
        assert server.answered.index("late") < 20


def test_a_read_that_is_larger_than_the_budget_runs_alone():
    @run
    async def scenario(server):
        server.start("first", PAGE_BYTES, 10)
        await trio.sleep(1)
        server.start("huge", 2 * BUDGET_BYTES, 10)
        await trio.sleep(5)
        assert server.answered == ["first"]
        await trio.sleep(5)
        server.start("last", 2 * SMALL_BYTES)
        await server.serve("small", SMALL_BYTES)
        assert server.answered == ["first", "huge", "small"]
        await trio.sleep(10)
        assert server.answered[-1] == "last"


def test_a_read_stops_waiting_when_its_client_has_gone():
    @run
    async def scenario(server):
        server.start("slow", PAGE_BYTES, 3_600)
        await trio.sleep(1)
        with trio.fail_after(10), pytest.raises(Overloaded, match="closed its connection"):
            await server.serve(
                "slow", PAGE_BYTES, 0, Patience(is_gone=lambda: trio.current_time() > 5)
            )
