"""Measures the volume and the search index, for the organisations' shares.

An erasure pass copies the store and the indexes before it deletes the old files. So the volume
must hold both twice. The indexes are written later than the store, and until they are larger they
count as being of the same size. A store can therefore grow to about a quarter of the volume.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import trio

from hive.errors import HiveError
from hive.node.config import MIB
from hive.node.home import Home
from hive.node.reporting.logs import Log
from hive.node.runtime.followers.graph_indexer import GraphIndexer
from hive.node.runtime.followers.indexer import Indexer
from hive.protocol.limits.space import IndexUsage, Space
from hive.search.storage.shares import IndexShares
from hive.store.lmdb.erasure.rewrite import spare_bytes
from hive.store.lmdb.store import LmdbStore

GRAPH_DIVISOR: Final = 16
"""The graph is normally built on first use. A store above this fraction of its capacity builds it
at once, because its size must be known before the volume runs short."""
DISK_BYTES_PER_BYTE: Final = 4
"""The store, the indexes, and a copy of each."""
FILES_PER_MEASUREMENT: Final = 64
"""A search index with more files is listed less often, to keep this average."""


class OnlineNode(NamedTuple):
    """The parts of an online node that the meter needs."""

    indexer: Indexer
    index_shares: IndexShares
    search_memory_mib_max: int
    graph: GraphIndexer
    nursery: trio.Nursery
    log: Log


class SpaceMeter:
    def __init__(self, home: Home, store: LmdbStore) -> None:
        self._home = home
        self._store = store
        self._search_file_bytes = 0
        self._measurements_until_listing = 0
        self._node: OnlineNode | None = None
        self._has_opened_graph = False

    def start(self, node: OnlineNode) -> None:
        """Includes the progress of the indexes, which only an online node keeps up to date."""
        self._node = node

    def measure(self) -> Space:
        """Runs on the event loop, about once a second."""
        index = self._index_usage()
        graph_row = self._node.graph.row if self._node else 0
        store_bytes = self._store.usage().bytes_used
        graph_bytes = sum(_file_sizes(self._home.graph))
        search_bytes = self._measure_search_files()
        is_saved = self._node is not None and self._node.indexer.is_local
        unsaved_bytes = sum(index.org_bytes.values()) if index and is_saved else 0
        next_snapshot_bytes = max(search_bytes, unsaved_bytes)
        excess_bytes = max(0, graph_bytes + next_snapshot_bytes - store_bytes)

        available = self._store.volume_space().free_bytes + store_bytes + graph_bytes + search_bytes
        available -= 2 * excess_bytes
        available -= spare_bytes(available // DISK_BYTES_PER_BYTE)
        capacity = max(0, available // DISK_BYTES_PER_BYTE)
        if self._node and not self._has_opened_graph and store_bytes * GRAPH_DIVISOR > capacity:
            self._has_opened_graph = True
            self._node.nursery.start_soon(_open_graph, self._node)
        return Space(capacity, index, graph_row)

    def _index_usage(self) -> IndexUsage | None:
        node = self._node
        if node is None:
            return None
        row = node.indexer.followed_row or 0  # first, so that the sizes include this row
        bytes_max = node.search_memory_mib_max * MIB
        return IndexUsage(bytes_max, node.index_shares.org_bytes, row)

    def _measure_search_files(self) -> int:
        self._measurements_until_listing -= 1
        if self._measurements_until_listing < 0:
            sizes = list(_file_sizes(self._home.recall))
            self._search_file_bytes = sum(sizes)
            self._measurements_until_listing = len(sizes) // FILES_PER_MEASUREMENT
        return self._search_file_bytes


async def _open_graph(node: OnlineNode) -> None:
    try:
        await node.graph.read(lambda index: None)
    except HiveError as error:
        node.log.write("error", "graph_index_failed", reason=str(error), hint=error.hint)


def _file_sizes(folder: Path | str) -> Iterator[int]:
    with suppress(OSError), os.scandir(folder) as entries:  # an index may not exist yet
        for entry in entries:
            with suppress(OSError):  # another thread may just have replaced the file
                if entry.is_dir(follow_symlinks=False):
                    yield from _file_sizes(entry.path)
                elif entry.is_file():
                    yield entry.stat().st_size
