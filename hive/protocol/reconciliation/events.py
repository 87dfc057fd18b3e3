"""The input events and output effects of the reconciler."""

from __future__ import annotations

from hive.lazy_dataclass import dataclass
from hive.protocol.machine import Received, Send, Ticked
from hive.protocol.reconcile_events import Changed, ReconcileRequested, Replied
from hive.wire.ids import PeerId


@dataclass(frozen=True, slots=True)
class PeerConnected:
    """A stream to a verified peer is open."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class PeerGone:
    """The last stream to a peer closed. Its sessions and requests are dropped."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class Taken:
    """Ingress accepted `count` deltas from a peer. This paces the requests to it.

    `has_bodies` means that they supplied bodies for headers that were already stored.
    """

    peer: PeerId
    count: int
    has_bodies: bool = False


@dataclass(frozen=True, slots=True)
class Agreed:
    """A peer's replica equals this one in every namespace that both may hold."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class Reconciled:
    """The deltas exchanged with a peer in one namespace since the last such report.

    `ids_received` counts the requested deltas that have since been stored.
    """

    peer: PeerId
    namespace: str
    ids_received: int
    ids_sent: int


Event = (
    PeerConnected | PeerGone | Received | Changed | Taken | Replied | ReconcileRequested | Ticked
)
Effect = Send | Agreed | Reconciled
