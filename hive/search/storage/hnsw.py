"""A guarded wrapper around hnswlib for one namespace.

Labels are column slots, and candidates are rescored in integers. The caller's lock keeps adds and
queries apart. k is capped at the live count, a failed query returns None, the index grows before it
fills, and a forgotten vector is overwritten before it is marked deleted.
"""

from __future__ import annotations

import errno
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from hive.errors import ConfigError
from hive.files import sync_file
from hive.lazy_dataclass import dataclass
from hive.search.storage.segments.columns import AnyColumns
from hive.search.storage.snapshots import SnapshotBroken


@dataclass(frozen=True, slots=True, kw_only=True)
class VectorsConfig:
    """When a graph is made, and how good and dear it is."""

    exact_items_max: int = 200_000
    """Items of one namespace that are scanned; above it a graph serves. 0..10^7 items."""
    graph_after_queries: int = 100_000
    """Queries after which a segmented namespace gets a graph, which then is not saved. So many
    scans of the sign bits cost about as much as building it. 0 builds it at once, and saves it."""
    graph_links: int = 16
    """hnswlib's M: links of an item; more costs memory and time, raises recall. 4..64."""
    graph_build_effort: int = 100
    """hnswlib's ef_construction; more makes adding slower and recall better. 16..1000."""
    graph_search_effort: int = 256
    """hnswlib's ef: candidates kept during a search, at least the count asked for. 16..4096.

    Static vectors are hard: recall@10 at 10^5 is .965 at 96, .979 at 160, .991 at 256."""
    graph_threads: int = 1
    """Threads that add to a graph; one thread makes equal graphs of equal input. 1..64."""

    def __post_init__(self) -> None:
        if not 0 <= self.exact_items_max <= 10**7:
            raise ConfigError("exact_items_max must be between 0 and 10000000")
        if not 4 <= self.graph_links <= 64:
            raise ConfigError("graph_links must be between 4 and 64")
        if not 16 <= self.graph_build_effort <= 1000:
            raise ConfigError("graph_build_effort must be between 16 and 1000")
        if not 16 <= self.graph_search_effort <= 4096:
            raise ConfigError("graph_search_effort must be between 16 and 4096")
        if not 1 <= self.graph_threads <= 64:
            raise ConfigError("graph_threads must be between 1 and 64")


class HnswGraph:
    """hnswlib over the slots of one namespace."""

    def __init__(self, dimensions: int, config: VectorsConfig) -> None:
        self._config = config
        self._dimensions = dimensions
        import hnswlib  # only large namespaces get a graph

        self._index = hnswlib.Index(space="ip", dim=dimensions)

    @property
    def slots_count(self) -> int:
        """Up to which slot it holds what lived when it was added."""
        return max(self._index.get_ids_list(), default=-1) + 1

    def begin(self, columns: AnyColumns) -> None:
        """Makes room for these slots; `add` brings them."""
        self._index.init_index(
            max_elements=columns.count + columns.count // 2 + 1,
            M=self._config.graph_links,
            ef_construction=self._config.graph_build_effort,
        )
        self._index.set_ef(self._config.graph_search_effort)

    def add(self, columns: AnyColumns, slots: NDArray[np.int64]) -> None:
        """Adds live slots that the graph does not hold."""
        if not len(slots):
            return
        highest = int(slots[-1]) + 1
        if highest > self._index.get_max_elements():
            self._index.resize_index(highest + highest // 2)
        vectors = columns.vectors_at(slots).astype(np.float32)
        self._index.add_items(vectors, slots, num_threads=self._config.graph_threads)

    def forget(self, slot: int) -> None:
        """Overwrites the vector, then hides the label."""
        zeros = np.zeros((1, self._dimensions), dtype=np.float32)
        self._index.add_items(zeros, np.array([slot]), num_threads=1)
        self._index.mark_deleted(slot)

    def propose(self, vector: NDArray[np.int8], count: int) -> NDArray[np.int64] | None:
        """About `count` near slots, or None where hnswlib refuses."""
        effort = max(self._config.graph_search_effort, count)
        self._index.set_ef(effort)
        try:
            labels, _ = self._index.knn_query(vector.astype(np.float32), k=count, num_threads=1)
        except RuntimeError:
            return None
        slots: NDArray[np.int64] = labels[0].astype(np.int64)
        return slots

    def save(self, path: Path) -> None:
        """Writes the whole graph durably or raises `OSError`, which hnswlib does not."""
        path.touch(0o600)  # hnswlib would create it by the umask
        self._index.save_index(str(path))
        if path.stat().st_size != self._index.index_file_size():
            raise OSError(
                errno.ENOSPC, "the vector index was only partly written to disk", path.name
            )
        sync_file(path)

    def load(self, path: Path, columns: AnyColumns) -> None:
        """Reads a checked file; raises `SnapshotBroken`."""
        try:
            self._index.load_index(str(path), max_elements=columns.count + columns.count // 2 + 1)
        except RuntimeError as error:
            raise SnapshotBroken(f"{path.name}: {error}") from None
