"""Writes the files of changed namespaces, while queries and changes go on.

The index's lock is held only to copy one small namespace or pack, or to swap segments. Each file
therefore has its namespace as of some moment during the save. Only one writer may run at a time.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from itertools import count
from pathlib import Path
from typing import Final, TypeAlias

from hive.batches import batched
from hive.search.storage.columns import EncodedColumns
from hive.search.storage.hnsw import VectorsConfig
from hive.search.storage.namespace import Namespace, SavedFiles
from hive.search.storage.segments import merging
from hive.search.storage.segments.columns import SegmentedColumns
from hive.search.storage.segments.listing import encode_listing
from hive.search.storage.snapshots import file_digest, write_checked, write_side_by_side

Lock: TypeAlias = AbstractContextManager[object]

PACK_COUNT_MIN: Final = 16
PACK_COUNT_MAX: Final = 256
"""Small namespaces in one pack."""
COLUMNS_SUFFIX: Final = ".columns"
LISTING_SUFFIX: Final = ".segments"
SEGMENT_SUFFIX: Final = ".segment"


class Writer:
    def __init__(
        self,
        directory: Path | None,
        lock: Lock,
        dimensions: int,
        config: VectorsConfig,
        last_row: int,
        *,
        erases: bool = False,
    ) -> None:
        """With `erases`, no segment keeps a forgotten row. Without a directory it only merges."""
        self._directory = directory
        self._lock = lock
        self._dimensions = dimensions
        self._config = config
        self._erases = erases
        self.last_row = last_row
        """It rises if a file has rows that arrived during the save."""

    def save(self, changed: Sequence[Namespace]) -> None:
        small = [held for held in changed if held.is_small]
        alone = dict.fromkeys(changed)
        if len(small) >= PACK_COUNT_MIN:
            # In this thread only: packing needs the GIL, and more threads would starve the others.
            for batch in batched(small, PACK_COUNT_MAX):
                for held in self._save_pack(batch):
                    del alone[held]
        for held in [held for held in alone if isinstance(held.stored, SegmentedColumns)]:
            self._save_alone(held)  # one at a time, because a merge takes much memory
            del alone[held]
        write_side_by_side([partial(self._save_alone, held) for held in alone])

    def write_segments(self, name: str, columns: SegmentedColumns) -> None:
        """Does the rewrites that are due."""
        with self._lock:
            rewrites = merging.plan(columns, erases=self._erases)
        while rewrites:
            rewrite = rewrites.pop(0)  # so that its old segments are released
            if not self.build(name, rewrite):
                self.write_segments(name, columns)  # a new plan leaves the damaged segment out
                return
            assert rewrite.new is not None
            with self._lock:
                rewrite.copy_late_vectors()
                columns.replace_segments(rewrite.old, rewrite.new)

    def build(self, name: str, rewrite: merging.Rewrite) -> bool:
        """Returns False if one of the old segments is damaged.

        A mapped file can be damaged at any time, and its copy gets a fresh checksum. So the old
        segments are verified before they are read, and again afterwards.
        """
        if not all(segment.verify() for segment in rewrite.old):
            return False
        rewrite.build(self._new_path(name, SEGMENT_SUFFIX) if self._directory else None)
        return all(segment.verify() for segment in rewrite.old)

    def _save_pack(self, namespaces: Sequence[Namespace]) -> list[Namespace]:
        """Returns those that it saved, which are all that are still small."""
        parts: dict[Namespace, bytes] = {}
        with self._lock:
            for held in namespaces:
                if held.is_small:
                    parts[held] = self._copy(held)
                    held.stored = EncodedColumns(parts[held], self._dimensions)
        path = self._new_path(namespaces[0].name, COLUMNS_SUFFIX)
        with _undone_on_failure(namespaces):
            digest = write_checked(path, [b"".join(parts.values())], syncs_name=False)
        saved = SavedFiles(path.name, digest)
        start = 0
        for held, part in parts.items():
            held.place_in(saved, start, start + len(part))
            start += len(part)
        return list(parts)

    def _save_alone(self, held: Namespace) -> None:
        graph_path = self._new_path(held.name, ".graph")
        with _undone_on_failure([held], graph_path):
            with self._lock:
                stored = held.stored
                if isinstance(stored, SegmentedColumns):
                    stored.seal()
                    held.is_changed = False
                else:
                    content = self._copy(held)
                    has_graph = self._save_graph(held, graph_path)
            suffix = COLUMNS_SUFFIX
            if isinstance(stored, SegmentedColumns):
                suffix = LISTING_SUFFIX
                self.write_segments(held.name, stored)
                with self._lock:
                    content = self._listing(stored)
                    has_graph = self._save_graph(held, graph_path)
            path = self._new_path(held.name, suffix)
            digest = write_checked(path, [content], syncs_name=False)
            graph = (graph_path.name, file_digest(graph_path)) if has_graph else ("", "")
        held.place_in(SavedFiles(path.name, digest, *graph))

    def _copy(self, held: Namespace) -> bytes:
        assert not isinstance(held.stored, SegmentedColumns)
        held.is_changed = False
        self.last_row = int(held.stored.rows.max(initial=self.last_row))
        return b"".join(held.stored.chunks())

    def _listing(self, columns: SegmentedColumns) -> bytes:
        """Leaves out the segments that were sealed during this save."""
        parts = [(segment, live) for segment, live in columns.parts() if segment.file]
        self.last_row = max([self.last_row, *(segment.last_row for segment, _ in parts)])
        return encode_listing(parts)

    def _save_graph(self, held: Namespace, path: Path) -> bool:
        if held.graph is None or not held.saves_graph(self._config):
            return False
        held.graph.save(path)
        return True

    def _new_path(self, name: str, suffix: str) -> Path:
        assert self._directory is not None
        stem = f"{hashlib.sha256(name.encode()).hexdigest()[:32]}-{self.last_row}"
        paths = (self._directory / f"{stem}-{number}{suffix}" for number in count())
        return next(path for path in paths if not path.exists())


@contextmanager
def _undone_on_failure(namespaces: Sequence[Namespace], *paths: Path) -> Iterator[None]:
    try:
        yield
    except BaseException:
        for held in namespaces:
            held.is_changed = True
        for path in paths:
            path.unlink(missing_ok=True)
        raise
