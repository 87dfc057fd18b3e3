"""The two ways to wait for other nodes: ask particular peers, or fetch from any peer in turn.

Both only say what to send and when. The component builds the frames and verifies the replies.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from typing import Protocol

from hive.protocol.limits.backoff import Delays, Retry
from hive.wire.ids import PeerId


class Pins(Protocol):
    """Opens streams to peers that are not gossip neighbours."""

    def keep(self, owner: object, peers: Iterable[PeerId]) -> None:
        """Replaces the peers that `owner` needs streams to."""


class RequestTracker[K: Hashable]:
    """The unanswered requests of one component, which bounds their number.

    It keeps a stream open to each awaited peer. A request is due at once, again after growing
    delays, and at once whenever its peer connects.
    """

    def __init__(self, pins: Pins, delays: Delays) -> None:
        self._pins, self._delays = pins, delays
        self._open: dict[tuple[K, PeerId], Retry] = {}

    def expect(self, requests: Sequence[tuple[K, PeerId]]) -> None:
        """Sets the open requests. Those that were open already keep their delays."""
        self._open = {each: self._open.get(each) or Retry(self._delays) for each in requests}
        self._pins.keep(self, dict.fromkeys(peer for _, peer in requests))

    def reset(self, peer: PeerId) -> None:
        """Makes a peer's requests due, because it has connected or its exchange has moved on."""
        for (_, asked), retry in self._open.items():
            if asked == peer:
                retry.reset()

    def take_due(self, now_us: int) -> list[tuple[K, PeerId]]:
        """The requests to send now. Their next delays begin."""
        due = [request for request, retry in self._open.items() if retry.is_due(now_us)]
        for request in due:
            self._open[request].attempted(now_us)
        return due

    @property
    def deadline(self) -> int | None:
        return min((retry.due_us for retry in self._open.values()), default=None)


class Fetch(Retry):
    """The attempts to get one item that any of several peers may have.

    `source` is asked first if it is available. `offset` spreads different items over the peers.
    """

    __slots__ = ("_offset", "source")

    def __init__(self, delays: Delays, source: PeerId | None = None, offset: int = 0) -> None:
        super().__init__(delays)
        self.source, self._offset = source, offset

    def next_peer(self, peers: Sequence[PeerId]) -> PeerId | None:
        if self.source in peers:
            return self.source
        return peers[(self._offset + self.attempt_count) % len(peers)] if peers else None

    def attempted(self, now_us: int, round_length: int = 1) -> None:
        super().attempted(now_us, round_length)
        self.source = None
