"""Finds the organisation's agents among the stored trust records, also those of other nodes.

A *series* is one identity's records under one key (see `hive.trust.verification.archive`).
"""

from __future__ import annotations

from collections import Counter
from typing import Final, NamedTuple, cast

import trio

from hive.node.identity.agent_table import AgentFilter
from hive.node.identity.agents import Agents
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord
from hive.trust.verification.archive import RecordArchive, name_tag
from hive.wire.ids import Inception

RECORDS_PER_TURN: Final = 100
TAGS_PER_TURN: Final = 2_000


class Entry(NamedTuple):
    name: str
    inception: Inception
    generation: int


class AgentDirectory:
    def __init__(self, stored: RecordArchive, org: bytes, agents: Agents) -> None:
        self._stored = stored
        self._org = org
        self._agents = agents
        self.entries: dict[bytes, Entry] = {}
        """By series: the agents of other nodes, and all rotated keys. `refresh` updates it."""
        self._parsed: dict[bytes, Entry | None] = {}
        self._revision: object = None
        self._refreshing = trio.Lock()

    def series_of(self, agent: bytes) -> list[bytes]:
        return list(self._stored.series_named(agent.hex()))

    def has(self, series: bytes) -> bool:
        return self._stored.has_series(series)

    def newest(self, series: bytes) -> Signed[AgentRecord] | None:
        """The last record of a series, if it belongs to an agent of this organisation."""
        for signed in self._stored.newest(series):
            if isinstance(signed.record, AgentRecord) and signed.record.org == self._org:
                return cast("Signed[AgentRecord]", signed)
        return None

    def records_of(self, agent: bytes) -> list[Signed[AgentRecord]]:
        """The last record of each of an agent's keys, oldest key first."""
        records = filter(None, map(self.newest, self.series_of(agent)))
        own = (signed for signed in records if signed.record.inception == agent)
        return sorted(own, key=lambda signed: signed.record.generation)

    def local_agents(self) -> list[bytes]:
        return [*self._agents.with_key_files(), *self._agents.table.inceptions()]

    def _is_local(self, agent: Inception) -> bool:
        return self._agents.has_key_file(agent) or self._agents.table.of(agent) is not None

    def entry(self, series: bytes) -> Entry | None:
        """What `entries` has for a series after the next `refresh`."""
        if series not in self._parsed and self.has(series):
            signed = self.newest(series)
            self._parsed[series] = _entry_of(signed.record) if signed else None
        entry = self._parsed.get(series)
        is_listed = entry and (entry.generation or not self._is_local(entry.inception))
        return entry if is_listed else None

    async def refresh(self) -> object:
        """Updates `entries`, and returns a value that changes when they may have."""
        async with self._refreshing:
            local_count = len(list(self._agents.with_key_files())) + self._agents.table.size()
            revision = self._stored.usage(self._org).member_count, local_count
            if revision != self._revision:
                entries = {}
                for count, series in enumerate(await self._candidates(), 1):
                    if entry := self.entry(series):
                        entries[series] = entry
                    if count % RECORDS_PER_TURN == 0:
                        await trio.lowlevel.checkpoint()
                self.entries = entries
                self._revision = revision
            return revision

    async def _candidates(self) -> list[bytes]:
        """All members' series, except those of local agents with one key. It reads no record."""
        local = set()
        for count, agent in enumerate(self.local_agents(), 1):
            local.add(name_tag(agent.hex()))
            if count % TAGS_PER_TURN == 0:
                await trio.lowlevel.checkpoint()
        named = []
        for count, pair in enumerate(self._stored.named_series(), 1):
            named.append(pair)
            if count % TAGS_PER_TURN == 0:
                await trio.lowlevel.checkpoint()
        key_counts = Counter(tag for tag, _ in named if tag in local)
        known = {series for tag, series in named if key_counts.get(tag) == 1}
        return list(dict.fromkeys(series for _, series in named if series not in known))

    async def page(self, wanted: AgentFilter, count: int) -> tuple[list[Signed[AgentRecord]], str]:
        """Like `Agents.page`, for the agents of other nodes. Namesakes stay on one page."""
        await self.refresh()
        agents = {(entry.name, entry.inception) for entry in self.entries.values()}
        found: list[Signed[AgentRecord]] = []
        for name, agent in sorted(agents):
            if name <= wanted.after or not name.startswith(wanted.prefix) or self._is_local(agent):
                continue
            if len(found) >= count and name != found[-1].record.name:
                return found, found[-1].record.name
            newest = self.records_of(agent)[-1:]
            found += (signed for signed in newest if wanted.matches(name, signed.record, 0))
            await trio.lowlevel.checkpoint()
        return found, ""


def _entry_of(record: AgentRecord) -> Entry:
    return Entry(record.name, Inception(record.inception), record.generation)
