"""Forgets a memory or revokes a token while an obstacle keeps writes from reaching one node.

Guarantee P11: within ten seconds of its contact with a holder of the forget, no surface of that
node shows the text. Guarantee P4: within the same time, the token fails on every connected node.

The step's `peer` has the obstacle, which ends with the step.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

import trio

from hive.errors import HiveError, StoreError
from hive.wire.ids import DeltaId

from ..pools.templates import reconfigure
from ..script import Step
from ..session import Session
from .application import Application
from .faults import DISK_OUTAGES, strike
from .guarantees import EFFECT_S_MAX, RESUME_S_MAX, Guarantees, Order, Token, retry
from .http_calls import post
from .surfaces import Surfaces

ARRIVAL_S_MAX: Final = 2
POLL_S: Final = 0.5
SAVE_S: Final = 3
"""After this time with room on its disk, a node must have stored a revocation."""
HANG_S_MAX: Final = EFFECT_S_MAX + 3
BACKLOG_COUNT: Final = 20
BACKLOG_TEXT_BYTES: Final = 32_000
BACKLOG_KBIT: Final = 256
"""At this rate the backlog takes twice as long as a forget may."""
SETTINGS: Final[Mapping[str, Mapping[str, Any]]] = {
    "over-quota": {"quota_namespace_entities_max": 1},
    "narrow-interest": {"interest": ("commons/elsewhere",), "strict_interest": True},
}
"""The obstacles that a node's settings cause."""


