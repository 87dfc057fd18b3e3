"""Spares a filter by source from reading the whole import history on every call."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

import trio

from hive.store.import_log import ImportLog

RESULT_COUNT_MAX: Final = 4


class Imported(NamedTuple):
    """What the import history assigns to a source."""

    versions: frozenset[bytes]
    """The ids of all versions of its memories."""
    links: Mapping[bytes, str]
    """The namespace of each of its links, by id."""


class ImportCache:
    def __init__(self) -> None:
        self._namespaces: frozenset[str] = frozenset()
        self._size_bytes = 0
        self._end = 0
        """The offset after the last whole block."""
        self._lock = trio.Lock()
        self._results: dict[bytes, Imported] = {}

    async def namespaces(self, log: ImportLog) -> frozenset[str]:
        """Those that have had imports. It reads only what was appended since the last call."""
        async with self._lock:
            if (size_bytes := log.size_bytes()) != self._size_bytes:
                start = self._end if size_bytes > self._size_bytes else 0  # or it was replaced
                added, self._end = await trio.to_thread.run_sync(_namespaces_from, log, start)
                self._namespaces |= added
                self._size_bytes = size_bytes
            return self._namespaces

    def get(self, key: bytes) -> Imported | None:
        return self._results.get(key)

    def put(self, key: bytes, found: Imported) -> None:
        """`key` is a digest, because a source's name may be erased later."""
        self._results[key] = found
        if len(self._results) > RESULT_COUNT_MAX:
            del self._results[next(iter(self._results))]


def _namespaces_from(log: ImportLog, start: int) -> tuple[set[str], int]:
    ends = {block.namespace: end for block, end in log.read(start)}
    return set(ends), max(ends.values(), default=start)
