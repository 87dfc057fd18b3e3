"""Finds relays that are silent or slow, so that a high rank does not keep them in the trees.

A late delta does not show which hop delayed it. So while deltas flow, a node probes the relays that
it depends on: its parents and, at a root, the entries to other regions. A probe and its echo are
pushes without deltas, which wait in the same queues as deltas do. The echo is also held back for
the time that ingress currently takes. A node that stores nothing, for example because its quota is
used up, sends no echo to the peers whose deltas it has dropped.

If a relay's echo is late, the next rounds probe all neighbours. A neighbour that is late in
`STRIKES_MAX` of them is *demoted*, until it has been on time as often. Late means well behind the
other neighbours in its region, so a node that is itself slow demotes nobody.

An organisation may have many high ids. While one of its nodes is demoted, the others must therefore
answer a probe before they become relays.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from statistics import median_low
from typing import Final, NamedTuple

from hive.protocol.dissemination.edges import Link
from hive.protocol.dissemination.events import Pushed
from hive.protocol.dissemination.messages import ECHO_HOPS, PROBE_HOPS
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.load_state import Load
from hive.protocol.machine import Send, earliest
from hive.protocol.messages import GATEWAY_BYTES, Push
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs
from hive.wire.ids import PeerId

ROUND_US: Final = 2 * SECOND_US
"""How long a round waits for echoes."""
MARGIN_US: Final = 150 * MILLISECOND_US
"""An echo may take this long, plus 5/4 of the usual round trip."""
STRIKES_MAX: Final = 2
FULL_ROUND_EVERY: Final = 8
"""One round in this many probes all neighbours anyway, to find good replacements in advance."""
INGRESS_SAMPLES: Final = 4
"""Ingress counts as fast as the fastest of this many deltas, since one may wait for a record."""


class _Echo(NamedTuple):
    due_us: int
    nonce: bytes


class _Span(NamedTuple):
    first_us: int
    last_us: int


class RelayProbes:
    """Probes one node's relays, and answers its neighbours' probes."""

    def __init__(
        self,
        config: TreeConfig,
        links: Mapping[PeerId, Link],
        send: Callable[[Send], None],
        load: Callable[[int], Load],
    ) -> None:
        self._load = load
        self._config = config
        self._links = links
        self._send = send
        self.demoted: BoundedMap[PeerId, bytes] = BoundedMap(config.link_max)
        """Each with its organisation. An entry outlives its link, so reconnecting does not help."""
        self._watched: dict[PeerId, None] = {}
        """The relays that were used since the last routine round began."""
        self._relays: dict[PeerId, None] = {}
        """The relays that the current rounds are about."""
        self._round: dict[PeerId, int | None] = {}
        """The peers of the running round, with the round trips of those that have answered."""
        self._is_full_round = False
        self._round_count = 0
        self._began_us = 0
        self._due_us: int | None = None
        """When the running round ends, or else the next one begins."""
        self._ingress_us: deque[int] = deque([0], INGRESS_SAMPLES)
        self._unstored: BoundedMap[PeerId, _Span] = BoundedMap(config.link_max)
        """When each peer has pushed new deltas since the last one that passed ingress. It is
        kept by peer, so that one peer's invalid deltas cannot stop the echoes to others."""
        self._echoes: dict[PeerId, _Echo] = {}

    @property
    def deadline(self) -> MonotonicUs | None:
        return earliest(self._due_us, *[echo.due_us for echo in self._echoes.values()])

    def is_usable(self, link: Link) -> bool:
        """Whether the peer may be a relay."""
        if link.peer in self.demoted:
            return False
        return link.is_proven or all(org != link.place.org for _, org in self.demoted.items())

    def watch(self, relays: Iterable[PeerId], now_us: int) -> None:
        """Schedules a round for these relays, and for the neighbours that are not usable."""
        self._watched |= dict.fromkeys(relays)
        if self._due_us is None:
            self._due_us = now_us + self._config.probe_interval_us

    def ingress_began(self, sender: PeerId, now_us: int) -> None:
        span = self._unstored.get(sender)
        self._unstored.put(sender, _Span(span.first_us if span else now_us, now_us))

    def ingress_took(self, duration_us: int) -> None:
        self._unstored.clear()
        self._ingress_us.append(min(duration_us, ROUND_US))

    def received(self, push: Pushed, now_us: int) -> None:
        """Handles a probe or an echo from a linked peer."""
        if push.hops == PROBE_HOPS:
            if not self._is_dropping(push.sender):
                self._echoes[push.sender] = _Echo(now_us + min(self._ingress_us), push.gateway)
        elif push.gateway == self._nonce and push.sender in self._round:
            self._round[push.sender] = now_us - self._began_us

    def _is_dropping(self, sender: PeerId) -> bool:
        """One refused batch before a pause in the writes does not count."""
        span = self._unstored.get(sender)
        return span is not None and span.last_us - span.first_us > ROUND_US

    @property
    def _nonce(self) -> bytes:
        return self._round_count.to_bytes(GATEWAY_BYTES, "big")

    def ticked(self, now_us: int) -> list[PeerId]:
        """Sends what is due. Returns the peers that were demoted or restored."""
        for peer, echo in list(self._echoes.items()):
            if now_us >= echo.due_us:
                del self._echoes[peer]
                self._send(Send(peer, Push(ECHO_HOPS, 0, echo.nonce, ()).to_body()))
        if self._due_us is None or now_us < self._due_us:
            return []
        if self._round:
            return self._end_round(now_us)
        self._relays = self._watched
        self._watched = {}
        self._begin_round(now_us, is_full=self._round_count % FULL_ROUND_EVERY == 1)
        return []

    def _begin_round(self, now_us: int, *, is_full: bool) -> None:
        self._is_full_round = is_full
        self._round_count += 1
        self._began_us = now_us
        self._round = {
            peer: None
            for peer, link in self._links.items()
            if is_full or peer in self._relays or not self.is_usable(link)
        }
        self._due_us = now_us + ROUND_US if self._round else None
        for peer in self._round:
            self._send(Send(peer, Push(PROBE_HOPS, 0, self._nonce, ()).to_body()))

    def _end_round(self, now_us: int) -> list[PeerId]:
        links = [self._links[peer] for peer in self._round if peer in self._links]
        for link in links:
            link.round_trip_us = self._round[link.peer]
        self._round = {}
        self._due_us = now_us + self._config.probe_interval_us if self._watched else None
        if self._is_full_round and all(link.round_trip_us is None for link in links):
            return []  # the fault is probably this node's
        verdicts = [
            (link, self._is_late(link)) for link in links if not self._is_excused(link, now_us)
        ]
        changed = [link.peer for link, is_late in verdicts if self._count(link, is_late=is_late)]
        late = (link.peer for link, is_late in verdicts if is_late)
        if any(peer in self._relays and peer not in self.demoted for peer in late):
            self._begin_round(now_us, is_full=True)
        return changed

    def _is_late(self, link: Link) -> bool:
        usual_us = self._usual_us(link)
        if usual_us is None:
            may_widen = link.peer in self._relays and not self._is_full_round
            usual_us = 0 if may_widen else self._config.next_us(link.is_far) // 2
        taken_us = ROUND_US if link.round_trip_us is None else link.round_trip_us
        return taken_us > usual_us * 5 // 4 + MARGIN_US

    def _usual_us(self, link: Link) -> int | None:
        """The median round trip to the link's region. Each organisation counts once."""
        by_org: dict[bytes, list[int]] = {}
        for other in self._links.values():
            is_comparable = other is not link and other.place.region == link.place.region
            if is_comparable and other.round_trip_us is not None:
                by_org.setdefault(other.place.org, []).append(other.round_trip_us)
        return median_low(map(median_low, by_org.values())) if by_org else None

    def _is_excused(self, link: Link, now_us: int) -> bool:
        """Load delays echoes, so a busy node demotes nobody. A backlog delays them if either end
        has a slow line. If replacing one relay has not helped, the slow line is this node's."""
        if self._load(now_us).is_busy:
            return True
        has_backlog = now_us < link.inflow.line.busy_until_us or bool(link.outflow.reported_count)
        return has_backlog and any(peer in self.demoted for peer in self._links)

    def _count(self, link: Link, *, is_late: bool) -> bool:
        """Counts a round's result, and returns whether it demoted or restored the peer."""
        is_demoted = link.peer in self.demoted
        if is_late and not self._is_full_round and self.is_usable(link):
            return False  # the round trips to compare with are old
        link.is_proven = not is_late
        link.strikes = 0 if is_late == is_demoted else link.strikes + 1
        if link.strikes < STRIKES_MAX:
            return False
        link.strikes = 0
        if is_late:
            self.demoted.put(link.peer, link.place.org)
        else:
            self.demoted.pop(link.peer)
        return True
