"""One replica's table of a coordinated prefix: each key's current version, and each claim's holder.

Entries have a fixed size and are hashed into pages. A page is the unit of storage and replication.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from hive.protocol.ports import DropMeta, PutMeta, StoreReader
from hive.protocol.state.table_storage import table_name
from hive.wire.clock import SECOND_US
from hive.wire.ids import DIGEST_BYTES

SOLO: Final = ""
"""The prefix of the table for claims in namespaces that no other node holds. It needs no lease."""
LOCK_US: Final = 5 * SECOND_US
ENDED_KEPT_MS: Final = 60_000
"""Longer than a request is repeated."""
KEY_BYTES: Final = 16
NO_VALUE: Final = bytes(DIGEST_BYTES)
PAGE_COUNT: Final = 1_024
PAGE_ENTRY_COUNT_MAX: Final = 256
_ENTRY: Final = struct.Struct(f">{KEY_BYTES}s{DIGEST_BYTES}sQQQ")
_HEAD: Final = struct.Struct(">QQI")
ENTRY_BYTES: Final = _ENTRY.size


class Entry(NamedTuple):
    key: bytes
    value: bytes = NO_VALUE
    """The id of a key's version, or the agent that holds a claim."""
    revision: int = 0
    """Grows with every swap in the table; 0 if the key has no entry. A claim's fencing number."""
    until_ms: int = 0
    """When the entry ends; 0 for never."""
    nonce: int = 0
    """Of the request that wrote it, so that a successor recognises a repeated request."""

    def is_live(self, now_ms: int) -> bool:
        return bool(self.revision) and not 0 < self.until_ms <= now_ms


class Position(NamedTuple):
    """The last change of a table. Tables with equal positions are equal."""

    term: int = 0
    revision: int = 0


def pack(entries: Iterable[Entry]) -> bytes:
    return b"".join(_ENTRY.pack(*each) for each in entries)


def unpack(packed: bytes) -> list[Entry]:
    """Ignores an incomplete entry at the end."""
    whole = packed[: len(packed) // ENTRY_BYTES * ENTRY_BYTES]
    return list(map(Entry._make, _ENTRY.iter_unpack(whole)))


def page_of(key: bytes) -> int:
    return int.from_bytes(key[:2]) % PAGE_COUNT


def stored_pages(reader: StoreReader, prefix: str) -> dict[int, bytes]:
    """A table's pages as they are on the disk, unverified."""
    name = table_name(prefix)
    return {at: reader.meta(f"{name}{at}") or b"" for at in range(PAGE_COUNT)}


class Table:
    """The durable state. A table that fails its checksum is loaded as empty."""

    def __init__(self, reader: StoreReader, prefix: str) -> None:
        self._name = table_name(prefix)
        stored = stored_pages(reader, prefix)
        self.pages, self.position, self._checksum = dict.fromkeys(stored, b""), Position(), 0
        head = reader.meta(f"{self._name}head") or self._head(Position(), {})
        self.is_damaged = True
        if len(head) == _HEAD.size:
            position = Position(*_HEAD.unpack(head)[:2])
            if head == self._head(position, stored):
                self.apply(position, stored)

    def entry(self, key: bytes) -> Entry:
        return next((x for x in unpack(self.pages[page_of(key)]) if x.key == key), Entry(key))

    def writes(
        self, position: Position, pages: Mapping[int, bytes]
    ) -> tuple[PutMeta | DropMeta, ...]:
        """What to store, in one transaction, before `apply`."""
        head = PutMeta(f"{self._name}head", self._head(position, pages))
        changed = {at: page for at, page in pages.items() if page != self.pages[at]}
        return head, *(
            PutMeta(f"{self._name}{at}", page) if page else DropMeta(f"{self._name}{at}")
            for at, page in (self.pages | changed if self.is_damaged else changed).items()
        )

    def apply(self, position: Position, pages: Mapping[int, bytes]) -> None:
        self.position, self._checksum, self.is_damaged = position, self._checksum_with(pages), False
        self.pages.update(pages)

    def _head(self, position: Position, pages: Mapping[int, bytes]) -> bytes:
        checksum = zlib.crc32(_HEAD.pack(*position, self._checksum_with(pages)))
        return _HEAD.pack(*position, checksum)

    def _checksum_with(self, pages: Mapping[int, bytes]) -> int:
        checksum = self._checksum
        for at, page in pages.items():
            checksum ^= zlib.crc32(self.pages[at]) ^ zlib.crc32(page)
        return checksum
