"""Reports holders, replication lag and writes at risk for each namespace."""

from __future__ import annotations

from typing import Any, Final

import trio

from hive.memory.durability import LOCAL
from hive.node.facades.writes import Holder
from hive.node.runtime.driver import Driver
from hive.protocol.durability.commands import MeasureLag
from hive.protocol.membership.messages import Standing

SAMPLE_INTERVAL_S: Final = 5
ROWS_PER_TURN: Final = 32


async def sample_lag(driver: Driver) -> None:
    """Measures the lag periodically, because holders cannot be asked once an outage has begun."""
    while True:
        await trio.sleep(SAMPLE_INTERVAL_S)
        if driver.facades.network.connected_count or driver.facades.network.contacts():
            await driver.ask(MeasureLag())


async def replication_status(driver: Driver, *, with_erased: bool = False) -> list[dict[str, Any]]:
    """Measures now, and returns one row for each stored namespace, or for those that reads show."""
    await driver.ask(MeasureLag(may_connect=True))
    stored = driver.store.namespaces()
    names = stored if with_erased else await driver.erased_scopes.visible(stored)
    writes = driver.facades.writes
    heads, rows = writes.own_heads(), []
    members = driver.facades.roster.local_members()
    orgs_without = driver.facades.governance.orgs_without
    has_unknown_nodes = bool(orgs_without(members))
    for name in names:
        holders = writes.holders(name)
        reachable = [each for each in holders if _is_reachable(driver, each)]
        at_risk, lag_ms = writes.backlog(heads.get(name, []))
        rows.append(
            {
                "namespace": name,
                "durability": list(writes.durability_classes(name) or (LOCAL,)),
                "holders": len(holders),
                "orgs_without_known_nodes": (
                    orgs_without(members, name) if has_unknown_nodes else []
                ),
                "reachable": len(reachable),
                "reachable_regions": sorted({each.region for each in reachable}),
                "lag_ms": lag_ms,
                "max_lag_seconds": writes.lag_bound_s(name) or None,
                "at_risk": at_risk,
            }
        )
        if len(rows) % ROWS_PER_TURN == 0:
            await trio.lowlevel.checkpoint()
    return rows


def _is_reachable(driver: Driver, holder: Holder) -> bool:
    """A contact that stops before it has joined this node's cell is never declared dead."""
    network = driver.facades.network
    is_stopped = driver.datagrams is None  # a command has opened the home
    if is_stopped or not holder.is_reachable:
        return False
    if holder.peer == driver.facades.own.peer or network.is_connected(holder.peer):
        return True
    topology = network.topology
    is_in_cell = topology.place_of(holder.peer) == topology.place
    return not is_in_cell or topology.standing(holder.peer) == Standing.ALIVE
