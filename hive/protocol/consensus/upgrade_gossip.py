"""Spreads the root holders' decision to upgrade a federation that has no governance log."""

from __future__ import annotations

from hive.errors import LocalError
from hive.protocol.certified_log.charter import SignedCharter
from hive.protocol.component import Component, Cost
from hive.protocol.consensus.service import Governance
from hive.protocol.core import Effects
from hive.protocol.events import IssuersChanged
from hive.wire.clock import Now
from hive.wire.ids import PeerId
from hive.wire.schema import Record
from hive.wire.version import NEW_FORMATS


class UpgradeGossip(Component):
    """Sends the signed charter to every peer that connects, and reports the switch to the node."""

    version = NEW_FORMATS
    has_upkeep = True
    frames = (SignedCharter,)

    def __init__(self, governance: Governance) -> None:
        super().__init__(governance.core)
        self._governance, self._upgrades = governance, governance.log.upgrades
        self._was_upgraded = False

    def recover(self, now: Now) -> None:
        self._was_upgraded = self.core.formats.is_upgraded

    def cost(self, message: Record) -> Cost:
        assert isinstance(message, SignedCharter)
        return 1 if self.core.formats.is_upgraded else len(message.signatures), 0

    def connected(self, peer: PeerId, now: Now) -> Effects:
        charter = self._upgrades.charter
        return self.send(peer, charter) if charter else []

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, SignedCharter)
        try:
            self._upgrades.adopt(message)
        except LocalError as error:  # its root may be new here; the next handshake repeats it
            self._governance.log.sync.last_refusal = f"from {sender.hex()[:12]}: {error}"
        else:
            self._governance.wake()
        return []

    def ticked(self, now: Now) -> Effects:
        if self._was_upgraded or not self.core.formats.is_upgraded:
            return []
        self._was_upgraded = True
        sent = [effect for peer in self.core.connected for effect in self.connected(peer, now)]
        # The node then presents its identity again, which includes the protocols that it accepts.
        return [*sent, IssuersChanged()]
