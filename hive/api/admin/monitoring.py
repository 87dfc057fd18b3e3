"""Operator operations that inspect or stop the node."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Any, Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.roster_gaps import may_have_other_nodes
from hive.node.concurrency.waiting import until
from hive.node.monitoring import (
    health,
    network_checks,
    prometheus,
    topology,
)
from hive.node.monitoring import status as reports
from hive.node.monitoring.doctor import diagnose
from hive.node.monitoring.federation import copies, fleet, partners, renewals, standby_roles
from hive.node.monitoring.resources import custody, key_backups
from hive.node.monitoring.resources.disk import retry_disk
from hive.node.monitoring.resources.embedder import embedder_advice
from hive.node.monitoring.writes import await_first_lease
from hive.node.presentation.views import View
from hive.node.reporting.findings import Finding
from hive.node.reporting.metrics import ARRIVAL_COUNT_MAX
from hive.node.runtime.maintenance.replication_lag import replication_status
from hive.protocol.durability.commands import MeasureLag

FIRST_STATEMENT_LOOKS: Final = 50
LOOK_S: Final = 0.01
SWITCH_WAIT_S: Final = 2
"""How long `doctor` lets a log that has just started switch its formats."""


async def becomes_fresh(call: Call) -> bool:
    """Whether the node is fresh, allowing a node that just opened to sign its first statement."""
    for _ in range(FIRST_STATEMENT_LOOKS):
        if call.node.network.is_fresh():
            return True
        await trio.sleep(LOOK_S)
    return False


@operation(read_only=True, cost=Cost.ANSWER)
async def peers(call: Call) -> View:
    """List the known peers and their health, and the members that are absent."""
    return {
        "peers": reports.peers(call.node),
        "absent": fleet.absent(call.node),
        "unchecked": fleet.unchecked(call.node),
        "may_have_other_nodes": may_have_other_nodes(call.node),
    }


@operation(read_only=True, cost=Cost.ANSWER)
async def peer_tree(call: Call) -> View:
    """List regions, clusters and cells with their members and super-peers."""
    return topology.tree(call.node)


@operation(read_only=True, cost=Cost.STORE)
async def status(call: Call) -> View:
    """Report the node's identity, store, peers and policies."""
    held = await trio.to_thread.run_sync(reports.held, call.node)
    shared = await trio.to_thread.run_sync(reports.shared, call.node, held)
    await await_first_lease(call.node)
    call.warnings += key_backups.signing_warnings(call.node)
    rows = await replication_status(call.node.driver)
    report, visible = reports.status(call.node, held), call.node.driver.erased_scopes.visible
    report["store"]["namespaces"] = await visible(report["store"]["namespaces"])
    provided = report["providers"]["provided"]
    report["providers"]["provided"] = {name: provided[name] for name in await visible([*provided])}
    return {**report, "shared_digest": shared.hex(), "replication": rows}


@operation(read_only=True, cost=Cost.STORE)
async def metrics(call: Call) -> View:
    """Report every counter."""
    return reports.metrics(call.node)


@operation(read_only=True, cost=Cost.STORE)
async def exposition(call: Call) -> View:
    """Report every counter in the Prometheus text format."""
    await retry_disk(call.node)
    health.watch_endpoint(call.node)
    return {"text": prometheus.exposition(call.node)}


@operation(read_only=True, cost=Cost.ANSWER)
async def arrivals(call: Call, count: int = ARRIVAL_COUNT_MAX) -> View:
    """Report when the newest deltas became durable here, in wall microseconds, newest last."""
    newest = list(call.node.metrics.arrivals)[-count:] if count > 0 else []
    return {"arrivals": [[delta.hex(), at_us] for delta, at_us in newest]}


@operation(read_only=True, cost=Cost.STORE)
async def doctor(call: Call) -> View:
    """Diagnose problems and suggest a fix for each."""
    surveyed, advice = await survey(call)
    found = await diagnose(call.node, surveyed)
    return {**found, "advice": advice + await embedder_advice(call.node)}


async def survey(call: Call) -> tuple[list[Finding], list[str]]:
    """Lets a starting node settle. Returns the findings that need other nodes, and advice."""
    await becomes_fresh(call)
    await await_first_lease(call.node)
    await call.node.driver.ask(MeasureLag(may_connect=True))
    await until(lambda: not call.node.governance.is_switching, LOOK_S, SWITCH_WAIT_S)
    advice = network_checks.release_advice(call.node)
    advice += partners.advice(call.node) + renewals.advice(call.node, call.now_ms)
    advice += custody.advice(call.node) + standby_roles.advice(call.node)
    single_copies, backup_advice = await copies.single_copy_report(call.node)
    return single_copies, advice + backup_advice


@operation(read_only=True, cost=Cost.STORE)
async def foreign_data(call: Call) -> View:
    """Count the stored deltas of each namespace that this organisation may not hold."""
    return {"namespaces": await trio.to_thread.run_sync(call.node.history.foreign_data)}


@operation(read_only=True, cost=Cost.ANSWER)
async def compare_settings(call: Call, settings: Mapping[str, Any]) -> View:
    """Name those of the given settings that have another value in the running node."""
    running = dataclasses.asdict(call.node.settings)
    given = {name: tuple(x) if isinstance(x, list) else x for name, x in settings.items()}
    return {"differing": sorted(name for name in given if given[name] != running.get(name))}


@operation(cost=Cost.ANSWER)
async def stop(call: Call) -> View:
    """Shut the node down cleanly."""
    call.node.request_stop()
    return {}
