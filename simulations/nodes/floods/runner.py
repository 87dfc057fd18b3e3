"""bell and cora flood `commons`, while acme's first node has little disk and index memory.

P20: during each flood and after each step, that node writes, recalls, lists, links, forgets and
erases in a private namespace. Its files never outgrow its volume.
P11: a partner's forget erases the text there, even while that partner is held back.
P9: once the limits are lifted, all replicas become equal.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from functools import partial
from typing import Any, Final

from hive.errors import HiveError, Refused
from hive.memory.deltas.log import State
from hive.node.config import NodeConfig
from hive.wire.ids import DeltaId

from ..deployments.self_reports import SelfReports
from ..runner import run_checked
from ..script import FOUNDER, Step
from ..session import Mismatch, Report, Session
from .loads import flood_calls, resize_volume, restart_with

PRIVATE: Final = "acme/notes"
CALLS_PER_RECALL: Final = 4
SPREAD_S: Final = 3
FORGET_S_MAX: Final = 240
"""Reconciliation may pause for a minute or two after a refusal."""


def run_floods(seed: int, script: Iterable[Step]) -> Report:
    return run_checked(seed, lambda session: _Run(session).run(script), None)


class _Run:
    def __init__(self, session: Session) -> None:
        self._session = session
        self._world = session.world
        self._counts = session.report.counts
        self._flood_ids: dict[str, list[str]] = defaultdict(list)
        """By node, oldest first."""
        self._forgotten: list[DeltaId] = []
        self._self_reports = SelfReports(session)

    async def run(self, script: Iterable[Step]) -> None:
        for step in script:
            self._counts["steps"] += 1
            try:
                await self._carry_out(step)
            except Refused:
                if self._session.is_calm:
                    raise
                self._counts["partners' calls refused after a fault"] += 1
            await self._world.advance(SPREAD_S)
            await self._check_private_calls(step)
            await self._self_reports.check()
        self._world.heal()
        await self._check_forgets()
        await self._world.advance(SPREAD_S)
        await self._check_private_calls(Step(0, FOUNDER, "settle"))
        for node in self._world.names:
            self._world.machines[node].home.volume.size_bytes = None
            default_mib = NodeConfig().search_memory_mib_max
            if self._world.node(node).settings.search_memory_mib_max != default_mib:
                await restart_with(self._world, node, search_memory_mib_max=default_mib)
        await self._world.settle()
        self._session.report.checked["P9"] += 1

    async def _carry_out(self, step: Step) -> None:
        world = self._world
        match step.verb:
            case "limit-volume":
                await resize_volume(world, step.node, int(step.options["mib"]))
            case "limit-index":
                await restart_with(world, step.node, search_memory_mib_max=int(step.options["mib"]))
            case "flood":
                await self._flood(step)
            case "forget-flood" if self._flood_ids[step.node]:
                oldest = self._flood_ids[step.node].pop(0)
                await self._session.call(step.node, "forget", ids=[oldest])
                self._forgotten.append(DeltaId(bytes.fromhex(oldest)))
            case "crash":
                self._note_fault(step)
                await world.crash(step.node)
                await world.restart(step.node)
            case "partition":
                self._note_fault(step)
                world.partition(step.node)

    def _note_fault(self, step: Step) -> None:
        self._session.note_fault(step.verb)
        self._session.is_calm = False

    async def _flood(self, step: Step) -> None:
        calls = flood_calls(step.options["load"], int(step.options["kib"]), step.number)
        for number, (operation, arguments) in enumerate(calls):
            written = await self._session.call(step.node, operation, **arguments)
            self._flood_ids[step.node] += written["ids"]
            if number % CALLS_PER_RECALL == 0:
                await self._private_call("recall", text="note", prefix=PRIVATE)

    async def _check_private_calls(self, step: Step) -> None:
        call = self._private_call
        expect = partial(self._session.expect, "P20", FOUNDER)
        note = await call("remember", text=step.text, namespace=PRIVATE)
        hits = (await call("recall", text=step.text, prefix=PRIVATE))["hits"]
        expect("private recall", [hit["id"] for hit in hits], [note["id"]])
        listed = (await call("list", prefix=PRIVATE))["memories"]
        expect("private list", [memory["id"] for memory in listed], [note["id"]])
        link = await call("link", subject="pump", relation="in", object="hall", namespace=PRIVATE)
        links = (await call("kg_links", prefix=PRIVATE))["links"]
        expect("private links", [found["id"] for found in links], [link["id"]])
        await call("forget", ids=[note["id"], link["id"]])
        await call("compact")
        expect("files with erased text", self._world.files_containing(FOUNDER, step.text), [])
        expect("the volume has room", self._world.machines[FOUNDER].home.free_bytes() > 0, True)
        for held in (await call("status"))["store"]["held_back"]:
            self._counts[f"held back for the {held['resource']}"] += 1

    async def _private_call(self, operation: str, **arguments: Any) -> dict[str, Any]:
        self._session.report.checked["P20"] += 1
        try:
            return await self._session.call(FOUNDER, operation, **arguments)
        except HiveError as error:
            raise Mismatch("P20", FOUNDER, f"{operation} failed: {error}") from None

    async def _check_forgets(self) -> None:
        for id in self._forgotten:
            for _ in range(FORGET_S_MAX):
                if not self._has_text(id):
                    break
                await self._world.advance(1)
            self._session.expect("P11", FOUNDER, "forgotten text stays", self._has_text(id), False)

    def _has_text(self, id: DeltaId) -> bool:
        held = self._world.node(FOUNDER).store.delta(id)
        return held is not None and held.state is State.LIVE and bool(held.delta.body)
