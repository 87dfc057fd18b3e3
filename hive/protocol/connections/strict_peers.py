"""Tells neighbours that this node's interest is strict.

A super-peer normally subscribes on behalf of its neighbours in the cell, and so connects them to
other cells. One with a strict interest does not. It must stay eligible, because nodes of all
versions must elect the same super-peers. Its neighbours link to other cells themselves instead; see
`holder_links`.
"""

from __future__ import annotations

from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.wire.clock import Now
from hive.wire.ids import PeerId
from hive.wire.schema import Record, record


@record("strict-interest", 1, bytes_max=64)
class StrictInterest(Record):
    """The sender subscribes to nothing on behalf of others, for as long as this link lasts."""


class StrictPeers(Component):
    """The connected peers whose interest is strict."""

    frames = (StrictInterest,)

    def __init__(self, core: Core, *, is_own_strict: bool) -> None:
        super().__init__(core)
        self._is_own_strict = is_own_strict
        self.peers: dict[PeerId, None] = {}

    def connected(self, peer: PeerId, now: Now) -> Effects:
        return self.send(peer, StrictInterest()) if self._is_own_strict else []

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        self.peers.pop(peer, None)
        return []

    def cost(self, message: Record) -> Cost:
        return 0, 1

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if sender in self.core.connected:
            self.peers[sender] = None
        return []
