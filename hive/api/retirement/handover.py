"""Carries out the plan of a retirement. A running node stays drained until it is revoked."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

import trio

from hive.api.admin import clones, revocations
from hive.api.retirement.plan import Plan
from hive.errors import HiveError, StateError, TransportError
from hive.node.concurrency.waiting import until
from hive.node.issuer.head_collector import WAIT_S
from hive.node.presentation.views import View
from hive.node.retirement.key_transfer import send_keys
from hive.node.retirement.messages import Action
from hive.trust.revocation import RETIRED

RENEW_S: Final = 15
RELEASE_S: Final = 5
NEWS_S: Final = 60
POLL_S: Final = 0.1


class Handover:
    """One attempt, which a failed step stops. `wait_s` is the time for the holders' log heads."""

    def __init__(self, plan: Plan, *, wait_s: int = WAIT_S) -> None:
        self._plan = plan
        self._node = plan.node
        self._wait_s = wait_s
        self.warnings: list[str] = []

    async def preview(self) -> View:
        """The revocation that `run` would make."""
        return await self._revoke(is_drained=self._plan.is_running, is_dry_run=True)

    async def run(self) -> View:
        """The steps after the vote. Returns the revocation, with what its seal may lack."""
        plan = self._plan
        if not plan.is_running:
            return await self._revoke(is_drained=False)
        async with _holding_drain(plan):
            await self._drain()
            await self._move_state()
            if plan.moves_keys:
                await send_keys(self._node, plan.step.successor)
            await self._drain()  # it may have restarted meanwhile
            if not (plan.is_own and plan.issuers):
                return await self._revoke(is_drained=True)
            shown = await self.preview()
        await _have_revoked(plan)
        entry = self._node.roster.find(plan.subject.node)
        if entry is None or not entry.removals:
            return await self._revoke(is_drained=True)
        return {"revocation": entry.removals[-1].revocation.hex(), **shown, "warnings": []}

    async def _drain(self) -> None:
        plan = self._plan
        found = await self._node.retirement.run(plan.subject.node, Action.DRAIN, plan.step)
        if found.notes:
            raise StateError("; ".join(found.notes))

    async def _move_state(self) -> None:
        """Every standby takes a standby's state, because some of it is bound to regions."""
        plan = self._plan
        takers = plan.standbys if plan.is_standby else []
        if plan.moves_agents and plan.successor:
            takers = [plan.successor]
        for taker in takers:
            taken = await self._node.retirement.run(taker.node, Action.TAKE_STATE, plan.step)
            self.warnings += taken.notes

    async def _revoke(self, *, is_drained: bool, is_dry_run: bool = False) -> View:
        node = self._node
        if not is_dry_run:
            await node.retirement.take_over_rotations()
        return await clones.revoke_with_clones(
            node,
            revocations.find_member(node, self._plan.subject.node.hex()),
            RETIRED,
            self._plan.step.kept,
            is_dry_run=is_dry_run,
            wait_s=self._wait_s,
            is_drained=is_drained,
        )


@asynccontextmanager
async def _holding_drain(plan: Plan) -> AsyncIterator[None]:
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
