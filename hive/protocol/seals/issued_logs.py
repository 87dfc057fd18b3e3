"""Finds the logs that a node's agents have written through other nodes.

Revoking a node also revokes the agent records that it signed, wherever they were used: on a node
restored from its backup, or on one with a copy of an agent's key. Its seal must list those logs.
"""

from __future__ import annotations

from hive.memory.deltas.log import Head
from hive.protocol.ports import StoreReader
from hive.trust.links import org_of
from hive.trust.records import AgentRecord, NodeRecord, SessionRecord
from hive.trust.verification.archive import RecordArchive, parse_stored
from hive.wire.ids import Inception, RecordId


class IssuedLogs:
    """A test for one pass over the logs. It reads only the store, so a thread may use it."""

    def __init__(self, reader: StoreReader, node: Inception) -> None:
        self._reader, self._node = reader, node
        self._orgs: dict[Inception, bytes | None] = {}
        self._issued: dict[bytes, bool] = {}

    def __contains__(self, head: Head) -> bool:
        """Judges a log by both ends, because another signer may have taken its agent over."""
        if self._org_of(head.writer) != self._org_of(self._node):
            return False
        positions = dict.fromkeys((head.sequence, 1))
        ends = (x for at in positions for x in self._reader.chain_slice(head.chain, at, 1))
        return any(self._is_issued(each.delta.header.leaf) for each in ends)

    def _org_of(self, node: Inception) -> bytes | None:
        if node not in self._orgs:
            first = RecordArchive(self._reader).first_of_node(node)
            self._orgs[node] = org_of(first) if first else None
        return self._orgs[node]

    def _is_issued(self, id: bytes) -> bool:
        """Whether a record is the node's, or descends from one of the node's."""
        if id not in self._issued:
            signed = parse_stored(self._reader.record(RecordId(id)))
            record = signed.record if signed else None
            if isinstance(record, AgentRecord | SessionRecord):
                self._issued[id] = self._is_issued(record.parent_record)
            else:
                self._issued[id] = isinstance(record, NodeRecord) and record.inception == self._node
        return self._issued[id]
