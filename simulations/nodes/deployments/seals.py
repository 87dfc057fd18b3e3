"""Revokes the agents of a writer, the step's `peer`, and tries to retire it.

Guarantee P8: a revocation keeps an agent's earlier writes, also in a region that has no other node.
A name that fits two agents revokes neither. Guarantee S2: a node with the last copy of a namespace
is not retired. Guarantee P17: a write that a seal missed can still be restored weeks later.
"""

from __future__ import annotations

from typing import Any, Final

from hive.errors import StateError

from ..retirements.templates import set_policy
from ..script import Step
from ..session import Session
from .guarantees import Order

LATER_DAYS: Final = 35
REPORT_S_MAX: Final = 60
MISSED_NUMBER: Final = 10_000
"""Added to the step's number, for the marker of the order that the seal misses."""
_RIGHTS: Final = [{"prefix": "acme/sealed", "actions": ["remember", "recall"]}]


async def revoke_apart(session: Session, step: Step) -> str:
    """Call it on settled nodes."""
    deployment = session.deployment
    if step.node not in deployment.issuers or step.options["peer"] not in deployment.writers:
        return "skipped"
    revocations = _Revocations(session, step)
    await revocations.revoke_while_connected()
    await revocations.revoke_during_partition()
    return "done"


class _Revocations:
    def __init__(self, session: Session, step: Step) -> None:
        self._session = session
        self._world = session.world
        self._number = step.number
        self._issuer = step.node
        self._writer = step.options["peer"]

    async def revoke_while_connected(self) -> None:
        session = self._session
        order = Order(self._number, f"acme/sealed/{self._number}/regional")
        region = session.deployment.region_of(self._writer)
        is_apart = region != session.deployment.region_of(self._issuer)
        if is_apart:
            await set_policy(self._world, order.namespace, f'regions = ["{region}"]')
            await self._world.settle()
        name = f"clerk-{self._number}"
        await session.call(self._issuer, "agent_issue", name=name, capabilities=_RIGHTS)
        author = await self._write_as(name, order)
        await self._world.settle()
        await self._await_record(author)
        is_refused = await self._is_refused(name=name)
        session.expect("P8", self._issuer, "a name of two agents is refused", is_refused, True)
        if is_apart:
            identity = self._world.node(self._writer).own.inception.hex()
            is_refused = await self._is_refused(name=identity, reason="retired")
            session.expect("S2", self._issuer, "the last copy stays", is_refused, True)
        await session.call(self._issuer, "revoke", name=author)
        await self._world.settle()
        await self._expect_readable("P8", "a revoked agent's earlier write", order)

    async def revoke_during_partition(self) -> None:
        session = self._session
        world = self._world
        order = Order(MISSED_NUMBER + self._number, f"acme/sealed/{self._number}/missed")
        name = f"courier-{self._number}"
        issued = await session.call(self._writer, "agent_issue", name=name, capabilities=_RIGHTS)
        await self._await_record(issued["inception"])
        session.is_calm = False
        world.partition(self._writer)
        await session.call(
            self._writer, "remember", text=order.text, namespace=order.namespace, agent=name
        )
        await session.call(self._issuer, "revoke", name=name, wait_s=1)
        await world.settle()
        await world.jump(LATER_DAYS)
        await world.settle()
        await session.call(self._writer, "compact")
        await session.call(self._writer, "cut_off_restore", prefix=order.namespace)
        await world.settle()
        await self._expect_readable("P17", "a cut-off write is restored weeks later", order)

    async def _write_as(self, name: str, order: Order) -> str:
        """Issues an agent on the writer, and returns its inception."""
        call = self._session.call
        issued = await call(self._writer, "agent_issue", name=name, capabilities=_RIGHTS)
        await call(self._writer, "remember", text=order.text, namespace=order.namespace, agent=name)
        return str(issued["inception"])

    async def _await_record(self, inception: str) -> None:
        """A writer reports its agents to the issuers periodically."""
        world = self._world
        for _ in range(REPORT_S_MAX):
            if world.node(self._issuer).trust.named(inception, world.now_ms):
                return
            await world.advance(1)

    async def _is_refused(self, **arguments: Any) -> bool:
        try:
            await self._session.call(self._issuer, "revoke", **arguments)
        except StateError:
            return True
        return False

    async def _expect_readable(self, guarantee: str, subject: str, order: Order) -> None:
        page = await self._session.call(self._writer, "list", prefix=order.namespace)
        texts = [memory["text"] for memory in page["memories"]]
        self._session.expect(guarantee, self._writer, subject, texts, [order.text])
