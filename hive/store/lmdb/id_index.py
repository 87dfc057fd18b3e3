"""Maps delta ids to rows, and defers the inserts of bulk writes.

Ids are random, so each insert into a large `ids` table rewrites a 4 KiB page for 40 bytes. A bulk
commit therefore appends its ids to a *buffer* in `meta`, in the same transaction. A full buffer is
merged into `ids` in key order, so that one page takes many ids. Each later bulk commit merges a
part of it and fills the next buffer, so there are at most two, and no commit is long.

    NUL id-buffers          the `_Buffer`s, oldest first
    NUL id-buffers/ row     the ids and rows of the commit that began at this row

A lookup that misses `ids` uses a hash table of each buffer. Buffers only grow, so all snapshots
share these tables and ignore the rows after their own last one.

A reader of the plain schema would miss buffered ids, so the store has `SCHEMA_VERSION_BUFFERED`
while there are any. Closing or copying the store merges them.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator, Mapping
from itertools import starmap, takewhile
from struct import Struct
from typing import Final, NamedTuple

from hive.store.lmdb.schema import (
    FOLDED_NAME,
    SCHEMA_VERSION,
    SCHEMA_VERSION_BUFFERED,
    TABLE_NAMES,
    BufferCache,
    Tables,
    Transaction,
    save_schema_version,
    under,
)

TABLE_COUNT_MIN: Final = 4_096
"""A smaller table has so few pages that a commit may rewrite them all."""
BULK_COUNT_MIN: Final = 16
"""A commit with fewer new ids inserts them directly."""
BUFFER_COUNT_MIN: Final = 1 << 15
BUFFER_COUNT_MAX: Final = 1 << 19
BUFFER_DIVISOR: Final = 6
"""A buffer is full at this fraction of the table. Each id takes about 160 bytes of memory."""
MERGED_PER_NEW_ID: Final = 8
_CACHED_COUNT_MAX: Final = 4
"""Two current buffers, and two that a long read may still see."""

_BUFFERS_KEY: Final = b"\0id-buffers"
_CHUNK_PREFIX: Final = b"\0id-buffers/"
_BUFFER: Final = Struct(">8s8sQH")
_ENTRY: Final = Struct(">32s8s")
_SHARD_COUNT: Final = 256

Entry = tuple[bytes, bytes]
"""An id and its row."""


class _Buffer(NamedTuple):
    first_row: bytes
    last_row: bytes
    unmerged_count: int
    next_shard: int
    """The ids whose first byte is lower have been merged."""


def row_of(txn: Transaction, tables: Tables, id: bytes) -> bytes | None:
    """The row of a stored delta."""
    row: bytes | None = txn.get(id, db=tables.ids)
    return row or _buffered_row(txn, tables, _buffers(txn, tables), id)


def entries_under(txn: Transaction, tables: Tables, prefix: bytes = b"") -> Iterator[Entry]:
    """The ids that begin with `prefix` and their rows, in key order."""
    shards = range(prefix[0], prefix[0] + 1) if prefix else range(_SHARD_COUNT)

    def buffered(buffer: _Buffer) -> Iterator[Entry]:
        for shard in shards:
            if shard >= buffer.next_shard:
                yield from _sorted_shard(txn, tables, buffer, shard, prefix)

    return iter(heapq.merge(under(txn, tables.ids, prefix), *map(buffered, _buffers(txn, tables))))


def entry_counts(txn: Transaction, tables: Tables) -> dict[str, int]:
    """The size that each table would have if the buffers were merged, without the packs' mark."""
    counts = {name: txn.stat(getattr(tables, name))["entries"] for name in TABLE_NAMES}
    counts["ids"] += sum(buffer.unmerged_count for buffer in _buffers(txn, tables))
    counts["meta"] -= sum(1 for _ in under(txn, tables.meta, _BUFFERS_KEY))
    counts["meta"] -= txn.get(FOLDED_NAME, db=tables.meta) is not None
    return counts


def has_buffers(txn: Transaction, tables: Tables) -> bool:
    """Whether `merge_buffers` has anything to do."""
    return any(under(txn, tables.meta, _BUFFERS_KEY))


def merge_buffers(txn: Transaction, tables: Tables) -> None:
    """Moves every buffered id into `ids`."""
    for buffer in _buffers(txn, tables):
        while buffer.next_shard < _SHARD_COUNT:
            buffer = _merge_shard(txn, tables, buffer)
    drop_buffers(txn, tables)


def drop_buffers(txn: Transaction, tables: Tables) -> None:
    """Deletes the buffers. Their ids must be in `ids`."""
    if keys := [key for key, _ in under(txn, tables.meta, _BUFFERS_KEY)]:
        for key in keys:
            txn.delete(key, db=tables.meta)
        save_schema_version(txn, tables, SCHEMA_VERSION)
        tables.id_caches.clear()


