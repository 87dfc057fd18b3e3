"""This node's contact with the federation."""

from __future__ import annotations

from hive.node import clocks
from hive.protocol.core import Core
from hive.protocol.peer import Peer
from hive.protocol.state.freshness import NEVER_US
from hive.wire.ids import PeerId


def freshness_age_ms(core: Core) -> int | None:
    """The age of the newest freshness statement; None if none has arrived since the start."""
    age_us = core.freshness.age_us(clocks.read())
    return None if age_us >= NEVER_US else age_us // 1_000


class Network:
    def __init__(self, peer: Peer) -> None:
        self._core, self._handshakes = peer.core, peer.handshakes

    @property
    def connected_count(self) -> int:
        """The number of peers with an open stream."""
        return len(self._core.connected)

    def is_connected(self, peer: PeerId) -> bool:
        """True for a peer with an open stream, and for this node."""
        return peer == self._core.own.peer or peer in self._core.connected

    def is_older_than(self, peer: PeerId, protocol: int) -> bool:
        """True if the wire protocol agreed with a peer is known and below `protocol`."""
        contact = self._handshakes.known.get(peer)
        return contact is not None and 0 < contact.version < protocol

    def is_fresh(self) -> bool:
        """True if a recent freshness statement allows this node to write."""
        return self._core.freshness.is_fresh(clocks.read())

    def freshness_age_ms(self) -> int | None:
        return freshness_age_ms(self._core)
