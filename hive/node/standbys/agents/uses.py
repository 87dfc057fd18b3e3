"""Shares when each agent last made a call, so that one that works on a standby never looks idle."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hive.node.identity.agent_table import AgentTable
from hive.node.identity.agents import USE_RESOLUTION_MS
from hive.node.standbys.kind import Kind, Row
from hive.node.trust import signing
from hive.wire.ids import Inception


class SharedUses(Kind):
    """The later time wins, unless a wrong clock has put it in the future."""

    name = "agent-uses"

    def __init__(self, table: AgentTable) -> None:
        self._table = table

    def rows(self) -> Iterator[Row]:
        return (Row(agent, at_ms.to_bytes(8)) for agent, at_ms in self._table.uses())

    def read(self, key: bytes) -> Row | None:
        at_ms = self._table.last_use_ms(key)
        return Row(key, at_ms.to_bytes(8)) if at_ms else None

    async def merge(self, rows: Sequence[Row]) -> None:
        latest_ms = signing.record_time_ms() + USE_RESOLUTION_MS
        later = {
            Inception(row.key): at_ms
            for row in rows
            if self._table.last_use_ms(row.key) < (at_ms := int.from_bytes(row.value)) <= latest_ms
        }
        if later:
            await self._table.record_uses(later)
