"""Runs requests between nodes that reach only one member, the relay.

Guarantee N2: a request succeeds unless a fault interrupts it, and then it fails with a hint. The
same commands succeed once the fault has ended, take effect once and leave nothing pending.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

import trio

from hive.errors import HiveError
from hive.node.concurrency.waiting import until

from ..deployments.self_reports import SelfReports
from ..runner import run_checked
from ..script import FOUNDER, Step
from ..session import Report, Session
from ..world import SETTLE_S_MAX, World
from .flows import FLOWS, HIDDEN, RELAY, Flow

GOSSIP_S: Final = 3


def run_relays(seed: int, script: Iterable[Step]) -> Report:
    async def run(session: Session) -> None:
        await hide_all_but_relay(session.world)
        self_reports = SelfReports(session)
        for step in script:
            if step.verb == "relayed":
                await _run_step(session, step)
                await self_reports.check()

    return run_checked(seed, run, None)


async def hide_all_but_relay(world: World) -> None:
    await world.hide(*(name for name in HIDDEN if name in world.names))
    await settle(world)


async def settle(world: World) -> None:
    """Also waits until the relay and the others see each other as alive."""
    await world.settle(full_mesh_wait_s=0)
    relays = [world.node(name).identity.relays for name in world.members]

    def are_in_contact() -> bool:
        has_all = len(world.node(RELAY).identity.relays.contacts()) >= len(relays) - 1
        return has_all and all(known.live() for known in relays)

    await until(are_in_contact, 1, SETTLE_S_MAX)
    await world.advance(GOSSIP_S)


async def _run_step(session: Session, step: Step) -> None:
    world = session.world
    name = step.options["flow"]
    session.report.counts.update(("steps", f"relayed {name}"))
    flow = FLOWS[name](world, step.number)
    await flow.prepare()
    fault_count = session.report.faults.total()
    async with trio.open_nursery() as nursery:
        if "fault" in step.options:
            await nursery.start(_interrupt, session, step)
        error = await _error_of(flow)
        nursery.cancel_scope.cancel()
    await settle(world)
    if error and session.report.faults.total() > fault_count:
        session.report.counts["repeated after a fault"] += 1
        session.expect("N2", step.node, f"hint of the error: {error}", bool(error.hint), True)
        error = await _error_of(flow)
        await settle(world)
    session.expect("N2", step.node, f"error of {name}", str(error or ""), "")
    session.expect("N2", step.node, f"result of {name}", await flow.is_done(), True)
    left = await session.call(FOUNDER, "org_requests")
    session.expect("N2", FOUNDER, "left over", [*left["requests"], *left["unanswered"]], [])


async def _error_of(flow: Flow) -> HiveError | None:
    try:
        await flow.attempt()
    except HiveError as error:
        return error
    return None


async def _interrupt(session: Session, step: Step, *, task_status: trio.TaskStatus[None]) -> None:
    """Causes the step's fault while one of the relay's requests is in flight."""
    world = session.world
    forwarder = world.node(RELAY).identity.forwarder
    forward = forwarder.forward
    arrivals = trio.Semaphore(0)

    async def counting(*arguments: Any) -> bytes:
        arrivals.release()
        return await forward(*arguments)

    vars(forwarder)["forward"] = counting
    task_status.started()
    try:
        for _ in range(int(step.options.get("count", 1))):
            await arrivals.acquire()
    finally:
        del vars(forwarder)["forward"]
    await trio.sleep(int(step.options.get("ms", 0)) / 1_000)
    session.note_fault(step.options["fault"])
    if step.options["fault"] == "partition":
        world.partition(step.node)
        return
    with trio.CancelScope(shield=True):
        await world.crash(step.node)
