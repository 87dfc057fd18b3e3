"""Makes retries idempotent by finding an identical memory near the end of the agent's log.

Nearly every such write is no retry. `RecentWrites` therefore keeps a 16-bit hash for each recent
position of a log, reads each delta once to compute it, and afterwards reads only those that match.
The store decides whether a match is an equal, live memory. A hash is too short to identify a text.

Hashing a long log takes up to half a second, which a single command would never win back. Until a
log has its hashes, a write searches the stored bytes for its text. The second such write starts the
hashing in the background.
"""

from __future__ import annotations

import zlib
from array import array
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple
from weakref import WeakValueDictionary

import trio

from hive.errors import StoreError
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.expiry import without_marker
from hive.memory.deltas.log import Head, Held, State
from hive.memory.reissue import cited_parents, first_signed_ms, origins_of
from hive.node.concurrency.signal import Signal
from hive.node.facades.retention import Retention
from hive.node.presentation.views import content_in
from hive.protocol.limits.bounded import BoundedMap
from hive.store.lmdb.store import LmdbStore
from hive.wire.codec import encode
from hive.wire.ids import Digest

LOOK_BACK_COUNT: Final = 16_384
"""Deltas of a log among which a memory is found again: four of the largest batches."""
LOG_COUNT_MAX: Final = 8_192
"""The logs whose hashes are kept."""
INLINE_COUNT_MAX: Final = 32
"""So many deltas are read on the event loop, because a thread would cost more."""
BYTE_SEARCH_COUNT_MAX: Final = 16
"""For so few hashes, a search of the bytes for each is faster than one loop over all positions."""
SEARCHED_COUNT_MIN: Final = 512
"""A shorter log is hashed at once."""
_NO_MEMORY: Final = 0
_UNREADABLE: Final = 1
"""In place of a hash. An unreadable delta may be repaired, so it matches every memory."""

Statement = tuple[Content, tuple[bytes, ...]]


class LogLocks:
    """Serialises the writes that first look for an equal entry."""

    def __init__(self) -> None:
        self._locks: WeakValueDictionary[Digest, trio.Lock] = WeakValueDictionary()

    def of(self, log: Digest) -> trio.Lock:
        """The lock of a log; it lives as long as somebody waits."""
        return self._locks.setdefault(log, trio.Lock())


def statement_of(content: Content, parents: Sequence[bytes]) -> Statement:
    """What makes two memories equal, except for the time of their expiry."""
    return replace(content, expires_at_ms=0), without_marker(parents)


def _by_statement(retention: Retention, newest: Iterable[Held]) -> dict[Statement, Held]:
    found = {}
    for held in newest:
        header = held.delta.header
        is_live = held.state is State.LIVE and not retention.has_ended(header)
        if is_live and (content := content_in(held.delta)):
            found[statement_of(content, cited_parents(header))] = held
            if origins_of(header) and content.created_at_ms == first_signed_ms(header):
                undated = replace(content, created_at_ms=0)  # as it was before it was queued
                found[statement_of(undated, cited_parents(header))] = held
    return found


def short_hash(content: Content) -> int:
    """The same for equal statements."""
    fields = "".join((content.text, content.source, content.metadata, *content.tags))
    return max(zlib.crc32(fields.encode(errors="replace")) & 0xFFFF, _UNREADABLE + 1)


class _Tail(NamedTuple):
    """The hashes of a log's last positions, which end at `head`."""

    head: Head
    hashes: array[int]


