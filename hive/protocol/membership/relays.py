"""Indirect pings made for other members (SWIM section 3.1). Only the requester gets the result."""

from __future__ import annotations

from hive.lazy_dataclass import dataclass
from hive.protocol.membership.author import Author
from hive.protocol.membership.cell import Cell
from hive.protocol.membership.messages import Ack, Nack, Ping, PingRequest
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId

RETRIES = 2
"""Retries of an indirect ping, so that packet loss is not mistaken for a failure."""

PER_REQUESTER_MAX = 4
"""Indirect pings in progress per requester. An honest member runs one probe at a time. The limit
stops a few members from taking every slot, which would keep others from detecting failures.
"""


@dataclass(slots=True)
class _Relay:
    requester: PeerId
    sequence: int
    subject: PeerId
    retries_left: int
    retry_at: int
    nack_at: int


class Relays:
    """The indirect pings in progress, keyed by this node's sequence number."""

    def __init__(self, cell: Cell, author: Author) -> None:
        self._cell = cell
        self._author = author
        self._relays: dict[int, _Relay] = {}

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the next retry or nack is due."""
        if not self._relays:
            return None
        times = [
            relay.retry_at if relay.retries_left else relay.nack_at
            for relay in self._relays.values()
        ]
        return MonotonicUs(min(times))

    def request(self, requester: PeerId, request: PingRequest) -> None:
        """Pings the subject for the requester. Nacks at once if it is unknown or is this node."""
        cell, wait = self._cell, self._cell.config.nack_timeout_us
        own = sum(1 for relay in self._relays.values() if relay.requester == requester)
        if own >= PER_REQUESTER_MAX or len(self._relays) >= cell.config.relays_max:
            cell.tally.over_capacity += 1
            return
        if request.subject not in cell.view or request.subject == cell.own.peer:
            cell.send(requester, Nack(request.sequence, request.subject, ()))
            return
        now, sequence = cell.now_us, cell.next_token()
        self._relays[sequence] = _Relay(
            requester,
            request.sequence,
            request.subject,
            RETRIES,
            now + wait // (RETRIES + 1),
            now + wait,
        )
        self._ping(sequence, request.subject)

    def acked(self, sender: PeerId, ack: Ack) -> bool:
        """Forwards an ack to its requester. Returns False if it matches no indirect ping."""
        relay = self._relays.get(ack.sequence)
        if relay is None or sender != relay.subject:
            return False
        del self._relays[ack.sequence]
        known = self._cell.incarnation_known(relay.requester)
        self._cell.send(relay.requester, Ack(relay.sequence, relay.subject, known, ()))
        return True

    def delay(self, by_us: int) -> None:
        """Postpones all indirect pings after a local stall of `by_us`."""
        for relay in self._relays.values():
            relay.nack_at += by_us
            relay.retry_at += by_us

    def tick(self) -> None:
        """Sends the retries and nacks that are due."""
        cell, now = self._cell, self._cell.now_us
        for sequence, relay in list(self._relays.items()):
            if now >= relay.nack_at:
                del self._relays[sequence]
                self._author.nack(relay.requester, relay.sequence, relay.subject)
            elif relay.retries_left and now >= relay.retry_at:
                relay.retries_left -= 1
                relay.retry_at += cell.config.nack_timeout_us // (RETRIES + 1)
                self._ping(sequence, relay.subject)

    def _ping(self, sequence: int, subject: PeerId) -> None:
        self._cell.send(subject, Ping(sequence, self._cell.incarnation_known(subject), ()))
