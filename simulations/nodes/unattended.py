"""Runs whole nodes for years in which no operator renews or repairs anything.

The organisations are away in turn. After each return, all nodes must write to the shared namespace
again and hold every acknowledged memory. Operators act only to enrol and remove guests.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from . import operators
from .life_cycle.absence import Absences
from .script import COMMON, DAY_S, NODES, Step
from .session import Session

STRIDE_DAYS: Final = 29
"""Under the 45 days between a renewal's due date and the expiry, so that it can be in time."""
ERASURE_S_MAX: Final = 90
FOUNDER: Final = NODES[0]


class UnattendedRunner:
    def __init__(self, session: Session) -> None:
        self._session, self._world = session, session.world
        self._absences = Absences(session, STRIDE_DAYS)

    async def run(self, script: Iterable[Step]) -> None:
        world, report = self._world, self._session.report
        await operators.enrol_node(world.machines["bell-1"], world.add("bell-2"))
        await self._reunite()
        for step in script:
            report.counts["steps"] += 1
            if step.verb == "away":
                await self._absences.run(step)
            elif step.verb == "jump":
                await self._absences.live(int(step.options["days"]) * DAY_S)
            else:
                await self._host_guest(step)
            self._session.note_fault(step.verb)
            await self._reunite()
        for node in world.names:
            findings = (await self._session.call(node, "doctor"))["findings"]
            errors = [each["code"] for each in findings if each["severity"] == "error"]
            self._session.expect("P9", node, "errors in the doctor's report", errors, [])
        root = world.node(FOUNDER).trust.root
        report.counts["roots renewed"] = root.record.number if root else 0

    async def _reunite(self) -> None:
        world, report, began_ms = self._world, self._session.report, self._world.now_ms
        await world.settle()
        report.converged_us = max(report.converged_us or 0, (world.now_ms - began_ms) * 1_000)
        for node in world.names:
            await self._absences.write(node, COMMON, 2)
        await world.settle()
        for node in world.names:
            for namespace in (COMMON, f"{world.org_of(node)}/own"):
                kept = sorted(self._absences.kept.get(namespace, {}).values())
                found = await self._texts(node, namespace)
                self._session.expect("P8", node, f"memories: in {namespace}", found, kept)

    async def _texts(self, node: str, prefix: str) -> list[str]:
        texts, cursor = list[str](), dict[str, str]()
        while True:
            page = await self._session.call(node, "list", prefix=prefix, count=100, **cursor)
            texts += [each["text"] for each in page["memories"]]
            if not page["cursor"]:
                return sorted(texts)
            cursor = {"cursor": page["cursor"]}

    async def _host_guest(self, step: Step) -> None:
        """An organisation joins, writes and exits. It must erase others' data and keep its own."""
        session, world, org = self._session, self._world, f"guest{step.number}"
        machine = world.add(guest := f"{org}-1")
        await operators.enrol_org(world.machines[FOUNDER], machine, org)
        await self._reunite()
        *others, own = self._absences.kept[COMMON].values()
        if step.verb == "leave":
            await session.call(guest, "org_leave")
        else:
            if "days" in step.options:  # it misses the revocation, and its records may expire
                await world.crash(guest)
            await session.call(FOUNDER, "org_expel", name=org, wait_s=1)
            await world.jump(int(step.options.get("days", 0)))
            await world.restart(guest)
        for _ in range(ERASURE_S_MAX):
            if not world.node(guest).identity.departure.is_erased:
                await world.advance(1)
        await session.call(guest, "compact")
        files = b"".join(filter(None, machine.home.image().values()))
        left = [text for text in (*others, own) if text.encode() in files]
        session.expect("P11", guest, "texts on a former member", left, [own])
        await world.remove(guest)
