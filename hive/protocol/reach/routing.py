"""Chooses which holder to ask, and keeps a stream open to it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from hive.protocol.connections.handshake import Handshakes, KnownPeer
from hive.protocol.core import Core, Effects
from hive.protocol.limits.bounded import BoundedMap
from hive.trust.capability import covers_namespace
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import PeerId, digest

if TYPE_CHECKING:
    from hive.protocol.directory import Directories
    from hive.protocol.replication import Replication

REMEMBERED_COUNT_MAX: Final = 128
LINGER_US: Final = 60 * SECOND_US
"""How long a stream stays open after a question, and how long a failed holder is ranked lower."""


class Routing:
    """The holders among this node's contacts."""

    def __init__(
        self, core: Core, handshakes: Handshakes, directories: Directories, replication: Replication
    ) -> None:
        self._core, self._replication = core, replication
        self._handshakes, self._directories = handshakes, directories
        self._pinned: BoundedMap[PeerId, int] = BoundedMap(REMEMBERED_COUNT_MAX)
        self._failed: BoundedMap[PeerId, int] = BoundedMap(REMEMBERED_COUNT_MAX)

    def candidates(self, prefix: str) -> list[KnownPeer]:
        """The contacts that may hold a prefix, best first. No other node sees the question."""
        found = [
            known
            for _, known in self._handshakes.known.items()
            if known.version and self.may_hold(known, prefix)
        ]
        return sorted(found, key=lambda known: self._rank(known, prefix))

    def may_hold(self, known: KnownPeer, namespace: str) -> bool:
        """Whether a peer may hold a namespace. Unlike `AccessPolicy.may_hold`, this also works for
        a namespace that this node may read but not hold."""
        is_holder = known.chain.org in self._core.access.holders.of(namespace)
        return is_holder and self._core.access.may_reside(known.peer, namespace)

    def _rank(self, known: KnownPeer, prefix: str) -> tuple[bool | bytes, ...]:
        core, peer = self._core, known.peer
        link = self._replication.disseminator.tree.links.get(peer)
        wanted = [*((link and link.prefixes) or ())]
        wanted += [name for each in self._directories.providers for name in each.names_of(peer)]
        overlaps = any(covers_namespace(x, prefix) or covers_namespace(prefix, x) for x in wanted)
        return (
            known.is_dead,
            peer in self._failed,
            not overlaps,
            known.chain.org != core.own.org,
            known.chain.org not in core.access.holders.owners(prefix),
            peer not in core.connected,
            core.contacts.regions.get(peer) != core.own.region,
            digest("hive/reach", core.own.peer + peer),
        )

    def discover(self, prefix: str, now: Now) -> Effects:
        """Starts DHT lookups for more holders. In a full mesh all holders are already known."""
        directories = () if self._replication.is_mesh else self._directories.by_tag.values()
        return [
            effect
            for directory in directories
            for request in directory.providers.look_up(prefix).requests
            for effect in directory.tell(request, now)
        ]

    def connect(self, peer: PeerId, now: Now) -> None:
        self._pinned.put(peer, now.monotonic_us + LINGER_US)
        self.expire(now)

    def failed(self, peer: PeerId, now: Now) -> None:
        self._failed.put(peer, now.monotonic_us + LINGER_US)

    def expire(self, now: Now) -> None:
        if not self._pinned and not self._failed:
            return
        for table in (self._pinned, self._failed):
            for peer, until_us in table.items():
                if until_us <= now.monotonic_us:
                    table.pop(peer)
        self._replication.pins.keep(self, sorted(peer for peer, _ in self._pinned.items()))
