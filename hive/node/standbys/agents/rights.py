"""Shares the rights that agents gain when their organisation accepts a partner's project.

An agent gains them through a renewal of its record, and the other kinds do not compare renewals.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import trio

from hive.node.identity.agent_directory import AgentDirectory
from hive.node.identity.agents import Agents
from hive.node.projects.projects import Projects
from hive.node.standbys.kind import Kind, Row
from hive.trust.capability import covers_namespace
from hive.wire.codec import encode
from hive.wire.ids import Inception, RecordId

AGENTS_PER_TURN: Final = 100


class SharedRights(Kind):
    """A row is an agent's inception, with the partners' projects that its newest record names."""

    name = "agent-rights"

    def __init__(
        self, agents: Agents, directory: AgentDirectory, projects: Projects, personal: str
    ) -> None:
        self._agents = agents
        self._directory = directory
        self._projects = projects
        self._personal = personal
        self._namespaces: set[str] = set()
        self._found: set[bytes] = set()
        """The agents that are known to have a row."""

    async def revision(self) -> object:
        """Reads every agent's record, but only after the list of partners' projects has changed."""
        bound = (name for entry in self._projects.current for name in entry.sharing.bindings)
        namespaces = {name for name in bound if not covers_namespace(self._personal, name)}
        if namespaces != self._namespaces:
            found = set()
            for count, agent in enumerate(self._directory.local_agents(), 1):
                if self._gained(agent, namespaces):
                    found.add(agent)
                if count % AGENTS_PER_TURN == 0:
                    await trio.lowlevel.checkpoint()
            self._found = found
            self._namespaces = namespaces
        return namespaces

    def _gained(self, agent: bytes, namespaces: set[str]) -> tuple[str, ...]:
        signed = self._agents.newest_record(Inception(agent)) if namespaces else None
        prefixes = (right.prefix for right in signed.record.capabilities) if signed else ()
        return tuple(sorted(namespaces.intersection(prefixes)))

    def rows(self) -> Iterator[Row]:
        return filter(None, map(self.read, sorted(self._found)))

    def read(self, key: bytes) -> Row | None:
        if not (gained := self._gained(key, self._namespaces)):
            return None
        self._found.add(key)
        return Row(key, encode(gained))

    def records(self, key: bytes) -> list[RecordId]:
        signed = self._agents.newest_record(Inception(key))
        return [signed.id] if signed else []

    async def merge(self, rows: Sequence[Row]) -> None:
        """The records that came with the rows have been admitted, so nothing else is stored."""
