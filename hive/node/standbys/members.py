"""Shares the standbys' own records, because two that are behind NATs never shake hands."""

from __future__ import annotations

from collections.abc import Sequence

from hive.node.standbys.kind import Kind, Row
from hive.trust.identity.standbys import marked_nodes
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception, RecordId


class SharedMembers(Kind):
    """A row is a node's inception and its key."""

    name = "standbys"

    def __init__(self, trust: TrustState, org: bytes) -> None:
        self._trust = trust
        self._org = org

    def rows(self) -> list[Row]:
        chains = marked_nodes(self._trust, self._org)
        return [Row(chain.identity, chain.key.digest) for chain in chains]

    def read(self, key: bytes) -> Row | None:
        return next((row for row in self.rows() if row.key == key), None)

    def records(self, key: bytes) -> list[RecordId]:
        chain = self._trust.node_chain(Inception(key))
        return [chain.leaf] if chain else []

    async def merge(self, rows: Sequence[Row]) -> None:
        """The records are all that there is to store."""

    async def revision(self) -> object:
        return self.rows()
