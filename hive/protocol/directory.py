"""The DHTs of a node, with what it publishes and looks up in each.

Every node takes part in the global DHT, and in one more for each configured region set that
contains its region. All work alike: a node joins through its first contact there and publishes its
addresses, and `Providers` publishes what it serves and looks up who serves what it lacks. A
provider is located in the DHT that named it, so no node outside a region set gets a query because
of a namespace inside it (P7).

A regional DHT needs no bootstrap addresses. Cells and clusters lie within one region, and the
super-peers of all clusters know each other, so membership already connects every region set.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, assert_never

from hive.protocol.component import Component, Cost
from hive.protocol.config import PeerConfig
from hive.protocol.connections.handshake import Handshakes, KnownPeer
from hive.protocol.connections.metering import Metering
from hive.protocol.connections.providers import Providers, Wanted
from hive.protocol.core import Core, Effects
from hive.protocol.discovery.contact import Contact
from hive.protocol.discovery.events import (
    ContactVerified,
    DiscoveryEvent,
    Introduce,
    LookupFinished,
    PeerSought,
    Published,
    PublishRequested,
    RecordFound,
    RecordRequested,
    RefreshRequested,
    SearchCancelled,
)
from hive.protocol.discovery.kademlia import Discovery
from hive.protocol.discovery.messages import is_request_untrusted
from hive.protocol.discovery.scoped import TAG_BYTES, Scope, ScopedDiscovery
from hive.protocol.events import (
    DISCOVERY,
    SCOPED_DISCOVERY,
    DatagramOpened,
    Dial,
    Endpoint,
    SendDatagram,
)
from hive.protocol.machine import Received, Send, Ticked, Token, Verified, Verify, earliest, is_due
from hive.protocol.peer_records import PeerRecord
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import Inception, PeerId
from hive.wire.randomness import Stream

LOCATING_DIALS_MAX: Final = 4
"""Addresses dialled at once for a peer found in the DHT. Each attempt sends 1,200 B."""


class Directories(Component):
    """Routes datagrams and changes of contacts to each `Directory`.

    `wanted` and `orgs_sought` are passed on to `Providers`.
    """

    has_upkeep = True
    datagrams = (DISCOVERY, SCOPED_DISCOVERY)

    def __init__(
        self,
        core: Core,
        config: PeerConfig,
        handshakes: Handshakes,
        metering: Metering,
        seed: bytes,
        *,
        wanted: Callable[[], Wanted],
        orgs_sought: Callable[[tuple[str, ...]], tuple[Inception, ...]],
        make_discovery: Callable[..., Discovery],
    ) -> None:
        super().__init__(core)
        self._handshakes, self._metering = handshakes, metering
        sets = [each for each in core.access.rules.region_sets("") if core.own.region in each]
        ports = wanted, orgs_sought, make_discovery, self.reschedule
        directories = [
            Directory(core, config, handshakes, regions, seed, *ports) for regions in [(), *sets]
        ]
        self.by_tag = {each.scope.tag: each for each in directories}
        self.main = directories[0]
        """The global DHT."""

    @property
    def providers(self) -> list[Providers]:
        """The `Providers` of each DHT."""
        return [each.providers for each in self.by_tag.values()]

    @property
    def deadline(self) -> MonotonicUs | None:
        return earliest(*[each.deadline for each in self.by_tag.values()])

    def ticked(self, now: Now) -> Effects:
        return [effect for directory in self.by_tag.values() for effect in directory.ticked(now)]

    def datagram_cost(self, event: DatagramOpened) -> Cost | None:
        return 0, int(is_request_untrusted(event.untrusted_payload))

    def datagram(self, event: DatagramOpened, now: Now) -> Effects:
        """A datagram for a region set that this node's settings lack is ignored."""
        untrusted = event.untrusted_payload
        is_global = event.kind == DISCOVERY
        directory = self.main if is_global else self.by_tag.get(untrusted[-TAG_BYTES:])
        if directory is None:
            return []
        malformed_count = directory.discovery.counts.malformed
        effects = directory.tell(Received(event.sender, untrusted), now)
        if directory.discovery.counts.malformed > malformed_count:
            self.core.budgets.blame(event.sender, now.monotonic_us)
        return effects

    def seek(self, peer: PeerId, told_by: PeerId, now: Now) -> Effects:
        """Looks up the address of an unknown peer that `told_by` mentioned in gossip.

        Gossip mentions a peer many times, so failed lookups back off. The lookups that each
        organisation causes are also rate limited.
        """
        self._handshakes.mentioned.put(peer, now.monotonic_us)
        searches = self._handshakes.searches
        slowed_us = self.core.timeout_clock.read(now).monotonic_us
        is_allowed = searches.is_over(peer, slowed_us)
        if not is_allowed or not self._metering.may_seek(told_by, now):
            return []
        searches.begin(peer, slowed_us)
        return self.main.tell(PeerSought(self.core.tokens.fresh(), peer, told_by), now)

    def tell(self, event: DiscoveryEvent, now: Now) -> Effects:
        """Passes an event about a contact to every DHT."""
        return self.in_each(lambda each: each.tell(event, now))

    def in_each(self, step: Callable[[Directory], Effects]) -> Effects:
        """Calls `step` on every DHT, and returns all the effects."""
        return [effect for each in self.by_tag.values() for effect in step(each)]


