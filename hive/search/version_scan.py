"""Finds the versions of a memory in the store, so that forgetting works without the index."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Final

from hive.memory.delta import Kind
from hive.protocol.ports import Row, StoreReader
from hive.search.backend import Entry, Role
from hive.search.entries import entry_of
from hive.wire.ids import DeltaId

SCAN_ROWS: Final = 1_024


class VersionScan:
    """The first call reads the whole store; later ones read only new rows. Thread-safe."""

    def __init__(self, reader: StoreReader, org_of: Callable[[bytes], bytes | None]) -> None:
        self._reader, self._org_of = reader, org_of
        self._updates: dict[bytes, list[bytes]] = {}
        self._row = Row(0)
        self._lock = threading.Lock()

    def versions(self, id: bytes) -> list[bytes]:
        """The same answer as `SearchBackend.versions`."""
        if (first := self._entry(id)) is None:
            return []
        self._scan()
        scope = first.namespace, first.attributes.org
        family, seen = [first], {b"", id}
        for member in family:
            ends = member.delta_id, member.attributes.target
            linked = {*ends, *(each for end in ends for each in self._updates.get(end, ()))} - seen
            seen |= linked
            found = filter(None, map(self._entry, linked))
            family += [each for each in found if (each.namespace, each.attributes.org) == scope]
        replaced = {each.attributes.target for each in family}
        order = [(x.delta_id not in replaced, x.attributes.hlc, x.delta_id) for x in family]
        return [each for _, _, each in sorted(order)]

    def _entry(self, id: bytes) -> Entry | None:
        held = self._reader.delta(DeltaId(id))
        entry = entry_of(held, self._org_of) if held else None
        return entry if entry and entry.attributes.role is not Role.INVALIDATE else None

    def _scan(self) -> None:
        with self._lock:
            while page := self._reader.rows_after(self._row, SCAN_ROWS):
                for held in page:
                    is_update = held.delta.header.kind == Kind.SUPERSEDE
                    if is_update and (entry := entry_of(held, self._org_of)):
                        self._updates.setdefault(entry.attributes.target, []).append(entry.delta_id)
                self._row = Row(page[-1].row)
