"""A Merkle root over sorted log heads, in pages. Seals, anchors and policy watermarks sign one.

A *chain* is the digest that identifies a log. The heads are sorted by chain and split into pages of
`PAGE_ENTRY_COUNT`. A page's hash is the RFC 6962 root of its entries (`seal_root`). In a tree with
one page, that hash is the root.
Above the pages is a Merkle search tree: each inner node commits to its two children and to its
*split*, the first chain of its right subtree.

A page carries its path and verifies alone. The splits on the path bound the page's range of chains.
A chain in that range that the page does not list is absent from the whole tree.
The ranges of two pages never overlap, even if the signer did not sort its entries. All nodes
therefore get the same answer for a chain, whichever pages they hold.

Chain digests are blinded, so pages contain no namespace name.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Iterable
from itertools import pairwise
from typing import Annotated, Final

from hive.batches import batched
from hive.trust.records import HEAD_COUNT_MAX, SealEntry
from hive.wire import merkle
from hive.wire.codec import Integer, Octets, encode
from hive.wire.ids import DIGEST_BYTES, ZERO_DIGEST, Digest, digest
from hive.wire.schema import Many, Part, Record, part, record

PAGE_ENTRY_COUNT: Final = 512
"""Entries in every page but the last: about 36 kB."""
DEPTH_MAX: Final = 15

_Digest = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
ABOVE_ALL: Final = b"\xff" * (DIGEST_BYTES + 1)
"""Sorts after every chain digest."""


def seal_root(entries: Iterable[SealEntry]) -> Digest:
    """The Merkle root over the entries' canonical bytes, in their order."""
    return merkle.root([encode((each.chain, each.last_sequence, each.head)) for each in entries])


@part
class HeadRoot(Part):
    """What a signer commits to: the root hash and the number of entries."""

    digest: _Digest
    count: Annotated[int, Integer(0, HEAD_COUNT_MAX)]

    @property
    def page_count(self) -> int:
        """The number of pages; 0 for an empty tree."""
        return -(-self.count // PAGE_ENTRY_COUNT)


@part
class PathStep(Part):
    """One inner node above a page: its split, and the hash of its other child."""

    split: _Digest
    sibling: _Digest


@record("head-page", 1, bytes_max=48 * 1_024)
class HeadPage(Record):
    """Consecutive entries of a tree, with the path from the page up to the root."""

    root: HeadRoot
    number: Annotated[int, Integer(0, 1 << DEPTH_MAX)]
    entries: Annotated[tuple[SealEntry, ...], Many(PAGE_ENTRY_COUNT)]
    path: Annotated[tuple[PathStep, ...], Many(DEPTH_MAX)]

    def chain_range(self) -> tuple[bytes, bytes]:
        """The range of chain digests that this page covers: low <= chain < high."""
        steps = list(zip(self.path, self._sides(), strict=False))
        return (
            max((step.split for step, is_right in steps if is_right), default=b""),
            min((step.split for step, is_right in steps if not is_right), default=ABOVE_ALL),
        )

    def is_valid(self) -> bool:
        """True if this is page `number` of `root`. The caller decides whether it trusts `root`."""
        size = min(PAGE_ENTRY_COUNT, self.root.count - self.number * PAGE_ENTRY_COUNT)
        sides = self._sides()
        if size < 1 or len(self.entries) != size or len(self.path) != len(sides):
            return False
        low, high = self.chain_range()
        chains = [entry.chain for entry in self.entries]
        if chains[0] < low or any(left >= right for left, right in pairwise([*chains, high])):
            return False
        current = seal_root(self.entries)
        for step, is_right in zip(self.path, sides, strict=True):
            left, right = (step.sibling, current) if is_right else (current, step.sibling)
            current = _inner_hash(step.split, left, right)
        return current == self.root.digest

    def _sides(self) -> list[bool]:
        """For each inner node from the page upwards, whether the page is in its right subtree."""
        index, last = self.number, self.root.page_count - 1
        sides: list[bool] = []
        while last > 0:
            if index ^ 1 <= last:
                sides.append(bool(index & 1))
            index, last = index >> 1, last >> 1
        return sides


def _inner_hash(split: bytes, left: bytes, right: bytes) -> Digest:
    return digest("hive/head-split", split + left + right)


def build_tree(entries: Iterable[SealEntry]) -> tuple[HeadRoot, tuple[HeadPage, ...]]:
    """The root and the pages over these entries. Raises `ValueError` if a chain is repeated."""
    ordered = sorted(entries, key=lambda entry: entry.chain)
    if any(left.chain == right.chain for left, right in pairwise(ordered)):
        raise ValueError("a chain appears twice among the heads")
    groups = list(batched(tuple(ordered), PAGE_ENTRY_COUNT))
    paths: list[list[PathStep]] = [[] for _ in groups]
    level = [(seal_root(group), [number]) for number, group in enumerate(groups)]
    while len(level) > 1:
        above = []
        for (left, lower), (right, upper) in zip(level[::2], level[1::2], strict=False):
            split = groups[upper[0]][0].chain
            for numbers, sibling in ((lower, right), (upper, left)):
                for number in numbers:
                    paths[number].append(PathStep(split, sibling))
            above.append((_inner_hash(split, left, right), lower + upper))
        level = above + level[2 * len(above) :]
    root = HeadRoot(level[0][0] if level else merkle.EMPTY_ROOT, len(ordered))
    return root, tuple(HeadPage(root, n, group, tuple(paths[n])) for n, group in enumerate(groups))


class PagedHeads:
    """The verified pages of one root that a node has in memory."""

    def __init__(self, root: HeadRoot) -> None:
        self.root = root
        self._pages: dict[int, HeadPage] = {}
        self._ranges: list[tuple[bytes, bytes, int]] = []

    @property
    def is_complete(self) -> bool:
        """True if every page is here."""
        return len(self._pages) == self.root.page_count

    def missing(self) -> list[int]:
        """The numbers of the pages that are not here."""
        return [number for number in range(self.root.page_count) if number not in self._pages]

    def page(self, number: int) -> HeadPage | None:
        """A page by its number, if it is here."""
        return self._pages.get(number)

    def entries(self) -> list[SealEntry]:
        """The entries of the pages that are here, in order."""
        return [entry for _, _, number in self._ranges for entry in self._pages[number].entries]

    def add(self, untrusted: HeadPage) -> bool:
        """Verifies and keeps a page. Returns False if it does not belong to the root."""
        if untrusted.root != self.root or not untrusted.is_valid():
            return False
        if untrusted.number not in self._pages:
            self._pages[untrusted.number] = untrusted
            insort(self._ranges, (*untrusted.chain_range(), untrusted.number))
        return True

    def lookup(self, chain: bytes) -> SealEntry | None:
        """A chain's entry, with sequence 0 if it is proved absent; None if its page is missing."""
        if not self.root.count:
            return SealEntry(chain, 0, ZERO_DIGEST)
        at = bisect_right(self._ranges, chain, key=lambda each: each[0]) - 1
        if at < 0 or chain >= self._ranges[at][1]:
            return None
        return entry_in(self._pages[self._ranges[at][2]], chain)


def entry_in(page: HeadPage, chain: bytes) -> SealEntry:
    """The entry of a chain in the page's range, with sequence 0 if the page does not list it."""
    found = page.entries[bisect_right(page.entries, chain, key=lambda entry: entry.chain) - 1]
    return found if found.chain == chain else SealEntry(chain, 0, ZERO_DIGEST)
