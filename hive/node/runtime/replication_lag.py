"""Reports holders, replication lag and writes at risk for each namespace."""

from __future__ import annotations

from typing import Any, Final

import trio

from hive.memory.copies import LOCAL
from hive.node import clocks
from hive.node.runtime.driver import Driver
from hive.protocol.durability.commands import MeasureLag
from hive.protocol.durability.placement import lag_bound_s, required_classes

SAMPLE_INTERVAL_S: Final = 5
ROWS_PER_TURN: Final = 32


async def sample_lag(driver: Driver) -> None:
    """Measures the lag periodically, because holders cannot be asked once an outage has begun."""
    while True:
        await trio.sleep(SAMPLE_INTERVAL_S)
        if driver.peer.core.connected:
            await driver.ask(MeasureLag())


async def replication_status(driver: Driver) -> list[dict[str, Any]]:
    """Measures now, and returns one row for each stored namespace."""
    await driver.ask(MeasureLag(may_connect=True))
    core, lag, placement = driver.peer.core, driver.peer.lag, driver.peer.receipts.placement
    heads, rows = lag.own_heads(), []
    for name in core.reader.namespaces():
        now = clocks.read()
        holders = placement.holders(name, now)
        reachable = [copy for peer, copy in holders.items() if placement.is_reachable(peer)]
        at_risk, lag_ms = lag.backlog(heads.get(name, []), now)
        rows.append(
            {
                "namespace": name,
                "durability": list(required_classes(core, name) or (LOCAL,)),
                "holders": len(holders),
                "reachable": len(reachable),
                "reachable_regions": sorted({each.region for each in reachable}),
                "lag_ms": lag_ms,
                "max_lag_seconds": lag_bound_s(core, name) or None,
                "at_risk": at_risk,
            }
        )
        if len(rows) % ROWS_PER_TURN == 0:
            await trio.lowlevel.checkpoint()
    return rows
