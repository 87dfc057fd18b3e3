"""P19: while one organisation is away, the others' private calls are never refused."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from hive.errors import HiveError
from hive.node import clocks

from ..script import DAY_S, Step
from ..session import Mismatch, Session

UNSKIPPED_S_MAX: Final = 120
"""Longer times pass by moving all clocks at once."""
WAKE_S_MAX: Final = 90
"""Moving the clocks expires the 24-hour records, which running nodes would have renewed. The nodes
get this long to catch up. After it, no call is retried."""


class Absences:
    """Runs `away` steps. Time passes in strides of `stride_days`, with calls after each."""

    def __init__(self, session: Session, stride_days: int) -> None:
        self._session, self._world, self._stride_s = session, session.world, stride_days * DAY_S
        self.kept: dict[str, dict[str, str]] = {}
        """The text of each acknowledged memory that was not forgotten, by namespace and id."""

    async def run(self, step: Step) -> None:
        """The nodes must be settled before, and the caller settles them afterwards."""
        world, faults = self._world, self._session.report.faults
        absent = [each for each in world.members if world.org_of(each) == step.org]
        if "cut" in step.options:  # its nodes keep running, and are checked like the others
            world.partition(*absent)
        else:
            for node in absent:
                await world.crash(node)
        if world.names[0] in absent:
            faults["absent-founder"] += 1
        await self.live(int(step.options["seconds"]))

    async def live(self, seconds: int) -> None:
        """Lets time pass while every running node uses its organisation's namespace."""
        world = self._world
        for passed_s in range(0, seconds, self._stride_s):
            if (stride_s := min(self._stride_s, seconds - passed_s)) <= UNSKIPPED_S_MAX:
                await world.advance(stride_s)
            else:
                await world.jump(stride_s / DAY_S)
                await self._wake(world.members)
            for node in world.members:
                await self._use_private_memory(node)

    def _colleagues(self, node: str) -> list[str]:
        return [x for x in self._world.members if self._world.org_of(x) == self._world.org_of(node)]

    async def _wake(self, names: Sequence[str]) -> None:
        for _ in range(WAKE_S_MAX):
            await self._world.advance(1)
            if all(map(self._is_awake, names)):
                return

    def _is_awake(self, name: str) -> bool:
        node, colleagues = self._world.node(name), map(self._world.node, self._colleagues(name))
        records = (node.own.record, *node.records.local_agents.values())
        return (
            all(node.records.live_chain(x) or node.records.is_revoked(x) for x in records)
            and node.peer.core.freshness.is_fresh_within_org(clocks.read())
            and all(node.network.is_connected(each.own.peer) for each in colleagues)
        )

    async def _use_private_memory(self, node: str) -> None:
        """Writes two memories to all of the organisation's nodes. Another node forgets one."""
        namespace, colleagues = f"{self._world.org_of(node)}/own", self._colleagues(node)
        other = colleagues[colleagues.index(node) - 1]
        kept, gone = [await self.write(node, namespace, len(colleagues)) for _ in range(2)]
        await self._call(other, "forget", ids=[gone])
        text = f"{self.kept[namespace][kept]} {self.kept[namespace].pop(gone)}"
        hits = (await self._call(other, "recall", text=text, prefix=namespace, count=50))["hits"]
        found = [each["id"] for each in hits if each["id"] in (kept, gone)]
        self._session.expect("P19", other, "private recall", found, [kept])

    async def write(self, node: str, namespace: str, copy_count: int) -> str:
        text = f"note own{self._session.report.call_count}x nobody"
        durability = f"quorum:{copy_count}" if copy_count > 1 else "local"
        done = await self._call(
            node, "remember", text=text, namespace=namespace, durability=durability
        )
        self.kept.setdefault(namespace, {})[done["id"]] = text
        return str(done["id"])

    async def _call(self, node: str, operation: str, **arguments: Any) -> dict[str, Any]:
        self._session.report.checked["P19"] += 1
        try:
            return await self._session.call(node, operation, **arguments)
        except HiveError as error:
            raise Mismatch("P19", node, f"{operation} was refused: {error}") from None
