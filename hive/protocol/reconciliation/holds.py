"""Keeps reconciliation from fetching what pushes are about to deliver.

Under load, two replicas always differ by the deltas in flight. A range of a log therefore waits,
and only what is still missing then is requested. An offer cannot be trimmed, because only the peer
knows its ids. It is skipped, and the peer is compared again later.

Both are bounded, so that steady load does not keep a lost delta from being repaired.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from enum import Enum
from typing import Final

from hive.protocol.limits.bounded import BoundedMap
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId


class Pushes(Enum):
    """What dissemination is doing in a namespace."""

    IDLE = "it is not under load"
    FLOWING = "it delivers under load, within a few seconds"
    BEHIND = "it delivers, but has a backlog"


RANGE_WAIT_US: Final = {
    Pushes.IDLE: 0,
    Pushes.FLOWING: 4 * SECOND_US,
    Pushes.BEHIND: 60 * SECOND_US,
}
"""How long a range waits after it was found, or after pushes last delivered a part of it."""
OFFER_WAIT_US: Final = {
    Pushes.IDLE: 0,
    Pushes.FLOWING: 30 * SECOND_US,
    Pushes.BEHIND: 120 * SECOND_US,
}
"""How long a namespace's offers are skipped before one is fetched."""
SESSION_SPACING_US: Final = {
    Pushes.FLOWING: 8 * SECOND_US,
    Pushes.BEHIND: 60 * SECOND_US,
}
"""A busy node starts one routine comparison in this time. Each reads the heads of all changed
namespaces on both sides, and behind a backlog its findings would only wait."""
REVIEW_US: Final = SECOND_US
NAMESPACE_COUNT_MAX: Final = 1_024


class Holds:
    """`pushes` gives the state of a namespace. `new_peers` are in their first session."""

    def __init__(
        self,
        pushes: Callable[[str], Pushes] = lambda namespace: Pushes.IDLE,
        new_peers: Container[PeerId] = (),
    ) -> None:
        self._new_peers = new_peers
        self._pushes = pushes
        self._skipped_since: BoundedMap[str, int] = BoundedMap(NAMESPACE_COUNT_MAX)
        self.skipped: dict[PeerId, str] = {}
        """The peers whose offer was skipped, each with its namespace."""
        self._review_at_us = 0

    @property
    def deadline(self) -> int | None:
        return self._review_at_us if self.skipped else None

    def range_wait_us(self, namespace: str) -> int:
        return RANGE_WAIT_US[self._pushes(namespace)]

    def skips_offer(self, peer: PeerId, namespace: str, now_us: int) -> bool:
        """Decides on an offer, and notes it if it is skipped.

        A new link may end an outage, so its offer is skipped only behind a backlog.
        """
        if peer in self._new_peers and self._pushes(namespace) is Pushes.FLOWING:
            return False
        if namespace not in self._skipped_since:
            self._skipped_since.put(namespace, now_us)
        if not self._is_skipping(namespace, now_us):
            self._skipped_since.pop(namespace)
            return False
        if not self.skipped:
            self._review_at_us = now_us + REVIEW_US
        self.skipped[peer] = namespace
        return True

    def is_behind(self, peer: PeerId) -> bool:
        """Whether the peer's offer was skipped, and is more than what is always in flight."""
        return peer in self.skipped and self._pushes(self.skipped[peer]) is not Pushes.FLOWING

    def _is_skipping(self, namespace: str, now_us: int) -> bool:
        waited_us = now_us - (self._skipped_since.get(namespace) or now_us)
        return waited_us < OFFER_WAIT_US[self._pushes(namespace)]

    def take_due(self, now_us: int) -> PeerId | None:
        """A peer to compare again. They come one at a time, since their offers overlap."""
        if now_us < self._review_at_us:
            return None
        self._review_at_us = now_us + REVIEW_US
        for peer, namespace in self.skipped.items():
            if not self._is_skipping(namespace, now_us):
                if self._pushes(namespace) is Pushes.IDLE:
                    self._skipped_since.pop(namespace)
                del self.skipped[peer]
                return peer
        return None
