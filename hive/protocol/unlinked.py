"""What the other components get in place of `Replication` on a peer that never has a link."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from hive.protocol.core import Effects
from hive.protocol.ingress.outcomes import DeltasAdmitted, GapFound
from hive.protocol.limits.load_meter import LoadMeter
from hive.protocol.messages import Push
from hive.protocol.pins import StreamPins
from hive.protocol.ports import Forget
from hive.wire.clock import Now
from hive.wire.ids import Digest, PeerId

if TYPE_CHECKING:
    from hive.protocol.reconciliation.events import Event


class NoComparisons:
    """The state of a `Reconciler` that has met no peer."""

    first_met_us: None = None
    uncompared: tuple[PeerId, ...] = ()

    def is_fetching(self, chain: Digest) -> bool:
        return False

    def reconsider(self, chain: Digest) -> None:
        """No log was set aside."""

    def reconsider_all(self) -> None:
        """No log was set aside."""


class Unlinked:
    """There is nobody to push to or to fetch from, so no method has an effect.

    It decides nothing: ingress checks, stores and erases every delta as it does with links.
    """

    def __init__(self, pins: StreamPins, wants: Callable[[str], bool]) -> None:
        self.pins = pins
        self.wants = wants
        self.load_meter = LoadMeter()
        self.reconciler = NoComparisons()

    def push(self, admitted: DeltasAdmitted, now: Now) -> Effects:
        return []

    def pushed(self, push: Push, sender: PeerId, now: Now) -> Effects:
        return []

    def reconcile(self, event: Event, now: Now) -> Effects:
        return []

    def request_gap(self, gap: GapFound) -> Effects:
        return []

    def pin_changed(self, peer: PeerId, is_pinned: bool, now: Now) -> Effects:
        return []

    def connect(self, peer: PeerId, now: Now) -> Effects:
        return []

    def forgotten(self, forgets: Sequence[Forget]) -> None:
        """No body is cached for forwarding."""

    def not_taken(self, name: bytes) -> None:
        """No broadcast tree waits for another copy."""
