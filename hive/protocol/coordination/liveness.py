"""What the replicas of one node know together about the speed of the other nodes."""

from __future__ import annotations

from typing import Final

from hive.protocol.limits.backoff import Backoff, RoundTrip
from hive.protocol.limits.bounded import BoundedMap
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

ROUND_TRIP_US_MAX: Final = 2 * SECOND_US
SLOW_US_FIRST: Final = 10 * SECOND_US
SLOW_US_MAX: Final = 160 * SECOND_US
"""A slow backup stays out for longer each time, because each return delays calls again."""
PEER_COUNT_MAX: Final = 1_024


class Liveness:
    def __init__(self, stream: Stream) -> None:
        self.round_trip = RoundTrip(ROUND_TRIP_US_MAX)
        """Until the first backup answers. It grows with load, but not with one slow backup."""
        self._heard_us: BoundedMap[PeerId, int] = BoundedMap(PEER_COUNT_MAX)
        self._slow = Backoff[PeerId](SLOW_US_FIRST, SLOW_US_MAX, PEER_COUNT_MAX, stream)

    def heard(self, peer: PeerId, now_us: int) -> None:
        """Records a frame about any prefix."""
        self._heard_us.put(peer, now_us)

    def was_heard(self, peer: PeerId, since_us: int) -> bool:
        at_us = self._heard_us.get(peer)
        return at_us is not None and at_us >= since_us

    def stalled(self, peer: PeerId, now_us: int) -> None:
        """The peer held up a transfer. Taking it back at once would stall the next one too."""
        if not self.is_slow(peer, now_us):
            self._slow.begin(peer, now_us)

    def is_slow(self, peer: PeerId, now_us: int) -> bool:
        return not self._slow.is_over(peer, now_us)

    def reconnected(self, peer: PeerId) -> None:
        """The peer was probably down, and not slow."""
        self._slow.end(peer)
