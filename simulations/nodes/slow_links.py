"""Bulk writes and catch-ups on whole nodes whose lines are slow and distant.

Guarantee N1: while all nodes run, the backlog shrinks in every `PROGRESS_S`. If no line is slower
than `CONTROL_KBIT`, claims also succeed, no node is suspected and `doctor` sees no stall.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import trio

from hive.errors import HiveError
from hive.node import config
from hive.wire.ids import DeltaId

from .coordination.templates import NAMESPACE, coordinate
from .link_faults import CONTROL_KBIT
from .runner import run_checked
from .script import COMMON, NODES, Step
from .session import Mismatch, Report, Session
from .world import World

PROGRESS_S: Final = 45
CLAIM_S: Final = 3


def run_links(seed: int, script: Iterable[Step]) -> Report:
    return run_checked(seed, lambda session: _Run(session).run(script), _set_up)


async def _set_up(world: World) -> None:
    await coordinate(world)
    for machine in world.machines.values():
        config.write(machine.home.config_file, machine.home.settings(network="internet"))


class _Run:
    def __init__(self, session: Session) -> None:
        self._session, self._world, self._report = session, session.world, session.report
        self._written: list[DeltaId] = []
        self._slowest_kbit = CONTROL_KBIT

    async def run(self, script: Iterable[Step]) -> None:
        world = self._world
        for step in script:
            self._report.counts["steps"] += 1
            numbers = {name: int(x) for name, x in step.options.items() if x.isdigit()}
            if step.verb == "line":
                self._session.note_fault("throttle")
                world.set_line(step.node, delay_ms=numbers["ms"], kbit_per_s=numbers["kbit"])
                self._slowest_kbit = min(self._slowest_kbit, numbers["kbit"] or CONTROL_KBIT)
            elif step.verb == "crash":
                self._session.note_fault("crash")
                await world.crash(step.node)
            elif step.verb == "bulk" and step.node in world.running:
                await self._write(step, numbers["count"], numbers["bytes"])
            elif step.verb == "settle":
                await self._drain()
        await self._drain()

    async def _write(self, step: Step, count: int, size: int) -> None:
        items = [{"text": f"{step.text} {at} ".ljust(size, ".")} for at in range(count)]
        written = await self._session.call(
            step.node, "remember_many", items=items, namespace=COMMON
        )
        self._written += [DeltaId(bytes.fromhex(each)) for each in written["ids"]]

    def _backlog(self, node: str) -> int:
        return sum(not self._world.node(node).store.has(each) for each in self._written)

    async def _drain(self) -> None:
        """Starts all nodes and checks N1 until they have everything. Then all lines are fast."""
        session, world = self._session, self._world
        checks_control = self._slowest_kbit >= CONTROL_KBIT and world.running == world.names
        suspected = {x: world.node(x).metrics.counts["members_suspect"] for x in world.running}
        for node in NODES:
            await world.restart(node)
        backlog, shrank_s = sum(map(self._backlog, NODES)), trio.current_time()
        while backlog:
            await world.advance(CLAIM_S)
            if (left := sum(map(self._backlog, NODES))) < backlog:
                backlog, shrank_s = left, trio.current_time()
            is_stuck = trio.current_time() - shrank_s > PROGRESS_S
            session.expect("N1", "", f"backlog is stuck: at {backlog}", is_stuck, False)
            if checks_control:
                await self._claim(max(NODES, key=self._backlog))
        for node in NODES:
            stalls = [each.what for each in world.node(node).network.stalls()]
            if checks_control:
                found = world.node(node).metrics.counts["members_suspect"] - suspected[node]
                session.expect("N1", node, "suspicions and stalls", (found, stalls), (0, []))
            world.set_line(node)
        self._written, self._slowest_kbit = [], CONTROL_KBIT
        await world.settle()

    async def _claim(self, node: str) -> None:
        self._report.counts["claims during a transfer"] += 1
        name = f"{node} {self._world.now_ms}"
        try:
            await self._session.call(node, "claim", name=name, namespace=NAMESPACE)
        except HiveError as error:
            raise Mismatch("N1", node, f"claim during a transfer: {error}") from None
