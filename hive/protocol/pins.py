"""Pinned streams: connections that stay open although the gossip overlay does not need them.

The overlay closes streams to peers that are not its neighbours. A component that needs a particular
peer pins it. The pin is announced in a datagram, so that the other side accepts the stream (or
opens it, from behind a NAT), and is repeated on the stream in case the datagram was lost.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import field
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.events import DISSEMINATION, SendDatagram
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.limits.bounded import SharedMap
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.codec import Flag
from hive.wire.ids import PeerId
from hive.wire.schema import Record, record

ACCEPTED_COUNT_MAX: Final = 128
"""Pins accepted from other nodes; the organisation with the most loses its oldest first."""
OPEN_TIMEOUT_US: Final = 15 * SECOND_US
RETRY_MAX_US: Final = 30 * SECOND_US
ATTEMPTS_PER_DELAY: Final = 3
_DELAYS: Final = Delays(SECOND_US, RETRY_MAX_US)


@record("pin", 1, bytes_max=64)
class Pin(Record):
    """Asks the receiver to keep the stream to the sender open, or releases it."""

    is_pinned: Annotated[bool, Flag()]


@dataclass(slots=True)
class _Attempt:
    began_at: int
    retry: Retry = field(default_factory=lambda: Retry(_DELAYS))


class StreamPins(Component):
    """The pins of this node, and those that it accepted from others."""

    has_upkeep = True
    frames = linkless_frames = (Pin,)

    def __init__(
        self,
        core: Core,
        changed: Callable[[PeerId, bool, Now], Effects],
        connect: Callable[[PeerId, Now], Effects],
    ) -> None:
        super().__init__(core)
        self._changed = changed
        self._connect = connect
        self._by_owner: dict[object, tuple[PeerId, ...]] = {}
        self._is_stale = False
        self._own: dict[PeerId, None] = {}
        self._opening: dict[PeerId, _Attempt] = {}
        self._accepted: SharedMap[PeerId, MonotonicUs] = SharedMap(ACCEPTED_COUNT_MAX, 1)

    def keep(self, owner: object, peers: Iterable[PeerId]) -> None:
        """Replaces the peers that `owner` needs streams to. Unknown peers are looked up."""
        wanted = tuple(peer for peer in peers if peer != self.core.own.peer)
        if wanted != self._by_owner.get(owner, ()):
            self._by_owner[owner], self._is_stale = wanted, True
            self.reschedule()

    def is_overdue(self, peer: PeerId, now: Now) -> bool:
        """Whether the stream to a pinned peer has failed to open in time."""
        attempt = self._opening.get(peer)
        return attempt is not None and now.monotonic_us - attempt.began_at >= OPEN_TIMEOUT_US

    @property
    def deadline(self) -> MonotonicUs | None:
        if self._is_stale:
            return MonotonicUs(0)
        if not self._opening:
            return None
        return MonotonicUs(min(each.retry.due_us for each in self._opening.values()))

    def ticked(self, now: Now) -> Effects:
        now_us = now.monotonic_us
        effects = self._apply(now) if self._is_stale else []
        for peer, attempt in self._opening.items():
            if attempt.retry.is_due(now_us):
                attempt.retry.attempted(now_us, ATTEMPTS_PER_DELAY)
                if self.core.contacts.speaks(peer, self.version):
                    effects.append(SendDatagram(peer, DISSEMINATION, Pin(True).to_body()))
                effects += self._connect(peer, now)
        for peer, asked_at in self._accepted.items():
            if peer not in self.core.connected and now_us - asked_at > OPEN_TIMEOUT_US:
                effects += self._release(peer, now)
        return effects

    def _apply(self, now: Now) -> Effects:
        before, self._is_stale = self._own, False
        self._own = {peer: None for peers in self._by_owner.values() for peer in peers}
        effects: Effects = []
        for peer in before | self._own:
            if (peer in before) == (peer in self._own):
                continue
            self._opening.pop(peer, None)
            if peer in self._own and peer not in self.core.connected:
                self._opening[peer] = _Attempt(now.monotonic_us)
            effects += [*self.send(peer, Pin(peer in self._own)), *self._report(peer, now)]
        return effects

    def opened(self, peer: PeerId) -> None:
        """A stream has opened, to a peer of any protocol version."""
        self._opening.pop(peer, None)

    def connected(self, peer: PeerId, now: Now) -> Effects:
        return self.send(peer, Pin(True)) if peer in self._own else []

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        if peer in self._own and peer not in self._opening:
            attempt = self._opening[peer] = _Attempt(now.monotonic_us)
            attempt.retry.attempted(now.monotonic_us, ATTEMPTS_PER_DELAY)
        return self._release(peer, now)

    def cost(self, message: Record) -> Cost:
        return 0, 1

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, Pin)
        if not message.is_pinned:
            return self._release(sender, now)
        displaced = self._accepted.put(
            self.core.contacts.org_of(sender) or b"", sender, now.monotonic_us
        )
        peers = (sender, *(peer for peer, _ in displaced))
        return [effect for peer in peers for effect in self._report(peer, now)]

    def _release(self, peer: PeerId, now: Now) -> Effects:
        return [] if self._accepted.pop(peer) is None else self._report(peer, now)

    def _report(self, peer: PeerId, now: Now) -> Effects:
        return self._changed(peer, peer in self._own or peer in self._accepted, now)
