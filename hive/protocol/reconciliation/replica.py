"""A peer's view of this replica: digests and heads of the namespaces that it may hold."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

from hive.memory.log import Head
from hive.protocol.ports import StoreReader
from hive.protocol.reconciliation.digests import HEADS_COMPARED_MAX, Digests, short, slot_digests
from hive.protocol.reconciliation.messages import (
    ROOT_COUNT_MAX,
    SHORT_BYTES,
    SLOT_BYTES,
    SLOT_COUNT,
    HeadEntry,
    Root,
)
from hive.protocol.reconciliation.slices import Work
from hive.protocol.state.namespace_scan import namespaces_under
from hive.wire.ids import Digest, PeerId, digest

ALL_SLOTS: Final = b"\xff" * (SLOT_COUNT // 8)
NO_SLOTS: Final = bytes(SLOT_COUNT // 8)
FEW_NAMESPACES: Final = 1_024
"""Above this many shared namespaces, a comparison runs in time slices and a pause follows it."""
_NAMESPACE_COST: Final = 16
"""The work of checking and digesting one namespace, in lines of the time index."""
Admissible = Callable[[PeerId, str], bool]


class Replica:
    """Reads the store for a peer, and never names or hashes a namespace that it may not hold."""

    def __init__(
        self,
        reader: StoreReader,
        admissible: Admissible,
        digests: Digests,
        is_standing: Callable[[Digest], bool] = lambda proof: True,
        prefixes_for: Callable[[PeerId], Iterable[str]] = lambda peer: ("",),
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
        parts = []
        for name in self.between(peer, ""):
            yield from self.digests.refresh_root(name)
            parts.append(self._part(name))
            self.digests.slice.spend(_NAMESPACE_COST * (len(parts) > FEW_NAMESPACES))
            if len(parts) > FEW_NAMESPACES and self.digests.slice.is_spent:
                yield
        self.shared_counts[peer] = len(parts)
        # A change may have arrived between slices, so a short list of namespaces is digested again.
        return self.root(peer) if len(parts) <= FEW_NAMESPACES else _root_of(parts)

    def root(self, peer: PeerId) -> Digest:
        """One digest over all namespaces that the peer may hold, as of the last refresh."""
        return _root_of(map(self._part, self.between(peer, "")))

    def _part(self, name: str) -> bytes:
        digests = self.digests
        return digest("hive/name", name.encode()) + digests.heads(name) + digests.root(name)

    def refresh_page(self, peer: PeerId, after: str) -> Work[None]:
        """Refreshes the digests for the page of namespaces after `after`. With many namespaces,
        those computed for the probe may be out of date by now."""
        if self.shared_counts.get(peer, 0) > FEW_NAMESPACES:
            for name in list(islice(self.between(peer, after), ROOT_COUNT_MAX)):
                yield from self.digests.refresh_root(name)

    def page_of_roots(self, peer: PeerId, key: bytes, after: str) -> tuple[tuple[Root, ...], bool]:
        """The session digests of the next namespaces after `after`, and whether none follow."""
        names = list(islice(self.between(peer, after), ROOT_COUNT_MAX + 1))
        page = tuple(self.session_root(key, name) for name in names[:ROOT_COUNT_MAX])
        return page, len(names) <= ROOT_COUNT_MAX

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
    return [run[start : start + size] for start in range(0, len(run) - size + 1, size)]