class Directory:
    """Connects one DHT's `Discovery` to its `Providers` and to the handshakes."""

    def __init__(
        self,
        core: Core,
        config: PeerConfig,
        handshakes: Handshakes,
        regions: tuple[str, ...],
        seed: bytes,
        wanted: Callable[[], Wanted],
        orgs_sought: Callable[[tuple[str, ...]], tuple[Inception, ...]],
        make_discovery: Callable[..., Discovery],
        reschedule: Callable[[], None],
    ) -> None:
        """`reschedule` is called when `deadline` may have changed."""
        self._core = core
        self._handshakes = handshakes
        self.scope = scope = Scope(regions, core.contacts.regions.get)
        own = core.own.peer
        stream = Stream(seed, "discovery" + scope.tag.hex(), own)
        common = own, config.discovery, handshakes.keys, stream
        self.discovery = (
            ScopedDiscovery(*common, scope, self._contact)
            if regions
            else make_discovery(*common, self._contact)
        )
        self.providers = Providers(
            core, config.providers, handshakes, scope, self, wanted, orgs_sought
        )
        self._kind = SCOPED_DISCOVERY if regions else DISCOVERY
        self._is_joined = False
        self._reschedule = reschedule

    @property
    def deadline(self) -> MonotonicUs | None:
        """The earliest timer of discovery and of the providers."""
        return earliest(self.discovery.deadline, self.providers.deadline)

    def ticked(self, now: Now) -> Effects:
        """Runs the timers of discovery and of the providers."""
        effects = self.tell(Ticked(), now) if is_due(self.discovery.deadline, now) else []
        return [*effects, *self.review_providers(now)]

    def review_providers(self, now: Now) -> Effects:
        """Publishes what this node holds and looks up what it lacks, if that is due."""
        if not is_due(self.providers.deadline, now):
            return []
        told = self.providers.ticked(now, self._is_joined and len(self.discovery.table) > 0)
        return [*told.effects, *self._tell_all(told.requests, now)]

    def join(self, contact: PeerId, now: Now) -> Effects:
        """Joins the DHT through the first contact that belongs to it."""
        if self._is_joined or not self.scope.admits(contact):
            return []
        self._is_joined = True
        return [*self.tell(RefreshRequested(), now), *self.publish(now)]

    def rejoin(self, now: Now) -> Effects:
        """Refills an empty routing table from the live contacts.

        Timeouts can empty it when every peer is overloaded, so the attempts back off.
        """
        searches, tag = self._handshakes.searches, self.scope.tag
        slowed_us = self._core.timeout_clock.read(now).monotonic_us
        if len(self.discovery.table) or not searches.is_over(tag, slowed_us):
            return []
        known = [self._contact(peer) for peer, _ in self._handshakes.known.items()]
        live = [ContactVerified(contact) for contact in known if contact is not None]
        if not live:
            return []
        searches.begin(tag, slowed_us)
        return self._tell_all([*live, RefreshRequested()], now)

    def publish(self, now: Now) -> Effects:
        """Publishes this node's peer record."""
        if not self._is_joined:
            return []
        return self.tell(PublishRequested(Token(0), self._handshakes.own_record.to_bytes()), now)

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        """Publishes a provider record that has just been signed."""
        return self._tell_all(self.providers.signed(token, signature), now)

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        """Passes the results of its signature checks to discovery."""
        return self.tell(Verified(token, verdicts), now)

    def locate(self, peer: PeerId, now: Now) -> Effects:
        """Looks up a peer's record, and greets the addresses in it."""
        return self.tell(RecordRequested(self._core.tokens.fresh(), peer), now)

    def located(self, peer: PeerId, now: Now) -> Effects:
        """A handshake with the peer succeeded, so its record is no longer needed."""
        return self.tell(SearchCancelled(peer), now) if self.discovery.is_reading(peer) else []

    def tell(self, event: DiscoveryEvent, now: Now) -> Effects:
        """Passes an event to discovery, and translates its effects."""
        self._reschedule()
        was_joining = self.discovery.is_joining()
        outputs = self.discovery.handle(event, now)
        if self.discovery.is_joining() != was_joining:  # replication chooses neighbours by it
            self._core.timers.reschedule_all()
        effects: Effects = []
        for effect in outputs:
            match effect:
                case Send():
                    effects.append(SendDatagram(effect.receiver, self._kind, effect.payload))
                case Verify():
                    effects.append(self._core.verify(self, effect.token, effect.checks))
                case Introduce():
                    effects += self._introduce(effect, now)
                case RecordFound():
                    effects += self._found(effect, now)
                case Published():
                    self.providers.published(effect)
                case LookupFinished():
                    pass
                case _:
                    assert_never(effect)
        return effects

    def _tell_all(self, events: Sequence[DiscoveryEvent], now: Now) -> Effects:
        return [effect for each in events for effect in self.tell(each, now)]

    def _contact(self, peer: PeerId) -> Contact | None:
        return self._handshakes.contact(peer) if self.scope.admits(peer) else None

    def _introduce(self, wanted: Introduce, now: Now) -> Effects:
        outcome = self._handshakes.introduce(wanted.peer, wanted.untrusted_address, now)
        if isinstance(outcome, KnownPeer):
            return self.tell(ContactVerified(self._handshakes.contact_of(outcome)), now)
        return outcome

    def _found(self, found: RecordFound, now: Now) -> Effects:
        held_by = self.providers.found(found, now)
        if held_by is None:
            return _dials(found)
        unknown, effects = held_by
        return [*effects, *(each for peer in unknown for each in self.locate(peer, now))]


def _dials(found: RecordFound) -> Effects:
    """Dials several addresses, because a record may be forged or an address unreachable.

    The handshake authenticates the peer. Earlier records and earlier addresses come first.
    """
    listed = [
        each.record.addresses for each in found.records if isinstance(each.record, PeerRecord)
    ]
    ranked = sorted(
        (number + place, place, Endpoint(address.host, address.udp_port))
        for number, addresses in enumerate(listed)
        for place, address in enumerate(addresses)
    )  # the two numbers never tie, so endpoints are not compared
    endpoints = dict.fromkeys(endpoint for _, _, endpoint in ranked)
    return [Dial(endpoint) for endpoint in [*endpoints][:LOCATING_DIALS_MAX]]
