"""Pages through matching rows, newest first, and reads only the blocks that a page reaches."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

import numpy as np

from hive.memory.queries.filters import RecallFilter
from hive.search.storage.catalogue import Integers, Mask
from hive.search.storage.contents import Contents
from hive.search.storage.segments.columns import AnyColumns
from hive.search.storage.segments.segment import Segment


class Candidates:
    """One namespace's rows. The filter is applied only if a page reaches one of them."""

    def __init__(self, columns: AnyColumns, filter: RecallFilter) -> None:
        self.columns = columns
        self._filter = filter

    @cached_property
    def visible(self) -> Mask:
        return self.columns.matching(self._filter)


class _Block(NamedTuple):
    """Consecutive rows, whose timestamps lie between `oldest` and `newest`."""

    oldest: int
    newest: int
    contents: Contents
    stamps: Integers
    rows: Candidates
    span: slice

    @property
    def visible(self) -> Mask:
        return self.rows.visible[self.span]


def newest_ids(
    parts: Sequence[Candidates], count: int, before: tuple[int, bytes] | None, offset: int
) -> list[bytes]:
    """See `SearchBackend.select`."""
    blocks = _needed_blocks(parts, offset + count, before)
    matches = [block.stamps[block.visible] for block in blocks]
    if not count or (left := sum(map(len, matches)) - offset) <= 0:
        return []
    # Only the rows between the page's oldest and newest timestamps become Python objects.
    every = np.concatenate(matches)
    ranks = [max(0, left - count), left - 1]
    oldest, newest = np.partition(every, ranks)[ranks]
    offset -= int(np.count_nonzero(every > newest))
    found: list[tuple[int, bytes]] = []
    for block, own in zip(blocks, matches, strict=True):
        slots = np.flatnonzero(block.visible)[(oldest <= own) & (own <= newest)]
        ids = block.contents.ids_at(slots).tolist()
        found += zip(block.stamps[slots].tolist(), ids, strict=True)
    return [id for _, id in sorted(found, reverse=True)[offset : offset + count]]


def _needed_blocks(
    parts: Sequence[Candidates], count: int, before: tuple[int, bytes] | None
) -> list[_Block]:
    """The blocks that may have any of the newest `count` matches."""
    needed: list[_Block] = []
    pending = [np.zeros(0, dtype=np.int64)]
    for block in sorted(_blocks(parts), key=lambda block: -block.newest):
        if before is not None and block.oldest > before[0]:
            continue
        stamps = np.concatenate(pending)
        pending = [stamps[stamps <= block.newest]]
        count -= len(stamps) - len(pending[0])  # no later block can pass those
        if count <= 0:
            break
        if before is not None and block.newest >= before[0]:
            block.visible[block.stamps > before[0]] = False
            tied = np.flatnonzero(block.stamps == before[0])
            block.visible[tied[block.contents.ids[tied] >= np.bytes_(before[1])]] = False
        needed.append(block)
        pending.append(block.stamps[block.visible])
    return needed


def _blocks(parts: Sequence[Candidates]) -> Iterator[_Block]:
    for part in parts:
        stamps = part.columns.catalogue.stamps
        first = 0
        for contents in part.columns.blocks:
            span = slice(first, first + contents.count)
            own = stamps[span]
            if isinstance(contents, Segment):
                yield _Block(*contents.stamp_range, contents, own, part, span)
            elif contents.count:
                yield _Block(int(own.min()), int(own.max()), contents, own, part, span)
            first = span.stop
