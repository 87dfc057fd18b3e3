"""Finds the versions of a memory in the store. The node uses `hive.node.memories.lives` instead."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Final

from hive.protocol.ports import Row, StoreReader
from hive.search.backend import Entry, Role, key_hash
from hive.search.entries import entry_of, stored_entry_of
from hive.wire.ids import DeltaId

SCAN_ROWS: Final = 1_024


class VersionScan:
    """The first call reads the whole store; later ones read only new rows. Thread-safe."""

    def __init__(self, reader: StoreReader, org_of: Callable[[bytes], bytes | None]) -> None:
        self._reader, self._org_of = reader, org_of
        self._updates: dict[bytes, list[bytes]] = {}
        self._keyed: dict[bytes, list[bytes]] = {}
        self._row = Row(0)
        self._lock = threading.Lock()

    def versions(self, id: bytes) -> list[bytes]:
        """The same answer as `SearchBackend.versions`."""
        if (first := self._entry(id)) is None:
            return []
        if first.attributes.key is not None:
            return self.keyed(first.namespace, first.attributes.org, first.attributes.key)
        self._scan()
        scope = first.namespace, first.attributes.org
        family, seen = [first], {b"", id}
        for member in family:
            ends = member.delta_id, member.attributes.target, *member.attributes.origins
            linked = {*ends, *(each for end in ends for each in self._updates.get(end, ()))} - seen
            seen |= linked
            found = filter(None, map(self._entry, linked))
            family += [each for each in found if (each.namespace, each.attributes.org) == scope]
        replaced = {each.attributes.target for each in family}
        order = [(x.delta_id not in replaced, x.attributes.hlc, x.delta_id) for x in family]
        return [each for _, _, each in sorted(order)]

    def keyed(self, namespace: str, org: bytes, key: str) -> list[bytes]:
        """The versions with a key, oldest first."""
        self._scan()
        found = filter(None, map(self._entry, self._keyed.get(key_hash(namespace, org, key), ())))
        return [id for _, id in sorted((each.attributes.hlc, each.delta_id) for each in found)]

    def _entry(self, id: bytes) -> Entry | None:
        held = self._reader.delta(DeltaId(id))
        entry = stored_entry_of(self._reader, held, self._org_of) if held else None
        return entry if entry and entry.attributes.role is not Role.INVALIDATE else None

    def _scan(self) -> None:
        with self._lock:
            while page := self._reader.rows_after(self._row, SCAN_ROWS):
                for entry in filter(None, (entry_of(held, self._org_of) for held in page)):
                    row = entry.attributes
                    if row.key is not None:
                        key = key_hash(entry.namespace, row.org, row.key)
                        self._keyed.setdefault(key, []).append(entry.delta_id)
                    elif row.role in (Role.SUPERSEDE, Role.REMOVE):
                        self._updates.setdefault(row.target, []).append(entry.delta_id)
                self._row = Row(page[-1].row)
