"""Stores the audit paths of one Merkle tree without repeating hashes.

A *grove*, a value in the `groves` table, is a partial Merkle tree. It holds the known hashes level
by level from the leaves, 32 bytes each, with zeros for unknown ones. A path takes at most six
lookups.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from hive.wire.ids import DIGEST_BYTES

_COMBINATIONS: Final = 64 * 65 // 2
_UNKNOWN: Final = bytes(DIGEST_BYTES)


@lru_cache(maxsize=_COMBINATIONS)
def path_places(index: int, count: int) -> tuple[int, ...]:
    """The byte offsets of a leaf's audit path in a stored tree of `count` leaves."""
    places, offset, size = [], 0, count
    while size > 1:
        sibling = index ^ 1
        if sibling < size:
            places.append((offset + sibling) * DIGEST_BYTES)
        offset, size, index = offset + size, (size + 1) // 2, index // 2
    return tuple(places)


def plant(grove: bytearray, index: int, count: int, path: Sequence[bytes]) -> bool:
    """Adds an audit path to a stored tree. Returns False, and adds no hash, if they conflict."""
    places = path_places(index, count) if 0 <= index < count else ()
    if len(places) != len(path) or not path:
        return False
    missing = max(places) + DIGEST_BYTES - len(grove)
    if missing > 0:
        grove += bytes(missing)
    new: list[tuple[int, bytes]] = []
    for place, node in zip(places, path, strict=True):
        known = grove[place : place + DIGEST_BYTES]
        if known != node:
            if known != _UNKNOWN or len(node) != DIGEST_BYTES:
                return False
            new.append((place, node))
        elif node == _UNKNOWN:
            return False
    for place, node in new:
        grove[place : place + DIGEST_BYTES] = node
    return True


def whole_grove(levels: Sequence[Sequence[bytes]]) -> bytes:
    """What `plant` stores for all the audit paths of a tree, whose levels start at the leaves.

    No path has the root, or the last hash of a level with an odd length.
    """
    stored = ([*level[:-1], _UNKNOWN] if len(level) % 2 else level for level in levels[:-1])
    return b"".join(map(b"".join, stored))


def pick(grove: bytes, index: int, count: int) -> tuple[bytes, ...]:
    """Reads a leaf's audit path from a stored tree."""
    places = path_places(index, count)
    return tuple([grove[place : place + DIGEST_BYTES] for place in places])
