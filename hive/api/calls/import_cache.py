"""Spares a filter by source from reading the whole import history on every call."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

import trio

from hive.store.erased_passages import ERASURE
from hive.store.import_log import Block, ImportLog

RESULT_COUNT_MAX: Final = 4


class Imported(NamedTuple):
    """What the import history assigns to a source."""

    versions: frozenset[bytes]
    """The ids of all versions of its memories."""
    links: Mapping[bytes, str]
    """The namespace of each of its links, by id."""


class Cached(NamedTuple):
    """A result, and what tells whether it still holds. It has no text."""

    imported: Imported
    last_row: int
    """It covers the store up to this row."""
    absent: frozenset[bytes]
    """The ids that the history names and the store lacked."""
    namespaces: frozenset[str]
    """Those of the deltas that the history names."""
    wanted: frozenset[str]
    """Those of `namespaces` that the call covered."""


class ImportCache:
    def __init__(self) -> None:
        self._namespaces: frozenset[str] = frozenset()
        self._size_bytes = 0
        self._end = 0
        """The offset after the last whole block."""
        self._lock = trio.Lock()
        self.revision = 0
        """Changes when `namespaces` finds that the history may assign other entries to a source."""
        self._results: dict[bytes, Cached] = {}

    async def namespaces(self, log: ImportLog) -> frozenset[str]:
        """Those that have had imports. It reads only what was appended since the last call."""
        async with self._lock:
            if (size_bytes := log.size_bytes()) != self._size_bytes:
                start = self._end if size_bytes > self._size_bytes else 0  # or it was replaced
                added, self._end = await trio.to_thread.run_sync(_namespaces_from, log, start)
                self._namespaces |= added
                self.revision += bool(added) or not start
                self._size_bytes = size_bytes
            return self._namespaces

    def get(self, key: bytes) -> Cached | None:
        return self._results.get(key)

    def put(self, key: bytes, found: Cached) -> None:
        """`key` is a digest, because a source's name may be erased later."""
        self._results[key] = found
        if len(self._results) > RESULT_COUNT_MAX:
            del self._results[next(iter(self._results))]


def _namespaces_from(log: ImportLog, start: int) -> tuple[set[str], int]:
    namespaces = set()
    end = start
    for block, end in log.read(start):  # noqa: B007 (the last one is the result)
        if not _is_erasure_note(block):
            namespaces.add(block.namespace)
    return namespaces, end


def _is_erasure_note(block: Block) -> bool:
    """Every forget appends such an entry, which says nothing about sources."""
    return block.content.split(" ", 3)[-1].startswith(f'1 ["{ERASURE}",')
