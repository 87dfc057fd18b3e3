"""A peer's view of this replica: digests and heads of the namespaces that it may hold."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

from hive.batches import batched
from hive.memory.deltas.log import Head
from hive.protocol.limits.slices import Work
from hive.protocol.ports import StoreReader
from hive.protocol.reconciliation.messages import (
    NAME_RANGE_COUNT_MAX,
    ROOT_COUNT_MAX,
    SLOT_BYTES,
    HeadEntry,
    NameRange,
    Root,
)
from hive.protocol.reconciliation.views import View, Views
from hive.protocol.state.digests import (
    HEADS_COMPARED_MAX,
    SHORT_BYTES,
    SLOT_COUNT,
    Digests,
    short,
    slot_digests,
)
from hive.protocol.state.namespace_scan import namespaces_under
from hive.wire.clock import Hlc
from hive.wire.ids import Digest, PeerId, digest

ALL_SLOTS: Final = b"\xff" * (SLOT_COUNT // 8)
NO_SLOTS: Final = bytes(SLOT_COUNT // 8)
FEW_NAMESPACES: Final = 1_024
"""Above this many shared namespaces, they are compared by ranges of names."""
UNCACHED_NAMESPACES: Final = 16
"""Above this many shared namespaces, their list is cached."""
RANGE_NAMESPACES: Final = 64
_NAMESPACE_COST: Final = 16
"""The work of checking and digesting one namespace, in lines of the time index."""
Admissible = Callable[[PeerId, str], bool]
ViewKey = Callable[[PeerId], Hashable]
"""Returns everything that `Admissible` depends on for a peer, apart from the namespace's own
deltas."""


class Replica:
    """Reads the store for a peer, and never names or hashes a namespace that it may not hold."""

    def __init__(
        self,
        reader: StoreReader,
        admissible: Admissible,
        digests: Digests,
        is_standing: Callable[[Digest], bool],
        prefixes_for: Callable[[PeerId], Iterable[str]],
        view_key: ViewKey,
    ) -> None:
        self.is_standing = is_standing
        """Given the id of a stored fork proof, returns whether that proof is still valid."""
        self.reader = reader
        self.admissible = admissible
        self.digests = digests
        self.prefixes_for = prefixes_for
        """Returns the prefixes that cover every namespace that a peer may hold, to narrow scans."""
        self.shared_counts: dict[PeerId, int] = {}
        """How many namespaces each peer's last refresh covered."""
        self.read_counts: dict[PeerId, int] = {}
        """How many of those it read from the store, and not from a cached view."""
        self._view_key, self._views = view_key, Views()
        self._small_views = Views()
        """Views of up to `FEW_NAMESPACES`, kept apart so that they cannot evict the large ones."""

    def changed(self, namespace: str, stamp: Hlc | None) -> None:
        """Invalidates a namespace's digests at `stamp`, or with None everywhere."""
        self.digests.changed(namespace, stamp)
        self._views.changed(namespace)
        self._small_views.changed(namespace)

    def forget(self, peer: PeerId) -> None:
        """Drops the counts of a peer that disconnected."""
        self.shared_counts.pop(peer, None)
        self.read_counts.pop(peer, None)

    def namespaces(self, peer: PeerId) -> list[str]:
        """The stored namespaces that the peer may hold, sorted."""
        return list(self.between(peer, ""))

    def between(self, peer: PeerId, after: str, until: str | None = None) -> Iterator[str]:
        """Like `namespaces`, but lazy, and only the names after `after`, up to `until`."""
        for name in namespaces_under(self.reader, self.prefixes_for(peer), after):
            if until is not None and name > until:
                return
            if self.admissible(peer, name):
                yield name

    def refresh(self, peer: PeerId) -> Work[Digest]:
        """Updates the digests of what the peer may see, and returns one digest over all of it."""
        return self._refresh(peer, self._view_key(peer))

    def _refresh(self, peer: PeerId, key: Hashable) -> Work[Digest]:
        """With the key None, nothing is cached."""
        cached = self._views.get(key) or self._small_views.get(key)
        view = cached or View()
        work = self._update(peer, view) if cached else self._scan(peer, view)
        with self._views.tracking(view):
            for _ in work:
                yield
                if key is not None and key != self._view_key(peer):
                    work.close()  # it would mix the old and the new access
                    return (yield from self._refresh(peer, None))
        count = self.shared_counts[peer] = len(view.names)
        self.read_counts[peer] = 0 if cached else count
        self._small_views.discard(key)
        if count <= FEW_NAMESPACES:
            self._views.discard(key)
            is_kept = key is not None and count > UNCACHED_NAMESPACES
            if is_kept:
                self._small_views.keep(key, view)
            if view.stale or not is_kept:
                return self.root(peer)  # digested again, because a change may arrive between slices
        elif key is not None:
            self._views.keep(key, view)
        self.digests.slice.spend(count)
        return _root_of(view.parts)

    def _scan(self, peer: PeerId, view: View) -> Work[None]:
        slice = self.digests.slice
        for name in self.between(peer, ""):
            yield from self.digests.refresh_root(name)
            view.names.append(name)
            view.parts.append(self._part(name))
            if len(view.names) > FEW_NAMESPACES:
                slice.spend(_NAMESPACE_COST)
                if slice.is_spent:
                    yield

    def _update(self, peer: PeerId, view: View) -> Work[None]:
        slice = self.digests.slice
        for name in list(view.stale):
            is_listed = self.admissible(peer, name) and bool(self.reader.heads(name, 1))
            if is_listed:
                yield from self.digests.refresh_root(name)
            view.put(name, self._part(name) if is_listed else None)
            if not is_listed or self.digests.is_current(name):
                view.stale.pop(name, None)
            slice.spend(_NAMESPACE_COST)
            if slice.is_spent:
                yield

    def name_ranges(self, peer: PeerId, key: bytes, after: str) -> list[NameRange]:
        """The session digests of the next ranges after `after`, as of the last refresh. There are
        none without a cached view."""
        view, ranges = self._views.get(self._view_key(peer)), list[NameRange]()
        if view is None:
            return ranges
        for last in view.range_ends(after, RANGE_NAMESPACES, NAME_RANGE_COUNT_MAX):
            if self.admissible(peer, last):
                ranges.append(NameRange(last, self._range_digest(key, view, after, last)))
                after = last
        return ranges

    def skip_equal(self, peer: PeerId, key: bytes, after: str, ranges: Sequence[NameRange]) -> str:
        """The end of the leading ranges that match this replica, or `after` if none does."""
        view = self._views.get(self._view_key(peer))
        for each in ranges:
            if view is None or each.last <= after:
                break
            if each.digest != self._range_digest(key, view, after, each.last):
                break
            after = each.last
        return after

    def _range_digest(self, key: bytes, view: View, after: str, last: str) -> bytes:
        parts = view.parts_between(after, last)
        self.digests.slice.spend(len(parts))
        return short(key, b"".join(parts))

    def root(self, peer: PeerId) -> Digest:
        """One digest over all namespaces that the peer may hold, as of the last refresh."""
        return _root_of(map(self._part, self.between(peer, "")))

    def _part(self, name: str) -> bytes:
        digests = self.digests
        return digest("hive/name", name.encode()) + digests.heads(name) + digests.root(name)

    def refresh_page(self, peer: PeerId, after: str, count: int = ROOT_COUNT_MAX) -> Work[None]:
        """Refreshes the digests for the page of namespaces after `after`. With many namespaces,
        those computed for the probe may be out of date by now."""
        if self.shared_counts.get(peer, 0) > FEW_NAMESPACES:
            for name in list(islice(self.between(peer, after), count)):
                yield from self.digests.refresh_root(name)

    def page_of_roots(
        self, peer: PeerId, key: bytes, after: str, count: int
    ) -> tuple[tuple[Root, ...], bool]:
        """The session digests of the next namespaces after `after`, and whether none follow."""
        names = list(islice(self.between(peer, after), count + 1))
        page = tuple(self.session_root(key, name) for name in names[:count])
        return page, len(names) <= count

    def session_root(self, key: bytes, namespace: str) -> Root:
        """A namespace's two digests under the session key. It need not exist in the store."""
        return Root(
            namespace,
            short(key, self.digests.heads(namespace)),
            short(key, self.digests.root(namespace)),
        )

    def few_heads(self, namespace: str) -> tuple[Head, ...] | None:
        """All heads, sorted by log, or None if there are too many to compare."""
        heads = self.reader.heads(namespace, HEADS_COMPARED_MAX + 1)
        return heads if len(heads) <= HEADS_COMPARED_MAX else None

    def slots(self, key: bytes, heads: Sequence[Head]) -> bytes:
        """The 256 slot digests of these heads under the session key."""
        return b"".join(short(key, slot, SLOT_BYTES) for slot in slot_digests(heads))

    def diverges(self, entry: HeadEntry) -> bool:
        """Whether a different delta is stored at the position of a peer's head, which is a fork."""
        held = self.reader.at(Digest(entry.chain), entry.sequence)
        return held is not None and held != entry.delta


def _root_of(parts: Iterable[bytes]) -> Digest:
    return digest("hive/roots", b"".join(parts))


def entry_of(head: Head) -> HeadEntry:
    """The wire form of a head."""
    return HeadEntry(head.chain, head.sequence, head.delta)


def is_in(slots: bytes, slot: int) -> bool:
    """Whether the slot's bit is set in the bitmap."""
    return bool(slots[slot >> 3] >> (slot & 7) & 1)


def bitmap(slots: Iterable[int]) -> bytes:
    """A bitmap with the bits of these slots set."""
    octets = bytearray(SLOT_COUNT // 8)
    for slot in slots:
        octets[slot >> 3] |= 1 << (slot & 7)
    return bytes(octets)


def cut(run: bytes, size: int = SHORT_BYTES) -> list[bytes]:
    """Splits bytes into items of `size`, dropping an incomplete last one."""
    return [item for item in batched(run, size) if len(item) == size]
