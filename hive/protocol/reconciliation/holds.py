"""Keeps reconciliation from fetching what pushes are about to deliver.

Under load, two replicas always differ by the deltas in flight. A range of a log therefore waits,
and only what is still missing then is requested. An offer cannot be trimmed, because only the peer
knows its ids. It is skipped, and the peer is compared again later.

Both are bounded, so that steady load does not keep a lost delta from being repaired.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Final, NamedTuple

from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.load_state import Load
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId


class Waits(NamedTuple):
    range_s: int
    """How long a range waits after it was found, or after pushes last delivered a part of it."""
    offer_s: int
    """How long a namespace's offers are skipped before one is fetched."""
    session_s: int
    """The least time between routine comparisons. Each reads the heads of all changed namespaces
    on both sides, and behind a backlog its findings would only wait."""


WAITS: Final = {
    Load.QUIET: Waits(range_s=0, offer_s=0, session_s=0),
    Load.FLOWING: Waits(range_s=4, offer_s=30, session_s=0),
    Load.BUSY_NEARBY: Waits(range_s=4, offer_s=30, session_s=0),
    Load.BEHIND: Waits(range_s=60, offer_s=120, session_s=0),
    Load.BUSY: Waits(range_s=4, offer_s=30, session_s=8),
    Load.OVERLOADED: Waits(range_s=60, offer_s=120, session_s=60),
}
REVIEW_US: Final = SECOND_US
NAMESPACE_COUNT_MAX: Final = 1_024


class Holds:
    """`load_in` is that of `ReconcilerPorts`. `new_peers` are in their first session."""

    def __init__(
        self,
        load_in: Callable[[str | None], Load],
        new_peers: Container[PeerId] = (),
    ) -> None:
        self._new_peers = new_peers
        self._load_in = load_in
        self._skipped_since: BoundedMap[str, int] = BoundedMap(NAMESPACE_COUNT_MAX)
        self.skipped: dict[PeerId, str] = {}
        """The peers whose offer was skipped, each with its namespace."""
        self._review_at_us = 0

    @property
    def deadline(self) -> int | None:
        return self._review_at_us if self.skipped else None

    def range_wait_us(self, namespace: str) -> int:
        return WAITS[self._load_in(namespace)].range_s * SECOND_US

    def session_spacing_us(self) -> int:
        return WAITS[self._load_in(None)].session_s * SECOND_US

    def _is_keeping_up(self, namespace: str) -> bool:
        """Whether pushes deliver the namespace under load, without a backlog."""
        load = self._load_in(namespace)
        return load is not Load.QUIET and not load.is_behind

    def skips_offer(self, peer: PeerId, namespace: str, now_us: int) -> bool:
        """Decides on an offer, and notes it if it is skipped.

        A new link may end an outage, so its offer is skipped only behind a backlog.
        """
        if peer in self._new_peers and self._is_keeping_up(namespace):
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
        return peer in self.skipped and not self._is_keeping_up(self.skipped[peer])

    def _is_skipping(self, namespace: str, now_us: int) -> bool:
        waited_us = now_us - (self._skipped_since.get(namespace) or now_us)
        return waited_us < WAITS[self._load_in(namespace)].offer_s * SECOND_US

    def take_due(self, now_us: int) -> PeerId | None:
        """A peer to compare again. They come one at a time, since their offers overlap."""
        if now_us < self._review_at_us:
            return None
        self._review_at_us = now_us + REVIEW_US
        for peer, namespace in self.skipped.items():
            if not self._is_skipping(namespace, now_us):
                if self._load_in(namespace) is Load.QUIET:
                    self._skipped_since.pop(namespace)
                del self.skipped[peer]
                return peer
        return None
