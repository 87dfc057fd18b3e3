"""The hashes of a kind's rows, in buckets, so that two nodes find their differences cheaply.

A bucket's checksum is the XOR of its rows' hashes. The index exists only in memory, so it cannot be
out of date after a restore, a crash or a change that was made while the node was stopped.
"""

from __future__ import annotations

import hashlib
import zlib
from collections.abc import Callable, Collection, Iterable
from typing import Final

import trio

from hive.node.standbys.kind import Kind, Row
from hive.node.standbys.messages import BUCKET_COUNT, HASH_BYTES

ROWS_PER_TURN: Final = 256
_UNSCANNED: Final = object()


def bucket_of(key: bytes) -> int:
    return zlib.crc32(key) % BUCKET_COUNT


def hash_of(row: Row) -> bytes:
    return hashlib.sha256(len(row.key).to_bytes(2) + row.key + row.value).digest()[:HASH_BYTES]


class Index:
    def __init__(self, kind: Kind) -> None:
        self._kind = kind
        self.buckets: list[dict[bytes, bytes]] = [{} for _ in range(BUCKET_COUNT)]
        """The hash of each row, by its key."""
        self._checksums = [0] * BUCKET_COUNT
        self._namespaces: dict[bytes, tuple[str, ...]] = {}
        self._stale: dict[bytes, None] = {}
        self._revision: object = _UNSCANNED
        self._updating = trio.Lock()

    def invalidate(self, keys: Iterable[bytes]) -> None:
        self._stale.update(dict.fromkeys(keys))

    async def update(self) -> None:
        """Reads the invalidated rows again, or all rows if the kind has a new revision."""
        async with self._updating:
            if (revision := await self._kind.revision()) != self._revision:
                await self._scan()
                self._revision = revision
            for count, key in enumerate(list(self._stale), 1):
                self._put(key, self._kind.read(key))
                del self._stale[key]
                if count % ROWS_PER_TURN == 0:
                    await trio.lowlevel.checkpoint()

    async def _scan(self) -> None:
        unseen = {key: None for bucket in self.buckets for key in bucket}
        for count, row in enumerate(self._kind.rows(), 1):
            self._put(row.key, row)
            unseen.pop(row.key, None)
            if count % ROWS_PER_TURN == 0:
                await trio.lowlevel.checkpoint()
        for key in unseen:
            self._put(key, None)

    def _put(self, key: bytes, row: Row | None) -> None:
        number = bucket_of(key)
        bucket = self.buckets[number]
        self._checksums[number] ^= int.from_bytes(bucket.pop(key, b""))
        self._namespaces.pop(key, None)
        if row is not None:
            bucket[key] = hash_of(row)
            self._checksums[number] ^= int.from_bytes(bucket[key])
            if row.namespaces:
                self._namespaces[key] = row.namespaces

    def hidden(self, is_allowed: Callable[[tuple[str, ...]], bool]) -> set[bytes]:
        """The keys of the rows whose namespaces fail a test."""
        refused = {names for names in set(self._namespaces.values()) if not is_allowed(names)}
        if not refused:
            return set()
        return {key for key, names in self._namespaces.items() if names in refused}

    def checksums(self, hidden: Collection[bytes]) -> tuple[bytes, ...]:
        """Of each bucket, without the `hidden` rows."""
        checksums = list(self._checksums)
        for key in hidden:
            number = bucket_of(key)
            checksums[number] ^= int.from_bytes(self.buckets[number][key])
        return tuple(checksum.to_bytes(HASH_BYTES) for checksum in checksums)
