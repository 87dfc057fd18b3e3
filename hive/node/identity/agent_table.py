"""The table of a node's agents that have no key file, and of every agent's last use.

It holds no secret and grants nothing: an agent's rights come from its verified record. The rows of
derived keys can be rebuilt from the store and the seeds.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from hive.lazy_dataclass import dataclass
from hive.node.concurrency.sqlite_file import SqliteFile
from hive.trust.records import AgentRecord
from hive.wire.ids import Inception

AGENTS_FILE: Final = "agents.sqlite"
DERIVED: Final = "derived"
CLIENT: Final = "client"
"""The agent keeps its own key."""
KEYRING: Final = "keyring"
"""The agent has a key file, or a key in a device or ssh-agent. These agents have no row."""
ELSEWHERE: Final = "elsewhere"
"""In an issuer's listing: the agent belongs to another node."""

_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS agents (name TEXT PRIMARY KEY, inception BLOB NOT NULL UNIQUE,
    custody TEXT NOT NULL, origin TEXT NOT NULL, assertions TEXT NOT NULL) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS by_origin ON agents (origin) WHERE origin > '';
CREATE TABLE IF NOT EXISTS uses (inception BLOB PRIMARY KEY, at_ms INTEGER NOT NULL) WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS notes (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
"""
_HINT: Final = (
    f"stop the node and delete {AGENTS_FILE}*: "
    "the next start finds the agents with derived keys in the store"
)
_SELECT: Final = "SELECT name, inception, custody, origin FROM agents"
_PAGE: Final = f"""{_SELECT} LEFT JOIN uses USING (inception)
WHERE name > ?1 AND name >= ?2 AND name < ?2 || '~' AND coalesce(at_ms, 0) BETWEEN ?3 AND ?4
AND (?5 = '' OR instr(assertions, ?5)) ORDER BY name LIMIT ?6"""
_LAST_CHARACTER: Final = "\U0010ffff"
NEVER_MS: Final = 2**63 - 1


class AgentRow(NamedTuple):
    name: str
    inception: Inception
    custody: str
    origin: str = ""
    """What created the agent, if not an operator."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentFilter:
    """Selects agents. An agent that was never used counts as last used at time 0."""

    after: str = ""
    prefix: str = ""
    assertion: str = ""
    used_since_ms: int = 0
    used_until_ms: int = NEVER_MS

    def matches(self, name: str, record: AgentRecord, used_ms: int) -> bool:
        """True if the agent passes the filter. `AgentTable.page` applies the same test in SQL."""
        return (
            name > self.after
            and name.startswith(self.prefix)
            and self.used_since_ms <= used_ms <= self.used_until_ms
            and (not self.assertion or self.assertion in assertions_of(record))
        )


def assertions_of(record: AgentRecord) -> list[str]:
    """The assertions of all the record's capabilities, sorted."""
    return sorted({each for capability in record.capabilities for each in capability.assertions})


class AgentTable:
    """The agent table in SQLite. Only the process that holds the store's lock may use it."""

    def __init__(self, home: Path, on_change: Callable[[Sequence[bytes]], None]) -> None:
        self.file = SqliteFile(home / AGENTS_FILE, _SCHEMA, _HINT)
        self.on_change = on_change
        """Gets the inceptions of agents that were added, removed or signed by a new key."""

    def get(self, name: str) -> AgentRow | None:
        rows = self.file.query(f"{_SELECT} WHERE name = ?", name) if name.isascii() else ()
        return AgentRow(*rows[0]) if rows else None

    def of(self, inception: bytes) -> AgentRow | None:
        rows = self.file.query(f"{_SELECT} WHERE inception = ?", inception)
        return AgentRow(*rows[0]) if rows else None

    def page(self, wanted: AgentFilter, count: int) -> list[AgentRow]:
        """The first matching rows by name."""
        assertion = json.dumps(wanted.assertion) if wanted.assertion else ""
        used = wanted.used_since_ms, wanted.used_until_ms
        rows = self.file.query(_PAGE, wanted.after, wanted.prefix, *used, assertion, count)
        return [AgentRow(*row) for row in rows]

    def scan(self) -> Iterator[AgentRow]:
        """All rows, read a page at a time."""
        after = ""
        while rows := self.file.query(f"{_SELECT} WHERE name > ? ORDER BY name LIMIT 1000", after):
            yield from map(AgentRow._make, rows)
            after = rows[-1][0]

    def inceptions(self) -> list[bytes]:
        return [inception for (inception,) in self.file.query("SELECT inception FROM agents")]

    def size(self) -> int:
        return sum(count for (count,) in self.file.query("SELECT count(*) FROM agents"))

    def count(self, origin_prefix: str) -> int:
        """How many agents have a non-empty origin that starts with this text."""
        sql = "SELECT count(*) FROM agents WHERE origin > '' AND origin BETWEEN ? AND ?"
        rows = self.file.query(sql, origin_prefix, origin_prefix + _LAST_CHARACTER)
        return rows[0][0] if rows else 0

    async def add(self, agents: Iterable[tuple[AgentRecord, str, str]]) -> None:
        """Stores a row for each record, custody and origin, unless its name has one."""
        rows = [
            (record.name, record.inception, custody, origin, json.dumps(assertions_of(record)))
            for record, custody, origin in agents
        ]
        await self.file.write(("INSERT OR IGNORE INTO agents VALUES (?, ?, ?, ?, ?)", rows))
        self.on_change([row[1] for row in rows])

    async def put(self, agents: Iterable[tuple[AgentRow, AgentRecord]]) -> None:
        """Adds or replaces rows that came from a standby."""
        if rows := [(*row, json.dumps(assertions_of(record))) for row, record in agents]:
            await self.file.write(("INSERT OR REPLACE INTO agents VALUES (?, ?, ?, ?, ?)", rows))

    async def remove(self, name: str) -> None:
        if row := self.get(name):
            await self.file.write(("DELETE FROM agents WHERE name = ?", [(name,)]))
            self.on_change([row.inception])

    def last_use_ms(self, inception: bytes) -> int:
        """When the agent was last used; 0 if no use was recorded."""
        rows = self.file.query("SELECT at_ms FROM uses WHERE inception = ?", inception)
        return rows[0][0] if rows else 0

    def uses(self) -> list[tuple[Inception, int]]:
        return self.file.query("SELECT inception, at_ms FROM uses")

    async def record_uses(self, uses: Mapping[Inception, int]) -> None:
        await self.file.write(("INSERT OR REPLACE INTO uses VALUES (?, ?)", list(uses.items())))

    def note(self, name: str) -> bytes:
        """The saved progress of the background task `name`; empty if there is none."""
        rows = self.file.query("SELECT value FROM notes WHERE name = ?", name)
        return rows[0][0] if rows else b""

    def note_names(self, prefix: str) -> list[str]:
        rows = self.file.query("SELECT name FROM notes WHERE instr(name, ?) = 1", prefix)
        return [name for (name,) in rows]

    async def set_note(self, name: str, value: bytes) -> None:
        await self.file.write(("INSERT OR REPLACE INTO notes VALUES (?, ?)", [(name, value)]))
