"""Reports holders, replication lag and writes at risk for each namespace."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

import trio

from hive.batches import batched
from hive.memory.durability import LOCAL
from hive.node import clocks
from hive.node.runtime.driver import Driver
from hive.protocol.commands import Greet
from hive.protocol.durability.commands import MeasureLag
from hive.protocol.membership.messages import Standing
from hive.wire.ids import PeerId

SAMPLE_INTERVAL_S: Final = 5
ROWS_PER_TURN: Final = 32
GREETED_COUNT_MAX: Final = 64
GREETING_WAIT_S: Final = 2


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
    reachable_peers = await _reachable_peers(driver, names)
    writes = driver.facades.writes
    heads, rows = writes.own_heads(), []
    members = driver.facades.roster.local_members()
    orgs_without = driver.facades.governance.orgs_without
    has_unknown_nodes = bool(orgs_without(members))
    for name in names:
        holders = writes.holders(name)
        reachable = [each for each in holders if each.peer in reachable_peers]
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


async def _reachable_peers(driver: Driver, names: Sequence[str]) -> set[PeerId]:
    """The holders that have a link, are monitored and alive, or answer a greeting now.

    Nothing monitors a contact in another cell, so it is never declared dead.
    """
    if driver.datagrams is None:  # a command has opened the home
        return set()
    network, writes = driver.facades.network, driver.facades.writes
    live: set[PeerId] = set()
    for some in batched(names, ROWS_PER_TURN):
        live.update(
            each.peer for name in some for each in writes.holders(name) if each.is_reachable
        )
        await trio.lowlevel.checkpoint()
    found = {
        peer
        for peer in live
        if network.is_connected(peer) or network.topology.standing(peer) == Standing.ALIVE
    }
    contacts = filter(None, map(network.contact, sorted(live - found)))
    greeted = sorted(contacts, key=lambda contact: -contact.reached_at)[:GREETED_COUNT_MAX]
    if greeted:
        since_us = clocks.read().monotonic_us
        await driver.ask(Greet(tuple(contact.peer for contact in greeted)))
        await driver.progressed.until(
            lambda: all(contact.reached_at >= since_us for contact in greeted),
            trio.current_time() + GREETING_WAIT_S,
        )
        found.update(contact.peer for contact in greeted if contact.reached_at >= since_us)
    return found
