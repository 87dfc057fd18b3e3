"""Peers that gossip mentioned before their records were verified, and their newest `alive`."""

from __future__ import annotations

from hive.lazy_dataclass import dataclass
from hive.protocol.membership.cell import Cell
from hive.protocol.membership.events import PeerUnknown
from hive.protocol.membership.messages import Signed, Standing
from hive.wire.ids import PeerId


@dataclass(slots=True)
class _UnknownPeer:
    signed: Signed | None
    reported_at: int


class UnknownPeers:
    """Holds at most `unknown_max` peers, and evicts the oldest first."""

    def __init__(self, cell: Cell) -> None:
        self._cell = cell
        self._peers: dict[PeerId, _UnknownPeer] = {}

    def remember(self, signed: Signed, told_by: PeerId) -> None:
        """Reports the unknown subject and buffers its newest `alive` statement, unverified."""
        self.report(signed.subject, told_by)
        unknown = self._peers[signed.subject]
        if signed.standing != Standing.ALIVE or signed.author != signed.subject:
            return
        if unknown.signed is None or signed.incarnation > unknown.signed.incarnation:
            unknown.signed = signed

    def report(self, peer: PeerId, told_by: PeerId) -> None:
        """Emits `PeerUnknown`, at most once per `unknown_retry_us` for each peer."""
        cell, known = self._cell, self._peers.get(peer)
        if known is not None and cell.now_us < known.reported_at + cell.config.unknown_retry_us:
            return
        if known is None:
            if len(self._peers) >= cell.config.unknown_max:
                del self._peers[next(iter(self._peers))]
            self._peers[peer] = _UnknownPeer(None, cell.now_us)
        else:
            known.reported_at = cell.now_us
        cell.emit(PeerUnknown(peer, told_by))

    def take(self, peer: PeerId) -> Signed | None:
        """Removes a peer that has now been introduced, and returns its buffered statement."""
        unknown = self._peers.pop(peer, None)
        return None if unknown is None else unknown.signed
