"""Measures the volume and the search index, for the organisations' shares.

An erasure pass copies the store and the indexes before it deletes the old files. So the volume
must hold both twice. The indexes are written later than the store, and until they are larger they
count as being of the same size. A store can therefore grow to about a quarter of the volume.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from hive.node.home import Home
from hive.protocol.limits.space import IndexUsage, Space
from hive.store.lmdb.erasure.rewrite import spare_bytes
from hive.store.lmdb.store import LmdbStore

DISK_BYTES_PER_BYTE: Final = 4
"""The store, the indexes, and a copy of each."""
FILES_PER_MEASUREMENT: Final = 64
"""A search index with more files is listed less often, to keep this average."""


class SpaceMeter:
    def __init__(self, home: Home, store: LmdbStore) -> None:
        self._home = home
        self._store = store
        self._search_file_bytes = 0
        self._measurements_until_listing = 0
        self.index_usage: Callable[[], IndexUsage | None] = lambda: None

    def measure(self) -> Space:
        """Runs on the event loop, about once a second."""
        index = self.index_usage()
        store_bytes = self._store.usage().bytes_used
        graph_bytes = sum(_file_sizes(self._home.graph))
        search_bytes = self._measure_search_files()
        next_snapshot_bytes = max(search_bytes, sum(index.org_bytes.values()) if index else 0)
        excess_bytes = max(0, graph_bytes + next_snapshot_bytes - store_bytes)

        available = self._store.free_disk_bytes() + store_bytes + graph_bytes + search_bytes
        available -= 2 * excess_bytes
        available -= spare_bytes(available // DISK_BYTES_PER_BYTE)
        return Space(max(0, available // DISK_BYTES_PER_BYTE), index)

    def _measure_search_files(self) -> int:
        self._measurements_until_listing -= 1
        if self._measurements_until_listing < 0:
            sizes = list(_file_sizes(self._home.recall))
            self._search_file_bytes = sum(sizes)
            self._measurements_until_listing = len(sizes) // FILES_PER_MEASUREMENT
        return self._search_file_bytes


def _file_sizes(folder: Path) -> Iterator[int]:
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(OSError):  # another thread may just have replaced the file
                yield Path(parent, name).stat().st_size
