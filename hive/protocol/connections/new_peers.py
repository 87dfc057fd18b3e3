"""Tells neighbours that this node has not finished its first catch-up.

Two new nodes have equal, empty replicas. Without this notice, each would conclude from the other
that it has nothing to fetch, and so would two restored nodes. A node that has not sent it counts as
complete.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

from hive.protocol.component import Component, Cost
from hive.protocol.connections.metering import Metering
from hive.protocol.core import Core, Effects
from hive.protocol.state.first_catch_up import AFTER_RESTORE, FIRST_CATCH_UP_META, PENDING
from hive.wire.clock import Now
from hive.wire.codec import Flag
from hive.wire.ids import PeerId
from hive.wire.schema import Record, record

if TYPE_CHECKING:
    from hive.protocol.reconciliation.reconciler import Reconciler


@record("catch-up-notice", 1, bytes_max=64)
class CatchUpNotice(Record):
    """Sent on each new link during the first catch-up, and once more when that ends."""

    is_pending: Annotated[bool, Flag()]


class NewPeers(Component):
    """The connected peers that are in their first catch-up."""

    has_upkeep = True
    frames = (CatchUpNotice,)

    def __init__(self, core: Core, metering: Metering, reconciler: Reconciler) -> None:
        super().__init__(core)
        self._metering, self._reconciler = metering, reconciler
        self.peers: dict[PeerId, None] = {}
        self._notified: dict[PeerId, None] = {}

    def _is_pending(self) -> bool:
        return self.core.reader.meta(FIRST_CATCH_UP_META) in (PENDING, AFTER_RESTORE)

    def connected(self, peer: PeerId, now: Now) -> Effects:
        if not self._is_pending():
            return []
        self._notified[peer] = None
        return self.send(peer, CatchUpNotice(True))

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        self.peers.pop(peer, None)
        self._notified.pop(peer, None)
        return []

    def ticked(self, now: Now) -> Effects:
        if not self._notified or self._is_pending():
            return []
        notified, self._notified = self._notified, {}
        return [effect for peer in notified for effect in self.send(peer, CatchUpNotice(False))]

    def cost(self, message: Record) -> Cost | None:
        """A notice is not repeated, so `received` applies it even beyond the rate limit."""
        return None

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, CatchUpNotice)
        if message.is_pending and sender in self.core.connected:
            self.peers[sender] = None
        elif sender in self.peers:
            del self.peers[sender]
            self._reconciler.probe_soon(sender, now.monotonic_us)
            self.core.timers.reschedule_all()
        return self._metering.charge(sender, len(message.to_body()), (0, 1), message.LABEL, now)
