"""Faults that strike one node, also in the middle of a call."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

import trio

from ..pools.templates import primary_of
from ..session import Session
from ..volumes import ALL_FILES

DISK_OUTAGES: Final = ("full-disk", "hung-disk")
FILES: Final = {"": ALL_FILES, "sqlite": "*.sqlite", "store": "store"}
"""By the option `files`. On a real volume, some files still have free pages while others fail."""
LEASE_S: Final = 10.5
"""After this time without the voters, a node cannot write under a policy."""
STRIKE_S: Final = 3
CUT_S: Final = 0.05
"""How long a node outlives its network in `cut-and-crash`, so that it dies with unsent writes."""


def victim_of(session: Session, node: str, role: str) -> str:
    """The `primary` or a `follower` of the node's pool. Outside a pool, the node itself."""
    pool = session.deployment.pool
    if node not in pool:
        return node
    primary = primary_of(session.world) or node
    if role == "follower":
        return next(member for member in (node, *pool) if member != primary)
    return primary


async def strike(session: Session, node: str, outage: str, files: str = "") -> None:
    """Starts a fault. `World.settle` ends it."""
    world = session.world
    if outage == "cut-and-crash":
        await strike(session, node, "partition")
        await trio.sleep(CUT_S)
        outage = "crash"
    session.is_calm = False
    session.note_fault("restart" if outage == "stop" else outage)
    if outage in ("crash", "partition", "full-disk"):
        session.touch_held(node, outage)
    if outage == "full-disk":
        world.fill_disk(node, FILES[files])
    elif outage == "hung-disk":
        world.hang_disk(node, FILES[files])
    elif outage == "crash":
        await world.crash(node)
    elif outage == "stop":
        await world.stop(node)
    else:
        world.partition(node)


@asynccontextmanager
async def striking(session: Session, node: str, outage: str, after_ms: int) -> AsyncIterator[None]:
    """A fault starts `after_ms` into the block. The node runs again afterwards.

    A disk recovers with the end of the block, or after `STRIKE_S`. A partition stays.
    """
    has_ended = trio.Event()

    async def run() -> None:
        await trio.sleep(after_ms / 1_000)
        await strike(session, node, outage)
        with trio.move_on_after(STRIKE_S):
            await has_ended.wait()
        session.world.repair_disk(node)

    session.is_calm = False
    async with trio.open_nursery() as nursery:
        nursery.start_soon(run)
        yield
        has_ended.set()
    await session.world.restart(node)
