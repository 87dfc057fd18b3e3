"""The saved list of a namespace's segments.

It is JSON. Each entry has a `SegmentFile`, the segment's lowest row id, and the slots that were
forgotten after the file was written.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import numpy as np

from hive.search.storage.catalogue import Mask
from hive.search.storage.segments.columns import SegmentedColumns
from hive.search.storage.segments.files import MappedFile, SegmentFile
from hive.search.storage.segments.segment import Segment
from hive.search.storage.snapshots import SnapshotBroken


class Loss(NamedTuple):
    """A segment whose rows must be indexed again."""

    first_row: int
    reason: str


def encode_listing(parts: Sequence[tuple[Segment, Mask]]) -> bytes:
    entries = [
        (segment.file, segment.first_row, np.flatnonzero(segment.live > live).tolist())
        for segment, live in parts
    ]
    return json.dumps(entries).encode()


def open_listing(
    directory: Path, content: memoryview, dimensions: int
) -> tuple[SegmentedColumns, list[Loss]]:
    """The namespace, not loaded yet, without the segments that cannot be opened."""
    parts = []
    losses = []
    for file, first_row, forgotten in json.loads(bytes(content)):
        try:
            mapped = MappedFile(directory, SegmentFile(*file))
        except SnapshotBroken as error:
            losses.append(Loss(first_row, str(error)))
            continue
        segment = Segment(mapped.orgs, mapped.arrays, mapped)
        if segment.dimensions != dimensions:
            raise SnapshotBroken("the snapshot's vectors have a different dimension")
        live = segment.live.copy()
        live[forgotten] = False
        parts.append((segment, live))
    return SegmentedColumns(dimensions, parts), losses
