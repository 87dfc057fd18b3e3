"""A peer's view of this replica: digests and heads of the namespaces that it may hold."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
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
from hive.wire.ids import Digest, PeerId, digest

ALL_SLOTS: Final = b"\xff" * (SLOT_COUNT // 8)
NO_SLOTS: Final = bytes(SLOT_COUNT // 8)
Admissible = Callable[[PeerId, str], bool]


class Replica:
    """Reads the store for a peer. Namespaces that it may not hold are never named or hashed."""

    def __init__(
        self,
        reader: StoreReader,
        admissible: Admissible,
        digests: Digests,
        is_standing: Callable[[Digest], bool] = lambda proof: True,
    ) -> None:
        self.is_standing = is_standing
        """Whether a stored fork proof, by its id, is not void."""
        self.reader = reader
        self.admissible = admissible
        self.digests = digests

    def namespaces(self, peer: PeerId) -> list[str]:
        """The stored namespaces that the peer may hold, sorted."""
        return [name for name in self.reader.namespaces() if self.admissible(peer, name)]

    def refresh(self, peer: PeerId) -> Work[Digest]:
        """Refreshes the digests of the peer's namespaces and returns `root`."""
        for name in self.namespaces(peer):
            yield from self.digests.refresh_root(name)
        return self.root(peer)

    def root(self, peer: PeerId) -> Digest:
        """One digest over all namespaces that the peer may hold, as of the last refresh."""
        return digest(
            "hive/roots",
            b"".join(
                digest("hive/name", name.encode())
                + self.digests.heads(name)
                + self.digests.root(name)
                for name in self.namespaces(peer)
            ),
        )

    def page_of_roots(self, peer: PeerId, key: bytes, after: str) -> tuple[tuple[Root, ...], bool]:
        """The page of namespace roots after `after`, and whether it is the last."""
        names = [name for name in self.namespaces(peer) if name > after]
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
