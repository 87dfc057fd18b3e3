"""Derives the node's `Load`: whether missing deltas may merely be queued, here or on their way.

Each measurement finds a different bottleneck. `LoadMeter` finds this node's CPU or disk,
`SlowestLine` its line, and `QUIET_RATE` a relay that is too far away to report its load.

Reconciliation would find queued deltas missing, and fetch them a second time. The state that it
reads is quiet unless this node has measured load itself, so a neighbour cannot stop reconciliation
by claiming to be busy.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from hive.protocol.dissemination.edges import Link
from hive.protocol.dissemination.flow import QUEUE_COUNT_MAX, REPORT_LIFE_US, FlowPorts, SlowestLine
from hive.protocol.dissemination.missing import Missing
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.load_meter import TRUSTED_SPACING_US
from hive.protocol.limits.load_state import Load
from hive.protocol.limits.token_bucket import Rate, TokenBucket
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId

LINGER_US: Final = 3 * SECOND_US
"""How long a sign of load stays valid, since queues elsewhere may drain later."""
QUIET_RATE: Final = Rate.of(8, burst=8)
"""The most new payloads a second in a quiet network."""


class Congestion:
    """Times are on the `TimeoutClock`."""

    def __init__(
        self, config: TreeConfig, links: Mapping[PeerId, Link], missing: Missing, ports: FlowPorts
    ) -> None:
        self._links = links
        self._missing = missing
        self._ports = ports
        self._line = SlowestLine()
        """For the pushes of all links together."""
        self._quiet = TokenBucket(QUIET_RATE)
        self._fast_until_us = 0
        self._any_catching_up_until_us = 0
        self._delivering_until: BoundedMap[str, int] = BoundedMap(config.tree_max)
        self._catching_up_until: BoundedMap[str, int] = BoundedMap(config.tree_max)

    def pushed(self, link: Link, size: int, new_count: int, now_us: int) -> None:
        """Counts a push, of whose envelopes `new_count` are not known duplicates."""
        link.inflow.received_bytes += size
        link.inflow.received_at_us = now_us
        self._quiet.refill(now_us)
        if new_count > self._quiet.tokens:
            self._fast_until_us = max(self._fast_until_us, now_us + LINGER_US)
        self._quiet.spend(min(new_count, self._quiet.tokens))

    def admitted(self, link: Link, size: int, now_us: int) -> None:
        """Pushed bytes have passed ingress. Replayed or invalid ones earn a link no patience."""
        link.inflow.line.carried(size, now_us)
        self._line.carried(size, now_us)
        if self._line.busy_until_us > now_us:
            self._fast_until_us = self._line.busy_until_us + LINGER_US

    def stored(self, namespace: str, now_us: int) -> None:
        """A pushed payload has passed ingress."""
        self._ports.meter.payload_count += 1
        if now_us < self._fast_until_us or self._ports.meter.spacing_us:
            self._delivering_until.put(namespace, max(now_us, self._line.busy_until_us) + LINGER_US)

    def fetched_old(self, namespace: str, now_us: int) -> None:
        """Reconciliation has brought a delta that is too old for any push."""
        self._any_catching_up_until_us = now_us + LINGER_US
        self._catching_up_until.put(namespace, now_us + LINGER_US)

    def is_catching_up(self, namespace: str, now_us: int) -> bool:
        """Whether a delta of the namespace that is too old for a push was just fetched."""
        return now_us < (self._catching_up_until.get(namespace) or 0)

    def load(self, now_us: int) -> Load:
        meter = self._ports.meter
        is_behind = self._line.busy_until_us > now_us + LINGER_US or self.backlog_count(now_us) > 0
        if meter.spacing_us:
            return Load.OVERLOADED if is_behind or meter.has_queued else Load.BUSY
        if is_behind:
            return Load.BEHIND
        if self.spacing_nearby_us(now_us):
            return Load.BUSY_NEARBY
        if now_us < self._fast_until_us or self._has_pushes_in_flight(now_us):
            return Load.FLOWING
        return Load.QUIET

    def load_in(self, namespace: str | None, now_us: int) -> Load:
        """The load for deciding whether to wait for the pushes of one namespace, or of all (None).

        An old missing id also counts as a backlog, since that may be further away than a neighbour.
        """
        if not self._is_delivering(namespace, now_us):
            return Load.QUIET
        load = self.load(now_us)
        if self._missing.has_old(now_us, is_busy=load.is_busy):
            return Load.OVERLOADED if load.is_busy else Load.BEHIND
        return Load.FLOWING if load is Load.QUIET else load

    def _is_delivering(self, namespace: str | None, now_us: int) -> bool:
        """Whether pushes under load will probably bring what this node lacks."""
        if namespace is None:
            return self._ports.meter.spacing_us > 0 and now_us >= self._any_catching_up_until_us
        is_flowing = now_us < (self._delivering_until.get(namespace) or 0)
        return is_flowing and not self.is_catching_up(namespace, now_us)

    def _has_pushes_in_flight(self, now_us: int) -> bool:
        return any(
            (link.inflow.is_owed and now_us < link.inflow.reported_at_us + REPORT_LIFE_US)
            or self._ports.has_queued_pushes(peer)
            for peer, link in self._links.items()
        )

    def spacing_nearby_us(self, now_us: int) -> int:
        """The longest spacing of this node and its neighbours."""
        meter = self._ports.meter
        told_us = max((link.outflow.spacing_us(now_us) for link in self._links.values()), default=0)
        return max(meter.spacing_us, min(told_us, TRUSTED_SPACING_US)) // meter.stretch

    def batching_us(self, now_us: int) -> int:
        """How long a payload may wait for batches on its way. A busy node is more patient.

        At the start of a burst, queues grow for a second before any node asks for a spacing.
        """
        spacing_count = 6 if self._ports.meter.spacing_us else 2
        onset_us = SECOND_US if now_us < self._fast_until_us else 0
        return max(onset_us, spacing_count * self.spacing_nearby_us(now_us))

    def backlog_count(self, now_us: int) -> int:
        """The payloads that neighbours say they hold until this node has taken earlier ones.

        A neighbour is believed only while its pushes fill the line or wait in the inbox.
        """
        return sum(
            min(link.inflow.backlog_count(now_us), QUEUE_COUNT_MAX)
            for peer, link in self._links.items()
            if now_us < link.inflow.line.busy_until_us or self._ports.has_queued_pushes(peer)
        )
