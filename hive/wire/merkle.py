"""Merkle trees as in RFC 6962 section 2.1: leaf prefix 0x00, node prefix 0x01.

The empty tree has the hash of the empty string; a proof for it does not exist. Hashes are
remembered for a while: the paths of one batch share most of their nodes.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from hive.wire.ids import Digest

HASH_CACHE_COUNT: Final = 8_192
"""Leaves and nodes remembered each, some 300 B an entry: the batches of one moment."""

EMPTY_ROOT = Digest(hashlib.sha256(b"").digest())


@lru_cache(maxsize=HASH_CACHE_COUNT)
def leaf_hash(leaf: bytes) -> Digest:
    """SHA-256(0x00 ‖ leaf)."""
    return Digest(hashlib.sha256(b"\x00" + leaf).digest())


@lru_cache(maxsize=HASH_CACHE_COUNT)
def node_hash(left: bytes, right: bytes) -> Digest:
    """SHA-256(0x01 ‖ left ‖ right)."""
    return Digest(hashlib.sha256(b"\x01" + left + right).digest())


Levels = list[list[bytes]]
"""The hashes of a tree, leaves first, the root alone in the last."""


def levels(leaves: Sequence[bytes]) -> Levels:
    """The tree over the leaves in their order; remembers nothing."""
    sha256 = hashlib.sha256
    level = [sha256(b"\x00" + leaf).digest() for leaf in leaves]
    found = [level]
    while len(level) > 1:
        odd, each = level[-1:] if len(level) % 2 else [], iter(level)
        pairs = zip(each, each, strict=False)
        level = [sha256(b"\x01" + left + right).digest() for left, right in pairs] + odd
        found.append(level)
    return found


def root(leaves: Sequence[bytes]) -> Digest:
    """The tree hash over the leaves in their order."""
    return Digest(levels(leaves)[-1][0]) if leaves else EMPTY_ROOT


def path(tree: Levels, index: int) -> tuple[Digest, ...]:
    """The audit path of leaf `index`, from the leaf's sibling to the root's child."""
    found: list[Digest] = []
    for level in tree[:-1]:
        if index ^ 1 < len(level):
            found.append(Digest(level[index ^ 1]))
        index //= 2
    return tuple(found)


def proofs(leaves: Sequence[bytes]) -> tuple[Digest, tuple[tuple[Digest, ...], ...]]:
    """The root and every leaf's audit path, building the tree once."""
    if not leaves:
        return EMPTY_ROOT, ()
    tree = levels(leaves)
    return Digest(tree[-1][0]), tuple(path(tree, index) for index in range(len(leaves)))


def root_from_proof(leaf: bytes, index: int, count: int, path: Sequence[bytes]) -> Digest | None:
    """The root that a path leads to, or None where index, count and path do not fit each other."""
    if not 0 <= index < count:
        return None
    current, last, used = leaf_hash(leaf), count - 1, 0
    while last > 0:
        if index & 1 or index < last:
            if used == len(path):
                return None
            sibling, used = path[used], used + 1
            current = node_hash(sibling, current) if index & 1 else node_hash(current, sibling)
        index, last = index >> 1, last >> 1
    return current if used == len(path) else None
