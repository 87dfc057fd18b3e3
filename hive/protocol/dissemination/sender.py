"""The links, cached payloads and outgoing frames that the parts of `PlumTree` share."""

from __future__ import annotations

from collections.abc import Sequence

from hive.protocol.dissemination.edges import Link
from hive.protocol.dissemination.events import (
    Admissible,
    Blamed,
)
from hive.protocol.dissemination.messages import (
    Graft,
    IHave,
    Prune,
)
from hive.protocol.dissemination.parcels import Counts
from hive.protocol.dissemination.payloads import Payload, Payloads
from hive.protocol.machine import Send
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.ids import PeerId
from hive.wire.schema import Record


class Sender:
    """Collects effects, and checks that a peer may hold what is sent to it (invariant P7)."""

    def __init__(self, config: TreeConfig, may: Admissible) -> None:
        self.may = may
        self.links: dict[PeerId, Link] = {}
        self.payloads = Payloads(config)
        self.counts = Counts()
        self._out: list[Send | Blamed] = []

    def take(self) -> Sequence[Send | Blamed]:
        """Returns and clears the effects produced since the last call."""
        effects = self._out
        self._out = []
        return effects

    def emit(self, effect: Send | Blamed) -> None:
        self._out.append(effect)

    def send(self, link: Link, message: Record) -> None:
        """Sends a message that names no namespace."""
        self._out.append(Send(link.peer, message.to_body()))

    def send_if_allowed(self, link: Link, message: IHave | Graft | Prune) -> None:
        """Sends a message that names a namespace only if the peer may currently hold it."""
        if self.may(link.peer, message.namespace, ()):
            self.send(link, message)
        else:
            self.counts.withheld += 1

    def may_send(self, link: Link, payload: Payload) -> bool:
        """Whether the peer may hold the payload now. A refusal is counted."""
        is_allowed = self.may(link.peer, payload.namespace, payload.residency)
        self.counts.withheld += not is_allowed
        return is_allowed
