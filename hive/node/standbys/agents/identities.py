"""Shares the agents without a key file, and the records that no other kind carries.

Renewals are not shared: each node renews the agents that it serves.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from hive.errors import StateError
from hive.node.identity.agent_directory import AgentDirectory
from hive.node.identity.agent_table import AgentRow
from hive.node.identity.agents import Agents, shared_origin
from hive.node.standbys.kind import Kind, Row
from hive.trust.records import AgentRecord, NodeRecord
from hive.trust.verification.state import TrustState
from hive.wire.codec import Fields, Text, decode_untrusted, encode
from hive.wire.ids import Inception, RecordId

_VALUE: Final = Fields((Text(16), Text(4_096)))


def record_refused(agent: bytes) -> StateError:
    return StateError(f"the record of agent {agent.hex()[:12]} was refused; compare the clocks")


class SharedAgents(Kind):
    """A row is an agent's inception, with its custody and origin."""

    name = "agents"

    def __init__(self, agents: Agents, directory: AgentDirectory) -> None:
        self._agents = agents
        self._directory = directory

    async def revision(self) -> object:
        await self._agents.move_under_issuer()
        return None

    def rows(self) -> Iterator[Row]:
        return map(_row_of, self._agents.table.scan())

    def read(self, key: bytes) -> Row | None:
        row = self._agents.table.of(key)
        return _row_of(row) if row else None

    def records(self, key: bytes) -> list[RecordId]:
        return [signed.id for signed in self._directory.records_of(key)]

    async def merge(self, rows: Sequence[Row]) -> None:
        agents = self._agents
        merged: dict[str, tuple[AgentRow, AgentRecord]] = {}
        refused = b""
        async with agents.creating:
            for row in rows:
                custody, origin = decode_untrusted(row.value, _VALUE, bytes_max=8_192)
                if not (records := self._directory.records_of(row.key)):
                    refused = row.key
                    continue
                record = records[-1].record
                own = agents.table.of(row.key)
                if own is None and not agents.has_key_file(Inception(row.key)):
                    name = agents.local_name(record, merged)
                    merged[name] = AgentRow(name, Inception(row.key), custody, origin), record
                elif own and _rank(origin, record) > _rank(own.origin, record):
                    merged[own.name] = own._replace(origin=origin), record
            await agents.table.put(merged.values())
        if refused:
            raise record_refused(refused)


def custody_in(row: Row) -> str:
    return str(decode_untrusted(row.value, _VALUE, bytes_max=8_192)[0])


def _row_of(agent: AgentRow) -> Row:
    return Row(agent.inception, encode((agent.custody, agent.origin)))


def _rank(origin: str, record: AgentRecord) -> tuple[bool, str]:
    """A row that was rebuilt from the store knows less than the original."""
    return origin not in ("", shared_origin(record.name)), origin


class SharedRecords(Kind):
    """A row is a series of records: of a rotated key, or of an agent on an ordinary node.

    Its value names the key of the node that issued the agent. A standby that missed a rotation of
    that key thus fetches the agent's new record, while ordinary renewals cause no exchange.
    """

    name = "agent-records"

    def __init__(self, agents: Agents, directory: AgentDirectory, trust: TrustState) -> None:
        self._agents = agents
        self._directory = directory
        self._trust = trust
        self._last_read: dict[bytes, Row] = {}
        """Saves a scan from parsing every record again."""

    async def revision(self) -> object:
        return await self._directory.refresh()

    def rows(self) -> Iterator[Row]:
        for series in self._directory.entries:
            if row := self._last_read.get(series) or self.read(series):
                yield row

    def read(self, key: bytes) -> Row | None:
        if self._directory.entry(key) is None:
            return None
        signed = self._directory.newest(key)
        parent = self._trust.chain_of(RecordId(signed.record.parent_record)) if signed else None
        row = Row(key, parent.key.digest if parent and parent.kind == NodeRecord.LABEL else b"")
        self._last_read[key] = row
        return row

    def records(self, key: bytes) -> list[RecordId]:
        signed = self._directory.newest(key)
        return [signed.id] if signed else []

    async def merge(self, rows: Sequence[Row]) -> None:
        for row in rows:
            if (signed := self._directory.newest(row.key)) is None:
                raise record_refused(row.key)
            if signed.record.generation:
                self._agents.follow_rotation(Inception(signed.record.inception))
