"""Carries out the plan of a retirement. A running node stays drained until it is revoked."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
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
BEST_EFFORT_STEP_S_MIN: Final = 30


class Handover:
    """One attempt. A failed step stops it, unless it is best-effort, as for `revoke`.

    Such an attempt gives each step 30 s, or `wait_s` if that is longer, and warns of failures.
    """

    def __init__(self, plan: Plan, *, is_best_effort: bool = False, wait_s: int = WAIT_S) -> None:
        self._plan = plan
        self._node = plan.node
        self._is_best_effort = is_best_effort
        self._wait_s = wait_s
        self.warnings: list[str] = []

    async def attempt(self, step: Callable[[], Awaitable[object]], consequence: str) -> bool:
        """Returns whether the step succeeded."""
        if not self._is_best_effort:
            await step()
            return True
        limit_s = max(self._wait_s, BEST_EFFORT_STEP_S_MIN)
        reason = f"that took over {limit_s} s"
        with trio.move_on_after(limit_s):
            try:
                await step()
            except HiveError as error:
                reason = str(error)
            else:
                return True
        self.warnings.append(f"{self._plan.name} {consequence}: {reason}")
        return False

    async def preview(self) -> View:
        """The revocation that `run` would make."""
        return await self._revoke(is_drained=self._plan.is_running, is_dry_run=True)

    async def run(self) -> View:
        """The steps after the vote. Returns the revocation, with what its seal may lack."""
        plan = self._plan
        if not plan.is_running:
            return await self._revoke(is_drained=False)
        not_drained = "was not drained, so keep its home for `hive retire --from`"
        async with _holding_drain(plan):
            is_drained = await self.attempt(self._drain, not_drained)
            await self.attempt(self._move_state, "kept its agents, tokens and histories")
            if plan.moves_keys:
                await self.attempt(self._move_keys, "kept its keys, so back them up")
            # It may have restarted meanwhile.
            is_drained = is_drained and await self.attempt(self._drain, not_drained)
            if not (plan.is_own and plan.issuers):
                return await self._revoke(is_drained=is_drained)
            shown = await self.preview()
        await self.attempt(partial(_have_revoked, plan), "had to revoke itself")
        entry = self._node.roster.find(plan.subject.node)
        if entry is None or not entry.removals:
            return await self._revoke(is_drained=is_drained)
        return {"revocation": entry.removals[-1].revocation.hex(), **shown, "warnings": []}

    async def _drain(self) -> None:
        plan = self._plan
        found = await self._node.retirement.run(plan.subject.node, Action.DRAIN, plan.step)
        if found.notes and not self._is_best_effort:
            raise StateError("; ".join(found.notes))
        self.warnings += found.notes

    async def _move_state(self) -> None:
        """Every standby takes a standby's state, because some of it is bound to regions."""
        plan = self._plan
        takers = plan.standbys if plan.is_standby else []
        if plan.moves_agents and plan.successor:
            takers = [plan.successor]
        for taker in takers:
            taken = await self._node.retirement.run(taker.node, Action.TAKE_STATE, plan.step)
            self.warnings += taken.notes

    async def _move_keys(self) -> None:
        await send_keys(self._node, self._plan.step.successor)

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
