"""Seals of any size: a revocation signs a root over log heads, and the pages travel separately.

A `SealPage` is a trust record that has a Merkle path instead of signatures. So stores, backups,
the Postgres copy and bundles carry pages like any other record. In a node they stay on disk:
`SealPages` holds only their ranges and a cache.

A page has 512 heads, and takes about 36 kB.

Seals inside revocations stay in memory. Once an organisation has 50,000 such entries, its small
seals are paged too.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections import OrderedDict
from collections.abc import Callable, Iterable
from dataclasses import fields
from struct import Struct
from typing import Annotated, Final, NamedTuple

from hive.trust.records import SEAL_KEEPS_CLONE, PagedRevocation, RevocationRecord, SealEntry
from hive.trust.seals.head_tree import HeadPage, HeadRoot, build_tree
from hive.wire.codec import Octets
from hive.wire.ids import DIGEST_BYTES, ZERO_DIGEST, RecordId
from hive.wire.schema import Record, record

CACHED_PAGE_COUNT: Final = 1_024
"""Pages kept decoded, 37 kB each: enough for half a million logs."""
_ROW: Final = Struct(">32sQ32s")


@record("seal-page", 1, bytes_max=HeadPage.BODY_BYTES_MAX)
class SealPage(Record):
    """One page of the seal of a `PagedRevocation`."""

    revocation: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    page: HeadPage


def root_of(revocation: PagedRevocation) -> HeadRoot:
    return HeadRoot(revocation.seal_root, revocation.seal_count)


def paged(revocation: RevocationRecord) -> tuple[PagedRevocation, tuple[HeadPage, ...]]:
    """An unsigned version 1 revocation of any size as version 2, with its pages."""
    root, pages = build_tree(each for each in revocation.seal if each.head != SEAL_KEEPS_CLONE)
    terms = {each.name: getattr(revocation, each.name) for each in fields(RevocationRecord)}
    kept = tuple(each for each in revocation.seal if each.head == SEAL_KEEPS_CLONE)
    terms |= {"seal": kept, "seal_root": root.digest, "seal_count": root.count}
    return PagedRevocation(**terms), pages


class PageRange(NamedTuple):
    """A page's record id, and the chain digests that it covers: low <= chain < high."""

    low: bytes
    high: bytes
    number: int
    id: RecordId


class SealPages:
    """Looks up log heads in the admitted pages of all paged revocations.

    `listed` gives the stored pages of a revocation. `read` gives a page by its id, or None if it is
    damaged. Such a page counts as missing again.
    """

    def __init__(
        self,
        listed: Callable[[RecordId], Iterable[PageRange]],
        read: Callable[[RecordId], SealPage | None],
    ) -> None:
        self._listed, self._read = listed, read
        self.roots: dict[RecordId, HeadRoot] = {}
        self.by_root: dict[HeadRoot, list[RecordId]] = {}
        self._listeners: list[Callable[[HeadRoot], None]] = []
        self._ranges: dict[RecordId, list[PageRange]] = {}
        self._cache: OrderedDict[RecordId, bytes] = OrderedDict()

    def on_damage(self, listener: Callable[[HeadRoot], None]) -> None:
        """Calls back with the root of each page that turns out to be damaged."""
        self._listeners.append(listener)

    def expect(self, revocation: RecordId, root: HeadRoot) -> None:
        """Registers an admitted revocation."""
        self.roots[revocation] = root
        self.by_root.setdefault(root, []).append(revocation)

    def ranges(self, revocation: RecordId) -> list[PageRange]:
        """The pages of a revocation that are here, in order."""
        if revocation not in self.roots:
            return []
        if revocation not in self._ranges:
            self._ranges[revocation] = sorted(self._listed(revocation))
        return self._ranges[revocation]

    def missing(self, revocation: RecordId) -> list[int]:
        """The numbers of a paged revocation's pages that are not here."""
        ranges, count = self.ranges(revocation), self.roots[revocation].page_count
        held = {each.number: None for each in ranges} if len(ranges) < count else range(count)
        return [number for number in range(count) if number not in held]

    def has(self, page: SealPage) -> bool:
        return any(
            each.number == page.page.number for each in self.ranges(RecordId(page.revocation))
        )

    def add(self, id: RecordId, page: SealPage) -> None:
        """Registers a verified page, which `read` must find from now on."""
        if not self.has(page):
            found = PageRange(*page.page.chain_range(), page.page.number, id)
            insort(self.ranges(RecordId(page.revocation)), found)
            self._remember(id, page.page)

    def range_of(self, revocation: RecordId, chain: bytes) -> PageRange | None:
        """The page whose range contains a chain, if this node has it."""
        ranges = self.ranges(revocation)
        at = bisect_right(ranges, chain, key=lambda each: each.low) - 1
        return ranges[at] if at >= 0 and chain < ranges[at].high else None

    def page(self, revocation: RecordId, held: PageRange) -> HeadPage | None:
        """Reads one of `ranges`."""
        found = self._read(held.id)
        if (
            found is not None
            and found.page.root == self.roots[revocation]
            and found.page.is_valid()
        ):
            return found.page
        self._ranges[revocation] = [each for each in self.ranges(revocation) if each != held]
        for listener in self._listeners:
            listener(self.roots[revocation])
        return None

    def entry(self, revocation: RecordId, chain: bytes) -> SealEntry | None:
        """A chain's entry, with sequence 0 if the seal omits it; None if its page is missing."""
        if (held := self.range_of(revocation, chain)) is None:
            return None
        if (rows := self._cache.get(held.id)) is None:
            if (page := self.page(revocation, held)) is None:
                return None
            rows = self._remember(held.id, page)
        starts = range(0, len(rows), _ROW.size)
        at = bisect_right(starts, chain, key=lambda start: rows[start : start + DIGEST_BYTES]) - 1
        found = SealEntry(*_ROW.unpack_from(rows, starts[at]))
        return found if found.chain == chain else SealEntry(chain, 0, ZERO_DIGEST)

    def _remember(self, id: RecordId, page: HeadPage) -> bytes:
        rows = b"".join(_ROW.pack(e.chain, e.last_sequence, e.head) for e in page.entries)
        self._cache[id] = rows
        if len(self._cache) > CACHED_PAGE_COUNT:
            self._cache.popitem(last=False)
        return rows
