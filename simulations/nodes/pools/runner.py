"""Disrupts a pool of three while clients use it.

Guarantee C2: writes and claims are linearizable, a read sees all that was acknowledged before it,
and a feed skips nothing. A restart fails no call. Without any one node, writes resume in time.
A write that failed with its primary takes effect before the next primary serves, or never.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Final

import trio

from hive.errors import HiveError
from hive.wire.randomness import Stream

from ..runner import run_checked
from ..script import Step
from ..session import Report, Session
from .clients import GUARANTEE, Clients
from .templates import POOL, await_ready, form_pool, primary_of

BEAT_S: Final = 1
"""Calls and faults start just after a multiple of this interval, so that they overlap."""
CALLS_PER_BEAT: Final = 3
RESUME_S_MAX: Final = 10


def run_pool(seed: int, script: Iterable[Step]) -> Report:
    return run_checked(seed, lambda session: _Run(session, seed).run(script), form_pool, POOL)


async def _next_beat() -> None:
    await trio.sleep(BEAT_S - trio.current_time() % BEAT_S + 0.001)


class _Run:
    def __init__(self, session: Session, seed: int) -> None:
        self._session = session
        self._world = session.world
        self._stream = Stream(seed.to_bytes(8), "pool")
        self._clients = Clients(session, self._stream)

    async def run(self, script: Iterable[Step]) -> None:
        await await_ready(self._world)
        await self._clients.follow_feed()
        for step in script:
            if step.verb == "disrupt":
                await self._run_step(step)
        await self._world.advance(BEAT_S)  # for the writes that only a returned node has
        await self._clients.check()
        await self._world.settle(full_mesh_wait_s=0)

    async def _run_step(self, step: Step) -> None:
        world = self._world
        self._session.report.counts["steps"] += 1
        self._clients.failures.clear()
        is_over = trio.Event()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._start_calls, nursery, is_over)
            nursery.start_soon(self._watch, is_over)
            await _next_beat()
            await trio.sleep(BEAT_S + int(step.options["ms"]) / 1_000)
            await self._start_doubtful_write(nursery)
            await self._disrupt(step)
            world.heal()
            for name in POOL:
                await world.restart(name)
            await await_ready(world)
            is_over.set()
        if step.options["outage"] == "stop" and step.options["victim"] != "both":
            self._session.expect(GUARANTEE, "", "failed in a restart", self._clients.failures, [])

    async def _start_doubtful_write(self, nursery: trio.Nursery) -> None:
        """Starts a write at the primary just before the fault."""
        primary = primary_of(self._world) or POOL[0]
        (other,) = self._stream.sample([name for name in POOL if name != primary], 1)
        writes = (self._clients.write_and_repeat, self._clients.put_or_retract)
        nursery.start_soon(self._stream.sample(writes, 1)[0], primary, other)
        await trio.sleep(self._stream.sample((0, 0, 0.002, 0.01), 1)[0])

    async def _start_calls(self, nursery: trio.Nursery, is_over: trio.Event) -> None:
        while not is_over.is_set():
            await _next_beat()
            for _ in range(CALLS_PER_BEAT):
                nursery.start_soon(self._clients.act)
                await trio.sleep(self._stream.below(8) / 1_000)

    async def _watch(self, is_over: trio.Event) -> None:
        while not is_over.is_set():
            await _next_beat()
            with suppress(HiveError):  # the final check needs the cursor to work
                await self._clients.follow_feed()

    async def _disrupt(self, step: Step) -> None:
        world = self._world
        outage = step.options["outage"]
        primary = primary_of(world) or POOL[0]
        follower, third = self._stream.sample([name for name in POOL if name != primary], 2)
        roles = {"primary": [primary], "follower": [follower], "both": [follower, primary]}
        victims = roles[step.options["victim"]]
        ends_s = trio.current_time() + int(step.options["seconds"])
        self._session.note_fault({"cut": "partition", "stop": "restart"}.get(outage, outage))
        for name in victims:
            if outage == "cut":
                world.cut(name, third)
            elif outage == "partition":
                world.partition(name)
            else:
                await (world.crash(name) if outage == "crash" else world.stop(name))
        if len(victims) == 1 and outage != "cut" and self._stream.below(3):
            await self._await_write(third)
        await trio.sleep_until(ends_s)
        if victims[1:] and outage == "crash":  # the majority that may lack the newest writes
            await world.restart(follower)
            await await_ready(world, [follower, third])

    async def _await_write(self, node: str) -> None:
        is_written = False
        with trio.move_on_after(RESUME_S_MAX):
            while not is_written:
                with suppress(HiveError):
                    await self._world.call(node, "remember", text="Resumed", namespace="acme")
                    is_written = True
                await trio.sleep(0.1)
        self._session.expect(GUARANTEE, node, "writes resume in ten seconds", is_written, True)
