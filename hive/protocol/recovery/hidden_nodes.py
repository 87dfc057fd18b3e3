"""Fetches the records of nodes that this node cannot reach, as behind another NAT.

Receipts are requested only from known holders. A governance log lists all nodes in its roster.
Without one, a node knows only those that it has met or whose deltas it has, so an erasure
certificate would leave out a hidden node that never wrote.

While gossip or discovery names a peer that has not become a contact, this node asks a few
neighbours for the nodes that they know, and fetches the records that it lacks. Its neighbours do
the same, so a record can pass several of them. Node records name no namespace, and any member may
fetch them. A node that reaches all others sends nothing.

With a log, only an issuer's node fetches: the records of its organisation's listed nodes. A standby
or a restored issuer may never have met a node that is now lost, and could not retire it otherwise.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from hive.protocol.component import Component
from hive.protocol.connections.handshake import Handshakes
from hive.protocol.core import Core, Effects
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.messages import ID_COUNT_MAX, WantRecords
from hive.protocol.recovery.known_nodes import WantKnownNodes
from hive.protocol.roster.members import Member
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import PeerId, RecordId

NODE_COUNT_MAX: Final = 128
"""In a larger federation no node keeps all records, so only the roster can list the holders."""
REVIEW_US: Final = 2 * SECOND_US
"""The least time between two reviews. It needs no timer, because membership causes ticks."""
MENTION_LIFE_US: Final = 600 * SECOND_US
TOO_LARGE_US: Final = 3_600 * SECOND_US
"""The pause after a neighbour listed more than `NODE_COUNT_MAX` nodes."""
FAN_OUT: Final = 3
_DELAYS: Final = Delays(REVIEW_US, 60 * SECOND_US)


class HiddenNodes(Component):
    """Sends the requests. `KnownNodesExchange` owns the frames, and passes answers to `listed`."""

    has_upkeep = True

    def __init__(
        self,
        core: Core,
        handshakes: Handshakes,
        has_roster: Callable[[], bool],
        missing: Callable[[], Sequence[RecordId]],
    ) -> None:
        super().__init__(core)
        self._handshakes, self._has_roster = handshakes, has_roster
        self._missing = missing
        self._hidden: dict[PeerId, None] = {}
        self._retry = Retry(_DELAYS)
        self._review_at_us = self._turn = 0
        self._asked: dict[PeerId, None] = {}
        self._paused: dict[PeerId, int] = {}

    def ticked(self, now: Now) -> Effects:
        now_us, contacts = now.monotonic_us, self._handshakes.known
        if now_us < self._review_at_us:
            return []
        self._review_at_us = now_us + REVIEW_US
        if self._has_roster():
            return self._fetch_listed(now_us)
        if len(contacts) > NODE_COUNT_MAX:
            return []
        before, self._hidden = self._hidden, {}
        for peer, at_us in self._handshakes.mentioned.items():
            if peer not in contacts and now_us < at_us + MENTION_LIFE_US:
                self._hidden[peer] = None
        if any(peer not in before for peer in self._hidden):
            self._retry.reset()
        # A peer that was named only since the last review may be in its handshake.
        is_lasting = any(peer in before for peer in self._hidden)
        return self._ask(now_us) if is_lasting and self._retry.is_due(now_us) else []

    def _fetch_listed(self, now_us: int) -> Effects:
        if not (ids := tuple(self._missing()[:ID_COUNT_MAX])):
            self._retry.reset()
            return []
        peers = self._next_neighbours(now_us) if self._retry.is_due(now_us) else []
        return [each for peer in peers for each in self.send(peer, WantRecords(ids))]

    def _ask(self, now_us: int) -> Effects:
        asked = self._next_neighbours(now_us)
        self._asked |= dict.fromkeys(asked)
        return [each for peer in asked for each in self.send(peer, WantKnownNodes())]

    def _next_neighbours(self, now_us: int) -> list[PeerId]:
        """The neighbours whose turn it is. Counts an attempt if there are any."""
        core = self.core
        peers = [
            peer
            for peer in core.connected
            if core.contacts.speaks(peer, self.version) and self._paused.get(peer, 0) <= now_us
        ]
        if not peers:
            return []
        self._retry.attempted(now_us)
        self._turn = (self._turn + FAN_OUT) % len(peers)
        return (peers[self._turn :] + peers[: self._turn])[:FAN_OUT]

    def listed(self, nodes: Sequence[Member], sender: PeerId, now: Now) -> Effects:
        """Requests the records of the unknown nodes. `RecordSync` verifies them."""
        if sender not in self._asked:
            return []
        del self._asked[sender]
        if len(nodes) > NODE_COUNT_MAX:
            self._paused[sender] = now.monotonic_us + TOO_LARGE_US
            return []
        trust = self.core.trust
        ids = tuple(RecordId(each.record) for each in nodes if not trust.node_chain(each.node))
        return self.send(sender, WantRecords(ids)) if ids else []

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        self._asked.pop(peer, None)
        self._paused.pop(peer, None)
        return []
