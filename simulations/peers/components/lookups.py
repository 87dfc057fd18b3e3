"""Simulates DHT lookups immediately after a fraction of the peers has died.

Handshakes are instant. A lookup is correct if it finds exactly the k nearest live peers. Its hop
count is the length of the request chain to the nearest, or 1 if that was in the local table.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from hive.protocol.discovery.contact import Contact
from hive.protocol.discovery.events import (
    ContactVerified,
    Introduce,
    LookupFinished,
    LookupRequested,
    RefreshRequested,
)
from hive.protocol.discovery.kademlia import Discovery
from hive.protocol.machine import Received, Send, Ticked, Token
from hive.protocol.peer_records import Address
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import Inception, PeerId, digest, peer_id
from hive.wire.randomness import Stream

from ...engine.harness import EngineHarness
from ...engine.link_faults import Loss
from ...engine.network import Network
from ...engine.scheduler import Engine
from ...engine.topology import Topology, TopologyConfig

JOIN_US: Final = 400 * MILLISECOND_US
SETTLE_US: Final = 15 * SECOND_US
BETWEEN_US: Final = 20 * MILLISECOND_US
LOOKUP_US_MAX: Final = 120 * SECOND_US
INTRODUCTIONS: Final = 3
DATAGRAM_BYTES: Final = 106
"""The encryption overhead and header of each datagram. The network model adds UDP and IP."""

EVENT, TICK = 1, 2


@dataclass(frozen=True, slots=True, kw_only=True)
class LookupWorldConfig:
    """The size of the DHT and its faults.

    `peer_count`: the number of peers that join.
    `lookup_count`: how many live peers then look up one key each.
    `dead_ppm`: the fraction of peers that die before the lookups.
    `loss_ppm`: the packet loss rate.
    """

    peer_count: int = 100
    lookup_count: int = 60
    dead_ppm: int = 0
    loss_ppm: int = 0


class EmptyKeyBook:
    """An empty key directory. Lookups of peers verify no records, so they need no keys."""

    def signing_key(self, inception: Inception) -> tuple[int, bytes] | None:
        """Knows no key."""
        return None

    def org_of(self, inception: Inception) -> Inception | None:
        """Knows no organisation."""
        return None


@dataclass(slots=True)
class Lookup:
    """One lookup in progress, and its result."""

    target: bytes
    began_us: int
    asked_at: dict[PeerId, int] = field(default_factory=dict)
    """For each peer that was queried, the length of the request chain that led to it."""
    ended_us: int = 0
    found: tuple[PeerId, ...] = ()


@dataclass(slots=True)
class _Node:
    number: int
    contact: Contact
    machine: Discovery
    is_up: bool = True
    tick_at: int | None = None
    messages_sent: int = 0
    lookup: Lookup | None = None


@dataclass(frozen=True, slots=True)
class LookupResult:
    """A finished lookup, compared with the true k nearest peers."""

    took_us: int
    hops: int
    is_right: bool
    recall: float
    asked_dead_count: int


class LookupWorld(EngineHarness[_Node]):
    """A DHT in three regions, with two peers in each organisation."""

    tick_mark = TICK

    def __init__(self, config: LookupWorldConfig, seed: bytes) -> None:
        self.config = config
        topology = Topology(TopologyConfig(cluster_count=6))
        topology.add_spread(config.peer_count)
        self.network = Network(topology, seed)
        self.engine = Engine(self._deliver, config.peer_count)
        self.residents: list[_Node] = []
        self._settings = DiscoveryConfig.for_internet()
        self._stream = Stream(seed, "lookups")
        self._numbers: dict[PeerId, int] = {}
        for number in range(config.peer_count):
            self._join(number, seed)
        self.engine.run(self.engine.now_us + SETTLE_US)
        if config.loss_ppm:
            self.network.begin("loss", Loss(rate_ppm=config.loss_ppm), 0)

    def _join(self, number: int, seed: bytes) -> None:
        contact = contact_of(number)
        stream = Stream(seed, "lookup world", contact.peer)
        machine = Discovery(
            contact.peer, self._settings, EmptyKeyBook(), stream, contact_of=lambda peer: None
        )
        known = self._stream.sample(range(number), INTRODUCTIONS)
        self.residents.append(_Node(number, contact, machine))
        self._numbers[contact.peer] = number
        for other in known:
            self._feed(self.residents[number], ContactVerified(self.residents[other].contact))
            self._feed(self.residents[other], ContactVerified(contact))
        self._feed(self.residents[number], RefreshRequested())
        self.engine.run(self.engine.now_us + JOIN_US)

    def run(self) -> list[LookupResult]:
        """Kills peers, starts one lookup every `BETWEEN_US`, and returns those that finish."""
        count = self.config.peer_count
        for number in self._stream.sample(range(count), count * self.config.dead_ppm // 1_000_000):
            self.residents[number].is_up = False
        alive = [number for number in range(count) if self.residents[number].is_up]
        askers = self._stream.sample(alive, min(len(alive), self.config.lookup_count))
        for resident in self.residents:
            resident.messages_sent = 0
        for number in askers:
            target = self._stream.bits(160).to_bytes(20, "big")
            self.residents[number].lookup = Lookup(target, self.engine.now_us)
            self._feed(self.residents[number], LookupRequested(Token(1), target))
            self.engine.run(self.engine.now_us + BETWEEN_US)
        end_us = self.engine.now_us + LOOKUP_US_MAX
        while self.engine.now_us < end_us and any(self._is_open(number) for number in askers):
            self.engine.run(self.engine.now_us + SECOND_US)
        return [self._result_of(number, alive) for number in askers if not self._is_open(number)]

    def _is_open(self, number: int) -> bool:
        lookup = self.residents[number].lookup
        return lookup is not None and not lookup.ended_us

    def _result_of(self, number: int, alive: Sequence[int]) -> LookupResult:
        lookup = self.residents[number].lookup
        assert lookup is not None
        position = int.from_bytes(lookup.target, "big")
        others = [self.residents[other].contact for other in alive if other != number]
        others.sort(key=lambda contact: int(contact.long_id) ^ position)
        truth = tuple(contact.peer for contact in others[: self._settings.k])
        hits = sum(peer in truth for peer in lookup.found)
        dead = sum(not self.residents[self._numbers[peer]].is_up for peer in lookup.asked_at)
        return LookupResult(
            lookup.ended_us - lookup.began_us,
            lookup.asked_at.get(truth[0], 0),
            lookup.found == truth,
            hits / len(truth),
            dead,
        )

    # Event delivery.

    def _deliver(self, destination: int, source: int, event: Any) -> None:
        self._receive(self.residents[destination], event)

    def _perform_one(self, resident: _Node, effect: Any) -> None:
        match effect:
            case Send(receiver, payload):
                self._note_ask(resident, self._events[0], receiver)
                self._send(resident.number, receiver, payload)
            case Introduce(peer):
                self._introduce(resident.number, self._numbers[peer])
            case LookupFinished(_, contacts) if resident.lookup is not None:
                resident.lookup.ended_us = max(1, self.engine.now_us)
                resident.lookup.found = tuple(contact.peer for contact in contacts)

    def _note_ask(self, resident: _Node, cause: Any, receiver: PeerId) -> None:
        """Records the hop count of a request.

        A request caused by a response is one hop beyond that response. One caused by a timeout is
        one hop beyond all earlier requests.
        """
        lookup = resident.lookup
        if lookup is None or lookup.ended_us or receiver in lookup.asked_at:
            return
        if isinstance(cause, Received):
            if cause.sender not in lookup.asked_at:
                return
            lookup.asked_at[receiver] = lookup.asked_at[cause.sender] + 1
        elif isinstance(cause, LookupRequested):
            lookup.asked_at[receiver] = 1
        elif isinstance(cause, Ticked):
            lookup.asked_at[receiver] = 1 + max(lookup.asked_at.values(), default=0)

    def _introduce(self, number: int, other: int) -> None:
        if self.residents[other].is_up:
            here, there = self.residents[number].contact, self.residents[other].contact
            self.engine.post(0, other, number, ContactVerified(here), EVENT)
            self.engine.post(0, number, number, ContactVerified(there), EVENT)

    def _send(self, source: int, receiver: PeerId, payload: bytes) -> None:
        self.residents[source].messages_sent += 1
        now, destination = self.engine.now_us, self._numbers[receiver]
        packet = self.network.packet(source, destination, len(payload) + DATAGRAM_BYTES, now)
        if not packet.is_lost:
            event = Received(self.residents[source].contact.peer, payload)
            self.engine.post(packet.at_us - now, destination, source, event, EVENT)


def contact_of(number: int) -> Contact:
    """The contact of peer `number`. Every two peers share an organisation."""
    inception = Inception(digest("lookups/inception", b"%d" % number))
    org = Inception(digest("lookups/org", b"%d" % (number // 2)))
    host = f"10.{number // 250}.{number % 250}.1"
    return Contact(peer_id(inception, org), org, (Address(host, 7_000, 7_000),))