class IdWriter:
    """Changes the index in one transaction. Call `flush` last."""

    def __init__(self, txn: Transaction, tables: Tables) -> None:
        self._txn = txn
        self._tables = tables
        self._buffers = _buffers(txn, tables)
        self._new: dict[bytes, bytes] = {}

    def get(self, id: bytes) -> bytes | None:
        row: bytes | None = self._new.get(id) or self._txn.get(id, db=self._tables.ids)
        return row or _buffered_row(self._txn, self._tables, self._buffers, id)

    def add(self, entries: Iterable[Entry]) -> None:
        """Adds ids that the index does not have, with new rows."""
        self._new.update(entries)

    def delete(self, id: bytes) -> None:
        """Buffers only grow, so deleting a buffered id merges them. Forgets delete no ids."""
        if _buffered_row(self._txn, self._tables, self._buffers, id):
            self.merge()
        self._new.pop(id, None)
        self._txn.delete(id, db=self._tables.ids)

    def merge(self) -> None:
        """Makes the table `ids` complete."""
        merge_buffers(self._txn, self._tables)
        _insert(self._txn, self._tables, sorted(self._new.items()))
        self._buffers = []
        self._new = {}

    def flush(self) -> None:
        is_bulk = len(self._new) >= BULK_COUNT_MIN
        if is_bulk and (size := self._txn.stat(self._tables.ids)["entries"]) >= TABLE_COUNT_MIN:
            # Merging comes first, because it must not cache a chunk that may yet be rolled back.
            self._merge_some(MERGED_PER_NEW_ID * len(self._new))
            capacity = min(max(BUFFER_COUNT_MIN, size // BUFFER_DIVISOR), BUFFER_COUNT_MAX)
            self._append(self._new, capacity)
        elif self._new:
            _insert(self._txn, self._tables, sorted(self._new.items()))

    def _merge_some(self, count: int) -> None:
        if len(self._buffers) < 2:
            return
        buffer = self._buffers[0]
        left_count = buffer.unmerged_count - count
        while buffer.next_shard < _SHARD_COUNT and buffer.unmerged_count > left_count:
            buffer = _merge_shard(self._txn, self._tables, buffer)
        self._buffers[0] = buffer
        if buffer.next_shard >= _SHARD_COUNT:
            chunks = _chunks(self._txn, self._tables, buffer.first_row, buffer.last_row)
            for key in [key for key, _ in chunks]:
                self._txn.delete(key, db=self._tables.meta)
            self._tables.id_caches.pop(buffer.first_row, None)
            del self._buffers[0]

    def _append(self, rows: Mapping[bytes, bytes], capacity: int) -> None:
        buffers = self._buffers
        first_row = min(rows.values())
        if not buffers:
            save_schema_version(self._txn, self._tables, SCHEMA_VERSION_BUFFERED)
        if not buffers or (len(buffers) == 1 and buffers[0].unmerged_count >= capacity):
            buffers.append(_Buffer(first_row, first_row, 0, 0))
        count = buffers[-1].unmerged_count + len(rows)
        buffers[-1] = buffers[-1]._replace(last_row=max(rows.values()), unmerged_count=count)
        chunk = b"".join(starmap(_ENTRY.pack, rows.items()))
        self._txn.put(_CHUNK_PREFIX + first_row, chunk, db=self._tables.meta)
        self._txn.put(_BUFFERS_KEY, b"".join(starmap(_BUFFER.pack, buffers)), db=self._tables.meta)


def _buffers(txn: Transaction, tables: Tables) -> list[_Buffer]:
    value = txn.get(_BUFFERS_KEY, db=tables.meta)
    return list(starmap(_Buffer, _BUFFER.iter_unpack(_whole(value, _BUFFER)))) if value else []


def _whole(value: bytes, record: Struct) -> bytes:
    """Drops the partial record of a damaged value. `Reindex` restores the lost ids from the log."""
    return value[: len(value) - len(value) % record.size]


def _chunks(
    txn: Transaction, tables: Tables, first_row: bytes, last_row: bytes
) -> Iterator[tuple[bytes, bytes]]:
    with txn.cursor(db=tables.meta) as cursor:
        if cursor.set_range(_CHUNK_PREFIX + first_row):
            yield from takewhile(lambda chunk: chunk[0] <= _CHUNK_PREFIX + last_row, cursor)


def _shard(txn: Transaction, tables: Tables, buffer: _Buffer, number: int) -> dict[bytes, bytes]:
    """Needs no lock: threads that load a chunk at the same time add the same entries."""
    caches = tables.id_caches
    if (cache := caches.get(buffer.first_row)) is None:
        for first_row in list(caches)[: 1 - _CACHED_COUNT_MAX]:
            caches.pop(first_row, None)
        cache = caches.setdefault(buffer.first_row, BufferCache(_SHARD_COUNT))
    if (loaded_row := cache.last_row) < buffer.last_row:
        for _, chunk in _chunks(txn, tables, loaded_row or buffer.first_row, buffer.last_row):
            for id, row in _ENTRY.iter_unpack(_whole(chunk, _ENTRY)):
                cache.shards[id[0]][id] = row
        cache.last_row = max(cache.last_row, buffer.last_row)
    return cache.shards[number]


def _buffered_row(
    txn: Transaction, tables: Tables, buffers: Iterable[_Buffer], id: bytes
) -> bytes | None:
    for buffer in buffers:
        if id[0] >= buffer.next_shard:
            row = _shard(txn, tables, buffer, id[0]).get(id)
            if row is not None and row <= buffer.last_row:
                return row
    return None


def _sorted_shard(
    txn: Transaction, tables: Tables, buffer: _Buffer, number: int, prefix: bytes = b""
) -> list[Entry]:
    rows = _shard(txn, tables, buffer, number).copy()  # another thread may be adding to it
    return sorted(
        (id, row) for id, row in rows.items() if id.startswith(prefix) and row <= buffer.last_row
    )


def _merge_shard(txn: Transaction, tables: Tables, buffer: _Buffer) -> _Buffer:
    entries = _sorted_shard(txn, tables, buffer, buffer.next_shard)
    _insert(txn, tables, entries)
    count = max(0, buffer.unmerged_count - len(entries))
    return buffer._replace(unmerged_count=count, next_shard=buffer.next_shard + 1)


def _insert(txn: Transaction, tables: Tables, entries: list[Entry]) -> None:
    with txn.cursor(db=tables.ids) as cursor:
        cursor.putmulti(entries)
