"""Puts a node into a state that its probes could miss, and acts as its balancer and its clients.

Guarantee H3: whenever a probe passes, the node takes the calls that the probe is for, and a read
has current data or a warning. These faults leave no time for a node to notice, because it can know
of each at once.
"""

from __future__ import annotations

import shutil
from typing import Final

import trio

from hive.errors import HiveError
from hive.node.monitoring import health
from hive.node.monitoring.resources.disk import retry_disk

from ..deployment_shapes import Deployment
from ..pools.templates import await_ready, reconfigure
from ..script import Step
from ..session import Session
from .faults import strike
from .guarantees import Order, retry
from .http_calls import post
from .self_reports import GUARANTEE
from .setup import APP_AGENT

POLL_S: Final = 0.25
RECOVERY_S_MAX: Final = 45
FORGET_S_MAX: Final = 60
EXPIRY_DAYS: Final = 1.1


def possible_states(deployment: Deployment) -> dict[str, list[tuple[str, str]]]:
    """For each state, the pairs of a node that can be put into it and a peer that stays healthy.

    Only an issuer can forget while another node's record has expired. Without partners, a revert
    cannot fork the governance log.
    """
    issuers = deployment.issuers
    pairs = [(node, peer) for node in issuers for peer in issuers if node != peer]
    can_revert = not (deployment.pool or deployment.has_partners)
    states = {
        "freed-disk": [] if deployment.pool else [(issuers[-1], peer) for peer in issuers[:-1]],
        "mistyped-rule": pairs if deployment.pool else [],
        "reverted": [(node, node) for node in issuers if can_revert],
    }
    return {state: found for state, found in states.items() if found}


async def misreport(session: Session, step: Step) -> str:
    """Call it on settled nodes."""
    pairs = possible_states(session.deployment).get(step.options["state"], [])
    if (step.node, step.options["peer"]) not in pairs:
        return "skipped"
    await _Misreport(session, step).run()
    return "done"


class _Misreport:
    def __init__(self, session: Session, step: Step) -> None:
        self._session = session
        self._world = session.world
        self._node = step.node
        self._peer = step.options["peer"]
        self._state = step.options["state"]
        self._order = Order(step.number, f"acme/reported/{step.number}")
        self._token = ""

    async def run(self) -> None:
        order = self._order
        made = await self._world.machines[self._node].call(
            "token_create", None, {"agent": APP_AGENT}
        )
        self._token = made["token"]
        text = {"text": order.text, "namespace": order.namespace}
        id = (await self._session.call(self._peer, "remember", **text))["id"]
        await self._world.settle()
        self._session.is_calm = False
        if self._state == "freed-disk":
            await self._free_disk(id)
        elif self._state == "mistyped-rule":
            await self._mistype_rule()
        else:
            await self._revert()

    async def _free_disk(self, id: str) -> None:
        """The node's record expires while its disk is full, and the order is then forgotten."""
        world = self._world

        async def forget() -> str:
            try:
                await self._session.call(self._peer, "forget", ids=[id])
            except HiveError as error:
                return str(error)
            return ""

        await strike(self._session, self._node, "full-disk")
        await world.jump(EXPIRY_DAYS)
        await world.advance(RECOVERY_S_MAX)  # the node's attempts to renew become rare
        problem = await retry(forget, FORGET_S_MAX)
        self._session.expect("H1", self._peer, "a forget beside a full disk", problem, "")
        await self._probe(is_stored=False)
        world.repair_disk(self._node)
        await self._await_service(is_stored=False)

    async def _mistype_rule(self) -> None:
        world = self._world
        pool = self._session.deployment.pool
        usual = world.node(self._node).settings.residency
        await reconfigure(world, self._node, residency=(*usual, f"{self._order.namespace}=lcoal"))
        await await_ready(world, pool)
        await self._probe(is_stored=True, may_write=False)
        await reconfigure(world, self._node, residency=usual)
        await await_ready(world, pool)

    async def _revert(self) -> None:
        """The node learns of the revert from a backup, while it reaches no other node."""
        session = self._session
        world = self._world
        node = self._node
        folder = world.machines[node].home.path.with_name("later-backup")
        world.partition(node)
        await world.snapshot(node)
        await session.call(node, "remember", text="Later", namespace=self._order.namespace)
        await session.call(node, "backup", path=str(folder))
        await world.revert(node)
        await session.call(node, "repair", backup=str(folder), wait_s=0)
        shutil.rmtree(folder)
        await self._probe(is_stored=True, may_write=False)
        await session.call(node, "confirm_revocations")
        await self._await_service(is_stored=True)

    async def _await_service(self, *, is_stored: bool) -> None:
        deadline = trio.current_time() + RECOVERY_S_MAX
        while not (is_ready := await self._probe(is_stored=is_stored)):
            if trio.current_time() > deadline:
                break
            await trio.sleep(POLL_S)
        check = f"the node is ready again: {self._state}"
        self._session.expect("H1", self._node, check, is_ready, True)

    async def _probe(self, *, is_stored: bool, may_write: bool = True) -> bool:
        """Makes the calls that the probes allow. Returns whether `/readyz` passes."""
        machine = self._world.machines[self._node]
        node = machine.api.node
        order = self._order
        await retry_disk(node)
        if not health.outages(node, for_reads=True):
            reply = await post(machine, self._token, "list", {"prefix": order.namespace})
            self._expect("a ready node refuses a read", reply.error)
            is_outdated = (order.text in reply.text) != is_stored and "warnings" not in reply.text
            self._expect("outdated data without a warning", order.marker * is_outdated)
        if (is_ready := health.is_ready(node)) and may_write:
            text = {"text": "Probed", "namespace": order.namespace}
            reply = await post(machine, self._token, "remember", text)
            self._expect("a ready node refuses a write", reply.error)
        return is_ready

    def _expect(self, check: str, problem: str) -> None:
        self._session.expect(GUARANTEE, self._node, f"{check}: {self._state}", problem, "")