class RecentWrites:
    """Finds what `recent_memories` would, for the statements with certain hashes."""

    def __init__(
        self,
        reader: LmdbStore,
        retention: Retention,
        start_soon: Callable[[Callable[[], Awaitable[None]]], None],
    ) -> None:
        self._start_soon = start_soon
        self._search_counts: BoundedMap[Digest, int] = BoundedMap(LOG_COUNT_MAX)
        """How often the bytes of each log without hashes were searched."""
        self._reader = reader
        self._retention = retention
        self._tails: BoundedMap[Digest, _Tail] = BoundedMap(LOG_COUNT_MAX)
        self._in_progress: set[tuple[Digest, int]] = set()
        self._finished = Signal()

    @asynccontextmanager
    async def writing(self, log: Digest, hashes: set[int]) -> AsyncIterator[None]:
        """Serialises the writes that may be equal. Others run together, and share a commit."""
        own = {(log, value) for value in hashes}
        while not own.isdisjoint(self._in_progress):
            await self._finished.wait()
        self._in_progress |= own
        try:
            yield
        finally:
            self._in_progress -= own
            self._finished.notify()

    async def find(
        self, log: Digest, wanted: Collection[Content], count: int
    ) -> dict[Statement, Held]:
        """At least the live memories that equal a wanted one, in a log's last `count` deltas."""
        head = self._reader.head(log)
        if head is None:
            return {}
        count = min(count, head.sequence)
        matches = await self._search(head, wanted, count)
        if matches is None:
            recent = (await self._tail(head, count)).hashes[-count:]
            first = head.sequence - count + 1
            hashes = {*map(short_hash, wanted), _UNREADABLE}
            matches = [first + position for position in _positions(recent, hashes)]
        deltas = (held for at in matches for held in self._reader.chain_slice(log, at, 1))
        return await _reading(len(matches), partial(_by_statement, self._retention, deltas))

    async def _search(
        self, head: Head, wanted: Collection[Content], count: int
    ) -> list[int] | None:
        """The sequences that have one of the texts; None if hashes are the better way."""
        log = head.chain
        is_worthwhile = count >= SEARCHED_COUNT_MIN and len(wanted) <= BYTE_SEARCH_COUNT_MAX
        if not is_worthwhile or self._tails.get(log):
            return None
        texts = [encode(content.text) for content in wanted]
        first = head.sequence - count + 1
        found = await trio.to_thread.run_sync(self._reader.sequences_with, log, first, texts)
        if len(found) >= SEARCHED_COUNT_MIN:  # they differ in other fields, which hashes cover
            return None
        search_count = (self._search_counts.get(log) or 0) + 1
        self._search_counts.put(log, search_count)
        if search_count == 2:
            self._start_soon(partial(self._hash_in_background, head, count))
        return found

    async def _hash_in_background(self, head: Head, count: int) -> None:
        with suppress(StoreError):  # the next write reads the same log, and reports it
            await self._tail(head, count)
        self._search_counts.put(head.chain, 0)

    async def _tail(self, head: Head, count: int) -> _Tail:
        """At least `count` hashes. It reads only the new deltas, if they continue the known."""
        hashes = None
        if known := self._tails.get(head.chain):
            if known.head == head and len(known.hashes) >= count:
                return known
            new_count = head.sequence - known.head.sequence
            if 0 < new_count < count <= new_count + len(known.hashes):
                previous, new = await _reading(new_count, partial(self._hashes, head, new_count))
                if previous == known.head.delta:  # otherwise the log was truncated meanwhile
                    hashes = (known.hashes + new)[-max(count, len(known.hashes)) :]
        if hashes is None:
            hashes = (await _reading(count, partial(self._hashes, head, count)))[1]
        tail = _Tail(head, hashes)
        self._tails.put(head.chain, tail)
        return tail

    def _hashes(self, head: Head, count: int) -> tuple[bytes, array[int]]:
        """The id that precedes a log's last `count` deltas, and their hashes."""
        first = head.sequence - count + 1
        hashes = array("H", [_UNREADABLE]) * count
        deltas = self._reader.chain_slice(head.chain, first, count)
        for held in deltas:
            if 0 <= (position := held.delta.header.sequence - first) < count:  # else it is damaged
                hashes[position] = _hash_of(self._retention, held)
        return deltas[0].delta.header.previous if deltas else b"", hashes


def _positions(hashes: array[int], wanted: set[int]) -> list[int]:
    """Where the wanted hashes are, in ascending order."""
    if len(wanted) > BYTE_SEARCH_COUNT_MAX:
        return [position for position, value in enumerate(hashes) if value in wanted]
    octets = hashes.tobytes()
    found = []
    for value in wanted:
        pattern = array(hashes.typecode, [value]).tobytes()
        at = -1
        while (at := octets.find(pattern, at + 1)) >= 0:
            if at % hashes.itemsize == 0:
                found.append(at // hashes.itemsize)
    return sorted(found)


def _hash_of(retention: Retention, held: Held) -> int:
    if held.state is State.FORGOTTEN or held.delta.header.kind not in (Kind.MEMORY, Kind.SUPERSEDE):
        return _NO_MEMORY
    if content := content_in(held.delta):
        return short_hash(content)
    return _NO_MEMORY if retention.has_ended(held.delta.header) else _UNREADABLE


async def _reading[T](delta_count: int, read: Callable[[], T]) -> T:
    return read() if delta_count <= INLINE_COUNT_MAX else await trio.to_thread.run_sync(read)