class Obstacles:
    """Each step returns its outcome. It raises `HiveError` if its node refuses a call."""

    def __init__(self, session: Session, guarantees: Guarantees, application: Application) -> None:
        self._session = session
        self._world = session.world
        self._deployment = session.deployment
        self._guarantees = guarantees
        self._application = application

    def _namespace(self, step: Step) -> str:
        """It is the step's own, and both of its nodes hold it."""
        is_private = step.options["peer"] in self._deployment.own_nodes
        return f"{step.org if is_private else 'commons'}/obstructed/{step.number}"

    def _can_run(self, step: Step) -> bool:
        peer = step.options["peer"]
        if peer in self._deployment.pool and step.options["obstacle"] in SETTINGS:
            return False  # a pool applies each member's settings to all writes
        return peer in self._world.members

    @asynccontextmanager
    async def _obstructing(self, step: Step) -> AsyncIterator[None]:
        """Behind a backlog the peer is stopped, and the block must start it."""
        session = self._session
        world = self._world
        peer = step.options["peer"]
        obstacle = step.options["obstacle"]
        settings = SETTINGS.get(obstacle, {})
        usual = {name: getattr(world.node(peer).settings, name) for name in settings}
        session.is_calm = False
        try:
            if obstacle in DISK_OUTAGES:
                await strike(session, peer, obstacle, step.options.get("files", ""))
            else:
                session.note_fault(obstacle)
                await self._hold_back_log(step, settings)
            yield
        finally:
            world.repair_disk(peer)
            world.set_line(peer)
            await (reconfigure(world, peer, **usual) if usual else world.restart(peer))

    async def _hold_back_log(self, step: Step, settings: Mapping[str, Any]) -> None:
        """Gives the log of the step's node entries that the peer cannot store soon."""
        world = self._world
        peer = step.options["peer"]
        namespace = self._namespace(step)
        if settings:
            await reconfigure(world, peer, **settings)
            for name in ("First", "Second", "Third"):
                await world.call(step.node, "entity_register", name=name, namespace=namespace)
            return
        await world.stop(peer)
        texts = (f"Reading {at} ".ljust(BACKLOG_TEXT_BYTES, ".") for at in range(BACKLOG_COUNT))
        items = [{"text": text} for text in texts]
        await world.call(step.node, "remember_many", items=items, namespace=namespace)
        world.set_line(peer, kbit_per_s=BACKLOG_KBIT)

    @asynccontextmanager
    async def _limiting_a_hang(self, peer: str) -> AsyncIterator[trio.Nursery]:
        """A call that waits for a hung disk cannot be cancelled, so the disk must resume."""

        async def resume() -> None:
            await trio.sleep(HANG_S_MAX)
            self._world.repair_disk(peer)

        async with trio.open_nursery() as timer:
            timer.start_soon(resume)
            async with trio.open_nursery() as calls:
                try:
                    yield calls
                finally:
                    self._world.repair_disk(peer)
            timer.cancel_scope.cancel()

    async def forget(self, step: Step) -> str:
        peer = step.options["peer"]
        if peer == step.node or not self._can_run(step):
            return "skipped"
        order = Order(step.number, self._namespace(step))
        self._guarantees.orders[step.number] = order
        text = {"text": order.text, "namespace": order.namespace}
        id = (await self._session.call(step.node, "remember", **text))["id"]
        surfaces = Surfaces(self._session, peer, order, id)
        if not await surfaces.await_shown(ARRIVAL_S_MAX):
            return "unavailable"
        was_calm = self._session.is_calm
        async with self._obstructing(step), self._limiting_a_hang(peer):
            problem = await retry(lambda: self._erase(step, order, id), RESUME_S_MAX)
            if was_calm:
                self._session.expect("H1", step.node, "a forget beside an obstacle", problem, "")
            if problem:
                return "unavailable"
            order.erasure_copies = 1
            await self._world.restart(peer)
            if await self._guarantees.await_contact(step.node, peer):
                await surfaces.check_hidden("forgotten text behind an obstacle")
                held = self._world.node(peer).store.delta(DeltaId(bytes.fromhex(id)))
                if held and held.delta.body:
                    self._session.report.counts["forgets ahead of their log"] += 1
                if was_calm and step.options["obstacle"] == "narrow-interest":
                    await self._check_erased(peer, DeltaId(bytes.fromhex(id)))
        return "done"

    async def _check_erased(self, peer: str, id: DeltaId) -> None:
        """A node that will never get the forget's log must erase the text without it."""

        async def find_body() -> str:
            held = self._world.node(peer).store.delta(id)
            return "is still stored" if held and held.delta.body else ""

        problem = await retry(find_body, ARRIVAL_S_MAX)
        self._session.expect("P11", peer, "forgotten text outside the interest", problem, "")

    async def _erase(self, step: Step, order: Order, id: str) -> str:
        """Returns the error, if any. A pool fails the call while it replaces its primary."""
        call = self._session.call
        try:
            if "match" in step.options:
                await call(
                    step.node, "forget_matching", prefix=order.namespace, contains=order.customer
                )
            else:
                await call(step.node, "forget", ids=[id])
        except HiveError as error:
            return str(error)
        return ""

    async def revoke(self, step: Step) -> str:
        """The peer may be the step's own node, if the obstacle is its disk."""
        world = self._world
        peer = step.options["peer"]
        is_possible = peer != step.node or step.options["obstacle"] in DISK_OUTAGES
        if not (is_possible and self._can_run(step)):
            return "skipped"
        token = await self._application.create_token(step)

        async def use() -> str:
            return (await post(world.machines[peer], token.secret, "list", {"count": 1})).error

        if await retry(use, ARRIVAL_S_MAX):
            return "unavailable"
        async with self._obstructing(step), self._limiting_a_hang(peer) as calls:
            calls.start_soon(self._revoke, step, token)
            await world.advance(POLL_S)
            await world.restart(peer)
            reached = await self._guarantees.check_revocation_spreads(token, step.node)
        await world.advance(SAVE_S)
        token.revocation_copies = len(reached)
        if peer in reached and step.options["obstacle"] in DISK_OUTAGES:
            await world.crash(peer)
            await world.restart(peer)
            await self._guarantees.check_refused(token, [peer])
        return "done"

    async def _revoke(self, step: Step, token: Token) -> None:
        """A node that cannot store the revocation reports that, but must still pass it on."""
        with suppress(*[StoreError] * (step.options["peer"] == step.node)):
            await self._session.call(step.node, "token_revoke", id=token.id)
