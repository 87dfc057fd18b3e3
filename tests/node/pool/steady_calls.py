"""Clients that keep calling the nodes of a simulated pool."""

import itertools
from contextlib import asynccontextmanager

import trio

from hive.errors import HiveError


class SteadyCalls:
    """Puts a key at one node and reads it back, with no retry."""

    def __init__(self, world, name):
        self.world = world
        self.name = name
        self.errors = []
        self.stored = []
        self.times_s = [trio.current_time()]
        self.is_done = False

    @property
    def longest_pause_s(self):
        return max(later - earlier for earlier, later in itertools.pairwise(self.times_s))

    async def run(self, pause_s):
        while not self.is_done:
            key = f"{self.name}/{self.world.now_ms}"
            try:
                await self.world.call(self.name, "remember", text="A reading", key=key)
                self.stored.append(key)
                self.times_s.append(trio.current_time())
                await self.world.call(self.name, "get", key=key)
            except HiveError as error:
                self.errors.append(error)
            await trio.sleep(pause_s)
        self.times_s.append(trio.current_time())


@asynccontextmanager
async def steady_calls(world, *names, pause_s=0.7):
    clients = [SteadyCalls(world, name) for name in names]
    with trio.fail_after(120):
        async with trio.open_nursery() as nursery:
            for client in clients:
                nursery.start_soon(client.run, pause_s)
            yield clients
            for client in clients:
                client.is_done = True
