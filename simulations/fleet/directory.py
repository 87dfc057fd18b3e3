"""Replaces the DHT by one table that all nodes share. It answers at once, without traffic."""

from __future__ import annotations

from typing import Any, TypeAlias

from hive.protocol.discovery import events as ev
from hive.protocol.discovery.kademlia import Discovery
from hive.protocol.discovery.records import open_untrusted
from hive.protocol.peer_records import SignedRecord
from hive.wire.clock import Now
from hive.wire.ids import Inception

RecordTable: TypeAlias = dict[bytes, dict[Inception, ev.FoundRecord]]
"""The published records by DHT key and signer, oldest first."""


class TableDiscovery(Discovery):
    """A peer's access to the table. Partitions do not affect it, and records do not expire."""

    def __init__(self, records: RecordTable, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._records = records

    def handle(self, event: ev.DiscoveryEvent, now: Now) -> list[ev.DiscoveryEffect]:
        match event:
            case ev.RecordRequested(token, key) | ev.PeerSought(token, key):
                return [ev.RecordFound(token, tuple(self._records.get(key, {}).values()))]
            case ev.PublishRequested():
                self._put(SignedRecord.from_bytes_untrusted(event.signed_record))
                return [ev.Published(event.token, self._config.k)]
            case ev.WithdrawRequested():
                self._records.get(event.key, {}).pop(event.inception, None)
            case ev.ContactVerified() if not len(self.table):
                self.table.add_contact(event.contact)  # with an empty table, a peer never publishes
        return []

    def _put(self, signed: SignedRecord) -> None:
        opened = open_untrusted(signed)
        held = self._records.setdefault(opened.key, {})
        held[opened.record.inception] = ev.FoundRecord(signed, opened.record, is_attested=True)
        if len(held) > self._config.records_per_key_max:
            del held[next(iter(held))]
