"""Pages through matching rows, newest first, and reads only the segments that a page reaches."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np

from hive.search.ranking.scoring import Part
from hive.search.storage.catalogue import FOREVER, Integers, Mask
from hive.search.storage.contents import Contents
from hive.search.storage.segments.segment import Segment


class _Block(NamedTuple):
    """Consecutive rows, whose timestamps lie between `oldest` and `newest`."""

    oldest: int
    newest: int
    contents: Contents
    stamps: Integers
    visible: Mask


def newest_ids(
    parts: Sequence[Part], count: int, before: tuple[int, bytes] | None, offset: int
) -> list[bytes]:
    """See `SearchBackend.select`. It changes the parts' masks."""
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
    for (_, _, contents, stamps, visible), own in zip(blocks, matches, strict=True):
        slots = np.flatnonzero(visible)[(oldest <= own) & (own <= newest)]
        found += [(stamps.item(at), contents.delta_id(at)) for at in slots.tolist()]
    return [id for _, id in sorted(found, reverse=True)[offset : offset + count]]


def _needed_blocks(
    parts: Sequence[Part], count: int, before: tuple[int, bytes] | None
) -> list[_Block]:
    """The blocks that may have any of the newest `count` matches."""
    needed: list[_Block] = []
    pending = [np.zeros(0, dtype=np.int64)]
    for block in sorted(_blocks(parts), key=lambda block: -block.newest):
        if block.newest < FOREVER:
            stamps = np.concatenate(pending)
            pending = [stamps[stamps <= block.newest]]
            count -= len(stamps) - len(pending[0])  # no later block can pass those
            if count <= 0:
                break
        if before is not None:
            if block.oldest > before[0]:
                continue
            block.visible[block.stamps > before[0]] = False
            tied = np.flatnonzero(block.stamps == before[0])
            block.visible[tied[block.contents.ids[tied] >= np.bytes_(before[1])]] = False
        needed.append(block)
        pending.append(block.stamps[block.visible])
    return needed


def _blocks(parts: Sequence[Part]) -> Iterator[_Block]:
    for part in parts:
        stamps = part.columns.catalogue.stamps
        first = 0
        for contents in part.columns.blocks:
            span = slice(first, first + contents.count)
            bounds = contents.stamp_range if isinstance(contents, Segment) else (0, FOREVER)
            yield _Block(*bounds, contents, stamps[span], part.visible[span])
            first = span.stop
