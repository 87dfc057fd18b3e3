"""The steps that run on every deployment, beside those of a model of memories or projects."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from hive.errors import HiveError
from hive.node.concurrency.waiting import until
from hive.protocol.ports import StoreReader

from ..retirements.templates import set_policy
from ..script import FOUNDER, RESTRICTED, Step
from ..session import Session
from .application import Application
from .disruptions import Disruptions
from .faults import LEASE_S, strike
from .guarantees import REGIONAL_APP, Guarantees, Order
from .losses import Losses
from .misreports import misreport
from .obstacles import Obstacles
from .reverts import revert_beside_writer
from .seals import revoke_apart
from .slow_reads import interrupt_reads

_OLDEST_TOKEN: Final = Step(0, FOUNDER, "token-revoke")
HANDOVER_S_MAX: Final = 60


def _lacks(store: StoreReader, namespace: str) -> bool:
    return namespace not in store.namespaces()


class DeploymentSteps:
    """Runs `DEPLOYMENT_VERBS`. `settle` must end all faults and set `Session.is_calm`.

    The caller tells `guarantees` of lost disks, and lets it check whenever the nodes have settled.
    `settle` calls `invite_restored_standbys` once the replicas agree.
    """

    def __init__(self, session: Session, settle: Callable[[], Awaitable[None]]) -> None:
        self._session = session
        self._settle = settle
        self.guarantees = Guarantees(session)
        self._application = Application(session, self.guarantees)
        self._disruptions = Disruptions(session, self.guarantees)
        self._obstacles = Obstacles(session, self.guarantees, self._application)
        self._last_steps: dict[str, Callable[[Step], Awaitable[str]]] = {
            "interrupt-reads": partial(interrupt_reads, session),
            "lose-namespace": Losses(session, self.guarantees).run,
            "misreport": partial(misreport, session),
            "revert-beside": partial(revert_beside_writer, session, self.guarantees),
            "revoke-apart": partial(revoke_apart, session),
        }
        self._is_region_in_use = False
        self.invite_restored_standbys = self._disruptions.invite_restored_standbys

    async def run(self, step: Step) -> str:
        """Returns the outcome."""
        session = self._session
        if step.node not in session.deployment.own_nodes:
            return "skipped"
        if step.verb == "residency":
            await self.restrict_region()
        elif step.verb == "deploy":
            self._is_region_in_use = "regional" in step.options
        elif "amid" in step.options:
            return await self._disruptions.rotate_unsettled(step)
        elif step.verb in ("disrupt", "rotate-issuer", "roll-setting"):
            await self._settle()
            await self._disruptions.run(step)
            await self._settle()
        elif "obstacle" in step.options:
            return await self._obstruct(step)
        elif step.verb in self._last_steps:
            return await self._run_settled(step)
        else:
            return await self._call(step)
        return "done"

    async def _obstruct(self, step: Step) -> str:
        """The script's faults go on, unless they separate the step's two nodes."""
        session = self._session
        peer = step.options["peer"]
        if peer not in session.deployment.nodes:
            return "skipped"
        if not (session.is_serving(step.node) and session.world.reaches(step.node, peer)):
            await self._settle()
        was_calm = session.is_calm
        run = self._obstacles.forget if step.verb == "obstructed-forget" else self._obstacles.revoke
        try:
            outcome = await run(step)
        except HiveError:
            if was_calm:
                raise
            return "unavailable"
        if was_calm:
            await self._settle()
        return outcome

    async def _run_settled(self, step: Step) -> str:
        session = self._session
        await self._settle()
        if step.options["peer"] not in session.world.members:
            return "skipped"
        if (outcome := await self._last_steps[step.verb](step)) == "done":
            session.note_fault(step.verb)
            await self._settle()
        return outcome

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
        order = Order(0, REGIONAL_APP)
        if self._is_region_in_use:
            author = session.deployment.owners(REGIONAL_APP)[0]
            await session.call(author, "remember", text=order.text, namespace=order.namespace)
            await session.world.settle()
        rules = f'regions = ["{session.deployment.restricted_region}"]'
        await set_policy(session.world, RESTRICTED, rules)
        session.has_residency = True
        await self._settle()
        if self._is_region_in_use:
            await self._check_handover(order)
        for node in session.world.names:
            await session.world.snapshot(node)

    async def _check_handover(self, order: Order) -> None:
        """An order from before the policy must stay in its region, and leave all other disks."""
        session = self._session
        for node in session.world.names:
            if not session.deployment.may_hold(node, order.namespace):
                store = session.world.node(node).store
                await until(partial(_lacks, store, order.namespace), 0.5, HANDOVER_S_MAX)
                await session.call(node, "compact")
        order.copies = 1
        self.guarantees.orders[order.number] = order
        await self.guarantees.check_settled()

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
