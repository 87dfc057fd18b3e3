"""The steps that run on every deployment, beside those of a model of memories or projects."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from hive.errors import HiveError

from ..retirements.templates import set_policy
from ..script import FOUNDER, RESTRICTED, Step
from ..session import Session
from .application import Application
from .disruptions import Disruptions
from .faults import LEASE_S, strike
from .guarantees import Guarantees

_OLDEST_TOKEN: Final = Step(0, FOUNDER, "token-revoke")


class DeploymentSteps:
    """Runs `DEPLOYMENT_VERBS`. `settle` must end all faults and set `Session.is_calm`.

    The caller tells `guarantees` of lost disks, and lets it check whenever the nodes have settled.
    """

    def __init__(self, session: Session, settle: Callable[[], Awaitable[None]]) -> None:
        self._session = session
        self._settle = settle
        self.guarantees = Guarantees(session)
        self._application = Application(session, self.guarantees)
        self._disruptions = Disruptions(session, self.guarantees)

    async def run(self, step: Step) -> str:
        """Returns the outcome."""
        session = self._session
        if step.node not in session.deployment.own_nodes:
            return "skipped"
        if step.verb == "residency":
            await self.restrict_region()
        elif step.verb in ("disrupt", "rotate-issuer", "roll-setting"):
            await self._settle()
            await self._disruptions.run(step)
            await self._settle()
        elif step.verb != "deploy":
            return await self._call(step)
        return "done"

    async def _call(self, step: Step) -> str:
        actions = {
            "order": self._application.store_order,
            "erase-order": self._application.erase_customer,
            "token": self._application.read_with_token,
            "token-revoke": self._application.revoke_token,
        }
        try:
            await actions[step.verb](self._session.balanced(step))
        except HiveError:
            if self._session.is_calm:
                raise
            return "unavailable"
        return "done"

    async def restrict_region(self) -> None:
        """Adopts the policy of `RESTRICTED`, once. No disk is reverted to a time before it."""
        session = self._session
        if session.has_residency:
            return
        await self._settle()
        rules = f'regions = ["{session.deployment.restricted_region}"]'
        await set_policy(session.world, RESTRICTED, rules)
        session.has_residency = True
        await self._settle()
        for node in session.world.names:
            await session.world.snapshot(node)

    async def conclude(self) -> None:
        """Call it on settled nodes."""
        await self._application.revoke_token(_OLDEST_TOKEN)
        await self.guarantees.check_settled()
        for order in self.guarantees.orders.values():
            await self._application.certify(order)
        await self.guarantees.check_erased_everywhere()
        for node in self._session.deployment.own_nodes:
            await self.guarantees.check_writable(node)
        if len(self._session.deployment.issuers) > 1:
            await self._lose_any_issuer()

    async def _lose_any_issuer(self) -> None:
        """Whatever the script has done, the deployment must still survive one failure."""
        world = self._session.world
        (victim,) = world.stream("last victim").sample(self._session.deployment.issuers, 1)
        await strike(self._session, victim, "crash")
        await self.guarantees.check_writes_resume(victim)
        if self._session.has_residency and self._session.deployment.pool:
            await world.advance(LEASE_S)
            await self.guarantees.check_writes_resume(victim)
        await self._settle()
