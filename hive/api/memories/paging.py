"""Selects the pages of a listing, so that every memory is on exactly one of them.

A listing is ordered by the timestamp of each memory's version. An update moves a memory to the
front, past a reader that is on a later page. So the first page takes a *snapshot*, which the cursor
carries, and every page lists the versions that were current in it:

- On the node that took it, the snapshot is the store's last row. That also excludes a peer's
  earlier update that arrives later.
- Another node of a pool has other rows, and uses the newest timestamp that the first node had.
- Queued writes count up to the newest one that the first page could see.

Forgotten and expired versions stay out. If only the snapshot's version of a memory is gone, its
current version takes that position. So does a queued write that has been sent since.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from hive.api import outbox
from hive.api.calls.call import Call
from hive.api.calls.readable import ReadableNamespaces
from hive.api.coordination.listings import confirmed_ids
from hive.graph.life_cycle.late_versions import ChangedMemory, changed_memories
from hive.graph.life_cycle.lives import LifeReader
from hive.graph.storage.index import GraphIndex
from hive.memory.life_cycle import Version, version_of
from hive.memory.parts import is_adapter_namespace
from hive.memory.queries.filters import UNBOUNDED, RecallFilter, Snapshot
from hive.node.concurrency.pacing import paced_map
from hive.node.coordination.requests import is_coordinated
from hive.node.runtime.followers.backlog import Need
from hive.node.storage.memory_reader import MemoryReader, Position, Window
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DIGEST_BYTES, DeltaId, RecordId

_LATE_ROW_COUNT_MAX: Final = 1_024
"""With more rows after a snapshot, listing the namespaces costs less than reading theirs."""
_NODE_BYTES: Final = 4
_START: Final = struct.Struct(f">{_NODE_BYTES}sQQQ")
_POSITION_BYTES: Final = 8 + DIGEST_BYTES


class Start(NamedTuple):
    """The state of the node that answered the first page."""

    node: bytes
    """A prefix of its inception."""
    last_row: int
    last_hlc: int
    last_queued_hlc: int
    """0 if the caller saw no queued write."""


class Bookmark(NamedTuple):
    """The content of a cursor. Its short format has no `start`."""

    before: Position | None = None
    start: Start | None = None

    def to_bytes(self) -> bytes:
        """The timestamp and the id. With a `start`, the id is one less, and `start` follows."""
        assert self.before is not None
        hlc, id = self.before
        if self.start is None:
            return hlc.to_bytes(8) + id
        return hlc.to_bytes(8) + _plus(id, -1) + _START.pack(*self.start)

    @classmethod
    def from_bytes(cls, content: bytes) -> Bookmark:
        hlc, id = int.from_bytes(content[:8]), content[8:_POSITION_BYTES]
        if len(content) == _POSITION_BYTES:
            return cls((hlc, id))
        return cls((hlc, _plus(id, 1)), Start(*_START.unpack_from(content, _POSITION_BYTES)))


def _plus(id: bytes, amount: int) -> bytes:
    return (int.from_bytes(id) + amount).to_bytes(DIGEST_BYTES)


class Listing:
    """One call's page."""

    def __init__(self, call: Call, prefix: str, wanted: RecallFilter, at: Bookmark) -> None:
        self._call = call
        self._prefix = prefix
        self.readable = ReadableNamespaces(call, prefix)
        self._wanted = wanted
        self._at = at
        self._start = at.start
        self._positions: dict[DeltaId, Position] = {}
        """Of the versions that stand in for another."""

    async def page(self, count: int, offset: int) -> tuple[list[DeltaId], Bookmark | None]:
        """The ids on the page, and where the next one starts."""
        select = partial(self._select, count + 1, offset)
        ids = await confirmed_ids(self._call, self.readable.coordinated(), self._wanted, select)
        last = next(filter(None, map(self._position, reversed(ids[:count]))), None)
        return ids[:count], Bookmark(last, self._start) if last and len(ids) > count else None

    def _position(self, id: DeltaId) -> Position | None:
        if id in self._positions:
            return self._positions[id]
        held = self._call.memories.get(id)
        return (held.delta.header.hlc, id) if held else None

    async def _select(self, count: int, offset: int) -> list[DeltaId]:
        """It runs again if the orderer of a key has news. A first page then starts anew."""
        self._positions = {}
        # No write changes the order of a past state, or of a list of all versions.
        is_fixed = self._wanted.as_of_ms is not None or self._wanted.include_superseded
        if self._at.start is None and not is_fixed:
            self._start = self._present()
        if self._start is None:
            return await self._listed(None, (count, self._at.before, offset))
        ids = await self._listed(self._start, (count, self._at.before, offset))
        store = self._call.node.store
        if self._snapshot(self._start).has(store.last_row(), store.newest_hlc()):
            return ids
        if offset:
            ids = await self._listed(self._start, (offset + count, self._at.before, 0))
        return (await self._with_changes(self._start, ids, offset + count))[offset:]

    def _present(self) -> Start:
        node = self._call.node
        queued = (write.held.delta.header.hlc for write in self._call.memories.writes.values())
        last_queued_hlc = max(queued, default=0)
        name = node.own.inception[:_NODE_BYTES]
        return Start(name, node.store.last_row(), node.store.newest_hlc(), last_queued_hlc)

    def _snapshot(self, start: Start) -> Snapshot:
        if self._call.node.own.inception.startswith(start.node):
            return Snapshot(last_row=start.last_row)
        return Snapshot(last_hlc=start.last_hlc)

    def _reader(self, start: Start | None) -> MemoryReader:
        """Without the writes that were queued after the first page."""
        reader = self._call.memories
        last_hlc = start.last_queued_hlc if start else UNBOUNDED
        early = {id for id, write in reader.writes.items() if write.version.hlc <= last_hlc}
        if len(early) == len(reader.writes):
            return reader
        return outbox.reader(self._call, lambda write: write.id in early) or reader

    async def _listed(self, start: Start | None, window: Window) -> list[DeltaId]:
        """What the search index and the outbox list."""
        reader = self._reader(start)
        bounded = replace(self._wanted, snapshot=self._snapshot(start) if start else None)
        select = partial(self.readable.newest_memories, bounded)
        return await reader.page(select, self._prefix, self._wanted, window)

    async def _with_changes(self, start: Start, ids: list[DeltaId], count: int) -> list[DeltaId]:
        """Adds the memories that the index could not list in the snapshot's version."""
        asked_count = count
        while True:
            is_full = len(ids) >= asked_count
            oldest = (self._position(ids[-1]) if is_full else None) or (0, b"")
            stand_ins, replaced = await self._stand_ins(start, oldest, set(ids))
            kept = [id for id in ids if id not in replaced]
            if len(kept) + len(stand_ins) >= count or not is_full:
                break
            asked_count += len(ids) - len(kept) + count
            ids = await self._listed(start, (asked_count, self._at.before, 0))
        if not stand_ins:
            return kept[:count]
        self._positions = stand_ins
        ids = list(dict.fromkeys((*kept, *stand_ins)))
        positions = zip(await paced_map(self._position, ids), ids, strict=True)
        ordered = sorted(((position, id) for position, id in positions if position), reverse=True)
        return [id for _, id in ordered[:count]]

    async def _stand_ins(
        self, start: Start, oldest: Position, listed: set[DeltaId]
    ) -> tuple[dict[DeltaId, Position], set[bytes]]:
        """The current versions that take a position from `oldest` on.

        Also returns the versions that they stand in for, which the page must not have.
        """
        before = self._at.before or (UNBOUNDED, b"")
        sent_before = self._sent_position(before)
        reader = self._reader(start)
        latest: dict[Position, Version] = {}
        replaced: set[bytes] = set()
        for memory in sorted(await self._changed(start, (oldest[0], before[0]))):
            sent = [
                one for one in memory.sent if one.signed_ms <= hlc_wall_ms(start.last_queued_hlc)
            ]
            replaced.update(id for version in sent for id in version.replaces)
            if sent:
                if oldest <= (position := _position_of_sent(max(sent))) < sent_before:
                    latest[position] = memory.current
            elif memory.then and oldest <= memory.then < before:
                id = memory.then[1]
                if id not in listed:
                    replaced.add(id)
                    latest[memory.then] = memory.current
        positions = {
            version.id: position
            for position, version in latest.items()
            if version.id not in listed and not version.is_removal
        }
        passing = await self._passing(reader, list(positions))
        return {id: positions[id] for id in passing}, replaced

    def _sent_position(self, position: Position) -> Position:
        """The new position of a queued write that has been sent; any other stays."""
        sent = outbox.sent_as(self._call.node, DeltaId(position[1])) if position[1] else None
        if sent is None or self._call.node.store.has(DeltaId(position[1])):
            return position
        return _position_of_sent(version_of(sent.delta, None))

    async def _changed(self, start: Start, period: tuple[int, int]) -> list[ChangedMemory]:
        node, now_ms = self._call.node, self._call.now_ms
        snapshot = self._snapshot(start)
        namespaces = self._written_since(snapshot)
        cutoffs_ms = node.retention.cutoffs_ms(namespaces)
        coordinated = [
            name
            for name in (namespaces if node.graph.displaced else ())
            if is_coordinated(node, name) and not is_adapter_namespace(name)
        ]

        def read(index: GraphIndex) -> list[ChangedMemory]:
            reader = LifeReader(index, now_ms, lambda name: cutoffs_ms.get(name, 0))
            return changed_memories(index, reader, namespaces, coordinated, snapshot, period)

        return await node.graph.read_always(read, need=Need(namespaces))

    def _written_since(self, snapshot: Snapshot) -> Sequence[str]:
        """At least those of the listed namespaces that have a delta outside the snapshot."""
        store = self._call.node.store
        last_row = store.last_row()
        if self.readable.few is None and 0 <= last_row - snapshot.last_row <= _LATE_ROW_COUNT_MAX:
            spans = store.row_spans(snapshot.last_row, last_row)
            return self.readable.among(sorted({span.namespace for span in spans}))
        return self.readable.names

    async def _passing(self, reader: MemoryReader, ids: Sequence[DeltaId]) -> list[DeltaId]:
        """Those that meet the caller's filter, and that no queued write replaces."""
        org_of, orgs = self._call.node.trust.org_of, self._wanted.orgs
        stored = [
            held
            for held in filter(None, await paced_map(self._call.get, ids))
            if not orgs or org_of(RecordId(held.delta.header.leaf)) in orgs
            if not await reader.is_provisional(held)
        ]
        wanted = replace(self._wanted, orgs=(), include_superseded=True)
        return await reader.passing(stored, wanted)


def _position_of_sent(version: Version) -> Position:
    """Where it was while it was queued. Only the millisecond of that timestamp is known, but an
    outbox is sent in order, so the new timestamp orders the writes within one millisecond."""
    return version.signed_ms << 16, version.hlc.to_bytes(8) + version.id[8:]
