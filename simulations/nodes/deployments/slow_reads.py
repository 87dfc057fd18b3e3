"""Revokes an agent or its token, or forgets a memory, while a node answers slow reads.

Guarantees P4 and P11: once that is in force on the node, no read that is still running gets the
text. The step's node revokes or forgets, and its `peer` answers the reads.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

import trio

from hive.api.change_stream import ChangeStream
from hive.api.service import Api
from hive.errors import HiveError
from hive.node.concurrency.waiting import until
from hive.wire.ids import DeltaId

from ..determinism import slow_workers
from ..script import Step
from ..session import Session
from .guarantees import EFFECT_S_MAX, Order, retry
from .surfaces import agent_reads, operator_reads, quotes

WORKER_S: Final = 0.3
"""The time that each worker thread takes, such as a query of an index or a model."""
PAUSE_S: Final = 0.2
PROBE_S: Final = 0.02


async def interrupt_reads(session: Session, step: Step) -> str:
    """Call it on settled nodes."""
    if step.options["peer"] not in session.deployment.issuers:
        return "skipped"  # a writer has no token of another node
    await _Interruption(session, step).run()
    return "done"


class _Interruption:
    def __init__(self, session: Session, step: Step) -> None:
        self._session = session
        self._step = step
        self._end = step.options["end"]
        self._peer = step.options["peer"]
        self._order = Order(step.number, f"acme/slow/{step.number}")
        self._agent = f"reader-{step.number}"
        self._id = ""
        self._token: dict[str, Any] = {}
        self._ended_s = math.inf
        """When the revocation or the forget was first seen in force at the peer."""
        self._shown_s: dict[str, float] = {}
        """When each surface last showed the text."""

    async def run(self) -> None:
        await self._prepare()
        reads = agent_reads(self._order, self._id)
        if self._end == "text":
            reads |= operator_reads(self._order)
        async with trio.open_nursery() as streams:
            streams.start_soon(self._follow_stream)
            async with trio.open_nursery() as readers:
                for name, (operation, arguments) in reads.items():
                    readers.start_soon(self._keep_reading, name, operation, arguments)
                await trio.sleep(WORKER_S + int(self._step.options["ms"]) / 1_000)
                readers.start_soon(self._interrupt)
                await self._await_effect()
            if self._end != "text":  # the open stream must not deliver this
                await self._remember()
                await trio.sleep(2 * WORKER_S)
            streams.cancel_scope.cancel()
        late = sorted(name for name, at_s in self._shown_s.items() if at_s > self._ended_s)
        self._expect("text in a slow answer", late, [])

    def _expect(self, check: str, found: object, expected: object) -> None:
        promise = "P11" if self._end == "text" else "P4"
        self._session.expect(promise, self._peer, f"{check}: {self._end}", found, expected)

    async def _remember(self) -> str:
        text = {"text": self._order.text, "namespace": self._order.namespace}
        return str((await self._session.call(self._step.node, "remember", **text))["id"])

    async def _prepare(self) -> None:
        session = self._session
        node = self._step.node
        rights = [{"prefix": self._order.namespace, "actions": ["recall"]}]
        await session.call(node, "agent_issue", name=self._agent, capabilities=rights)
        machine = session.world.machines[node]
        self._token = await machine.call("token_create", None, {"agent": self._agent})
        self._id = await self._remember()

        async def arrive() -> str:
            return "" if await self._is_served() else "not served"

        self._expect("a new agent reads", await retry(arrive, EFFECT_S_MAX), "")

    async def _shows(self, operation: str, arguments: Mapping[str, Any]) -> bool:
        """A forget concerns the operator's reads too, so the operator makes them."""
        bearer = None if self._end == "text" else self._token["token"]
        try:
            result = await self._session.call(self._peer, operation, bearer=bearer, **arguments)
        except HiveError:
            return False
        return quotes(result, self._order)

    async def _is_served(self) -> bool:
        return await self._shows("show", {"id": self._id})

    async def _keep_reading(self, name: str, operation: str, arguments: Mapping[str, Any]) -> None:
        while self._ended_s == math.inf:
            with slow_workers(WORKER_S):
                if await self._shows(operation, arguments):
                    self._shown_s[name] = trio.current_time()
            await trio.sleep(PAUSE_S)

    async def _follow_stream(self) -> None:
        async def note(page: Mapping[str, Any]) -> None:
            if quotes(page, self._order):
                self._shown_s["stream"] = trio.current_time()

        async def follow(api: Api) -> None:
            caller = api.authenticate(self._token["token"])
            stream, _ = await ChangeStream.open(api, {"prefix": self._order.namespace}, caller)
            await stream.follow(note)

        with suppress(HiveError):  # a revocation ends it
            await self._session.world.machines[self._peer].serve("stream", follow)

    async def _interrupt(self) -> None:
        call = partial(self._session.call, self._step.node)
        if self._end == "agent":
            await call("revoke", name=self._agent, wait_s=1)
        elif self._end == "token":
            await call("token_revoke", id=self._token["id"])
        else:
            await call("forget", ids=[self._id])

    def _has_taken_effect(self) -> bool:
        """It asks without a call, which would queue behind the slow ones."""
        api = self._session.world.machines[self._peer].api
        if self._end == "text":
            return api.node.retention.is_forgotten(DeltaId(bytes.fromhex(self._id)))
        try:
            api.authorise(api.authenticate(self._token["token"]))
        except HiveError:
            return True
        return False

    async def _await_effect(self) -> None:
        has_taken_effect = await until(self._has_taken_effect, PROBE_S, EFFECT_S_MAX)
        self._ended_s = trio.current_time()
        self._expect("in force within ten seconds", has_taken_effect, True)
        self._expect("text in a new read", await self._is_served(), False)
