"""Sets up a pool, for `run_world`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

import trio

from hive.node import config
from hive.node.monitoring import health
from hive.node.pool.voting import HEARTBEAT_S
from hive.node.pool.watchdog import TRIAL_BEAT_COUNT

from .. import operators
from ..world import NotSettled, World

POOL: Final = ("acme-1", "acme-2", "acme-3")
READY_S_MAX: Final = 90
NOTICE_S: Final = (TRIAL_BEAT_COUNT + 1) * HEARTBEAT_S
"""A failed commit takes a node out of service at the watchdog's next trial, even after a repair."""


async def form_pool(world: World) -> None:
    """Makes those of `POOL` that the world has one pool."""
    first, *others = names = [name for name in POOL if name in world.names]
    for name in others:
        await operators.promote(world.machines[first], world.machines[name])
    await world.settle()
    for name in names:
        await reconfigure(world, name, http_pool="web")
    await await_ready(world, names)


async def reconfigure(world: World, name: str, **settings: Any) -> None:
    await world.stop(name)
    config.amend(world.machines[name].home.config_file, **settings)
    await world.restart(name)


def primary_of(world: World) -> str | None:
    for name in world.running:
        pool = world.node(name).pool
        if pool and pool.is_current() and pool.primary.leads(pool.primary.term):
            return name
    return None


async def await_ready(world: World, names: Sequence[str] = POOL) -> None:
    """Waits until these nodes pass their readiness probes and have leases."""

    def obstacles(name: str) -> list[str]:
        node = world.node(name)
        found = [f"{name}: {outage['cause']} {outage['detail']}" for outage in health.outages(node)]
        if trio.current_time() < world.machines[name].home.volume.recovered_at_s + NOTICE_S:
            found.append(f"{name} may not have noticed a failed commit yet")
        return found if node.pool and node.pool.is_current() else [*found, f"{name} has no lease"]

    deadline = trio.current_time() + READY_S_MAX
    while found := [obstacle for name in names for obstacle in obstacles(name)]:
        if trio.current_time() > deadline:
            raise NotSettled("; ".join(found))
        await trio.sleep(0.25)
