"""Drains a running node, and keeps it drained while its roles move and it is revoked."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

import trio

from hive.api.admin import revocations
from hive.api.retirement.plan import Plan
from hive.errors import HiveError, StateError, TransportError
from hive.node.concurrency.waiting import until
from hive.node.retirement.key_transfer import send_keys
from hive.node.retirement.messages import Action
from hive.trust.revocation import RETIRED

RENEW_S: Final = 15
RELEASE_S: Final = 5
NEWS_S: Final = 60
POLL_S: Final = 0.1


async def drain(plan: Plan) -> tuple[str, ...]:
    """Returns what still depends on the node."""
    return (await plan.node.retirement.run(plan.subject.node, Action.DRAIN, plan.step)).notes


@asynccontextmanager
async def holding_drain(plan: Plan) -> AsyncIterator[None]:
    """Renews the drain's lease during the block, and ends it if the block fails."""
    node = plan.node

    async def tell(action: Action) -> None:
        try:
            await node.retirement.run(plan.subject.node, action, plan.step)
        except HiveError as error:
            node.log.write("info", "retirement_step", step=str(action), reason=str(error))

    async def renew() -> None:
        with scope:
            while True:
                await trio.sleep(RENEW_S)
                await tell(Action.DRAIN)

    scope = trio.CancelScope()
    node.nursery.start_soon(renew)
    try:
        yield
    except HiveError:
        scope.cancel()
        with trio.move_on_after(RELEASE_S):
            await tell(Action.RELEASE)
        raise
    finally:
        scope.cancel()


async def move_state(plan: Plan) -> list[str]:
    """Every standby takes it, because some of it is bound to regions. Returns warnings."""
    takers = plan.standbys if plan.is_standby else []
    if plan.moves_agents and plan.successor:
        takers = [plan.successor]
    warnings: list[str] = []
    for taker in takers:
        warnings += (await plan.node.retirement.run(taker.node, Action.TAKE_STATE, plan.step)).notes
    return warnings


async def retire_running(plan: Plan) -> list[str]:
    """Returns warnings."""
    async with holding_drain(plan):
        await _require_drained(plan)
        warnings = await move_state(plan)
        if plan.moves_keys:
            await send_keys(plan.node, plan.step.successor)
        await _require_drained(plan)  # it may have restarted
        if not plan.is_own:
            return warnings + await revoke(plan)
    await _have_revoked(plan)
    return warnings


async def _require_drained(plan: Plan) -> None:
    if obstacles := await drain(plan):
        raise StateError("; ".join(obstacles))


async def revoke(plan: Plan, *, is_dry_run: bool = False) -> list[str]:
    """Returns what the seal may lack. A drained node has reported its logs, so it lacks nothing."""
    node = plan.node
    kept = plan.step.kept
    if not is_dry_run:
        await node.retirement.take_over_rotations()
    async with node.identity.clone_watch.lock:
        done = await revocations.revoke(
            node,
            plan.subject.node.hex(),
            RETIRED,
            is_dry_run=is_dry_run,
            kept=kept,
            is_drained=plan.is_running,
        )
    if node.own.inception in kept and not is_dry_run:  # see `Vouching.is_own_tag_outdated`
        await node.renewer.renew_what_is_due()
    return list(done["warnings"])


async def _have_revoked(plan: Plan) -> None:
    """The revocation closes the link that would carry the reply, so this waits for the record."""
    node = plan.node
    issuer = min(plan.issuers, key=lambda member: member != plan.successor)
    failures: list[HiveError] = []

    async def ask() -> None:
        try:
            await node.retirement.run(issuer.node, Action.REVOKE, plan.step)
        except HiveError as error:
            failures.append(error)
            if not isinstance(error, TransportError):
                nursery.cancel_scope.cancel()
        nursery.cancel_scope.deadline = trio.current_time() + NEWS_S

    async with trio.open_nursery() as nursery:
        nursery.start_soon(ask)
        while not await until(lambda: node.records.is_revoked(node.own.record), POLL_S, RENEW_S):
            await node.retirement.gate.renew()
        nursery.cancel_scope.cancel()
    if not node.records.is_revoked(node.own.record):
        raise StateError(
            "; ".join(("this node has not received its revocation", *map(str, failures))),
            hint=f"finish with `hive retire {plan.name}` on {issuer.name}",
        )
