"""Decides which segments a save writes, and builds them without holding the index's lock.

A segment is merged with its predecessor once it is more than half as large. So a namespace has few
small segments, and a row is written about three times before its segment is full. A segment is
also written again if it has new vectors, if many of its rows are forgotten, or in an erasure pass
if any is. A `Rewrite` is planned and finished under the lock, and rows may change in between.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import numpy as np

from hive.search.storage.catalogue import Mask
from hive.search.storage.segments.columns import SEGMENT_TAILS_MAX, SegmentedColumns, fullness
from hive.search.storage.segments.segment import Segment

FORGOTTEN_DIVISOR: Final = 8
"""Until one row in so many is newly forgotten, a save only lists them."""

Parts = list[tuple[Segment, Mask]]


class Rewrite:
    """Consecutive segments that become one."""

    def __init__(self, parts: Parts, last_row: int | None = None) -> None:
        """With `last_row` it *compacts*: forgotten rows other than that one lose their slots."""
        self.old = [segment for segment, _ in parts]
        self.new: Segment | None = None
        self._live = [live.copy() for _, live in parts]
        self.kept = [
            np.ones_like(live) if last_row is None else live | (segment.rows == last_row)
            for segment, live in parts
        ]
        self._vector_counts = [len(segment.changed_vectors) for segment in self.old]

    def build(self, path: Path | None) -> None:
        """Sets `new`, unless no row is kept. The old segments must have been verified."""
        if len(self.old) == 1 and self.kept[0].all() and not _stale(self.old[0], self._live[0]):
            built = self.old[0]
        elif any(kept.any() for kept in self.kept):
            built = Segment.of(
                list(map(Segment.source, self.old, self._live, self.kept, strict=False))
            )
        else:
            return
        self.new = built.written(path) if path else built

    def copy_late_vectors(self) -> None:
        """Gives the new segment the vectors that arrived while it was built."""
        if self.new is None or self.new is self.old[0]:
            return
        offset = 0
        for segment, kept, count in zip(self.old, self.kept, self._vector_counts, strict=True):
            new_slots = offset + kept.cumsum() - 1
            for slot in segment.changed_vectors[count:]:
                self.new.set_vector(int(new_slots[slot]), segment.vector(slot))
            offset = int(new_slots[-1]) + 1


def plan(columns: SegmentedColumns, *, erases: bool) -> list[Rewrite]:
    """The rewrites that are due. They keep every slot."""
    groups: list[Parts] = []
    for part in columns.parts():
        group = [part]
        while groups and _should_merge(groups[-1], group):
            group = groups.pop() + group
        groups.append(group)
    return [Rewrite(group) for group in groups if len(group) > 1 or _is_due(*group[0], erases)]


def plan_compaction(columns: SegmentedColumns) -> list[Rewrite]:
    last_row = columns.last_row
    parts = [(x, live) for x, live in columns.parts() if not (live.all() or x.damage)]
    return [Rewrite([part], last_row) for part in parts]


def compacted(columns: SegmentedColumns, rewrites: Sequence[Rewrite]) -> SegmentedColumns:
    """The namespace with the results of `plan_compaction`. It has to be loaded again."""
    columns.seal()
    by_segment = {rewrite.old[0]: rewrite for rewrite in rewrites}
    parts = []
    for segment, live in columns.parts():
        if (rewrite := by_segment.get(segment)) is None:
            parts.append((segment, live))
        elif rewrite.new:
            rewrite.copy_late_vectors()
            parts.append((rewrite.new, live[rewrite.kept[0]]))
    return SegmentedColumns(columns.dimensions, parts)


def _stale(segment: Segment, live: Mask) -> int:
    """The number of forgotten rows whose contents the segment still has."""
    return int(np.count_nonzero(segment.live > live))


def _is_due(segment: Segment, live: Mask, erases: bool) -> bool:
    if segment.damage:
        return False
    stale_max = 0 if erases else segment.count // FORGOTTEN_DIVISOR
    return not segment.file or bool(segment.changed_vectors) or _stale(segment, live) > stale_max


def _should_merge(earlier: Parts, later: Parts) -> bool:
    if any(segment.damage for segment, _ in earlier + later):
        return False
    return _size(earlier) < 2 * _size(later) and _size(earlier + later) <= SEGMENT_TAILS_MAX


def _size(parts: Parts) -> float:
    return fullness(
        sum(segment.count for segment, _ in parts),
        sum(segment.term_count for segment, _ in parts),
        sum(segment.values_bytes for segment, _ in parts),
    )
