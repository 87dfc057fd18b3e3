"""A directory: one DHT, with what this node tells and seeks in it.

Every node takes part in the global one, and in one more for each admissible set of the law that its
region lies in. All work alike: a node enters with its first contact there and publishes where it
listens; `providers` says what it serves and reads who serves what it lacks; a pointer is greeted
before it is asked anything. A provider is located in the directory that named it, so nobody outside
a set is asked anything because of what is wanted inside (P7).

A set needs no seeds of its own. Cells and clusters lie within one region, and the speakers of all
clusters know each other: the contacts of membership already join everybody in any set of regions.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, assert_never

from hive.protocol.config import PeerConfig
from hive.protocol.connections.handshake import Handshakes, KnownPeer
from hive.protocol.connections.providers import Providers
from hive.protocol.core import Core, Effects
from hive.protocol.discovery.contact import Contact
from hive.protocol.discovery.events import (
    ContactVerified,
    DiscoveryEvent,
    Introduce,
    LookupFinished,
    Published,
    PublishRequested,
    RecordFound,
    RecordRequested,
    RefreshRequested,
    SearchCancelled,
)
from hive.protocol.discovery.kademlia import Discovery
from hive.protocol.discovery.records import PeerRecord
from hive.protocol.discovery.scoped import Scope, ScopedDiscovery
from hive.protocol.events import DISCOVERY, SCOPED_DISCOVERY, Dial, Endpoint, SendDatagram
from hive.protocol.machine import Send, Ticked, Token, Verify, earliest, is_due
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

LOCATING_DIALS_MAX: Final = 4
"""Addresses greeted at once where a peer is sought, 1,200 B each."""


class Directory:
    """The seam between one discovery machine, its providers and introductions."""

    def __init__(
        self,
        core: Core,
        config: PeerConfig,
        handshakes: Handshakes,
        regions: tuple[str, ...],
        seed: bytes,
    ) -> None:
        self._core = core
        self._handshakes = handshakes
        self.scope = scope = Scope(regions, core.contacts.regions.get)
        self.name = "discovery" + scope.tag.hex()
        """The part by which verdicts on signatures find their way back."""
        own = core.own.peer
        parts = own, config.discovery, handshakes.keys, Stream(seed, self.name, own)
        self.discovery = ScopedDiscovery(*parts, scope) if regions else Discovery(*parts)
        self.discovery.set_contact_fallback(self._contact)
        self.providers = Providers(core, config.providers, handshakes, scope)
        self._kind = SCOPED_DISCOVERY if regions else DISCOVERY
        self._is_joined = False

    @property
    def deadline(self) -> MonotonicUs | None:
        """The earliest timer of both."""
        return earliest(self.discovery.deadline, self.providers.deadline)

    def ticked(self, now: Now) -> Effects:
        """Timers of discovery."""
        return self.tell(Ticked(), now) if is_due(self.discovery.deadline, now) else []

    def look(self, now: Now) -> Effects:
        """Tells what is held and seeks what is lacking, where it is time to."""
        if not is_due(self.providers.deadline, now):
            return []
        told = self.providers.ticked(now, self._is_joined and len(self.discovery.table) > 0)
        return [*told.effects, *self._tell_all(told.requests, now)]

    # Our own place.

    def enter(self, contact: PeerId, now: Now) -> Effects:
        """The first contact that takes part here leads to the others."""
        if self._is_joined or not self.scope.admits(contact):
            return []
        self._is_joined = True
        return [*self.tell(RefreshRequested(), now), *self.publish(now)]

    def enter_again(self, now: Now) -> Effects:
        """Contacts that answered too late leave discovery one by one; where nobody is left there,
        those that live enter anew, or this peer would find nobody any more. The longer nobody
        answers in time, the rarer: all of them may be too busy."""
        searches, place = self._handshakes.searches, self.scope.tag
        if len(self.discovery.table) or not searches.is_over(place, now.monotonic_us):
            return []
        known = [self._contact(peer) for peer, _ in self._handshakes.known.items()]
        live = [ContactVerified(contact) for contact in known if contact is not None]
        if not live:
            return []
        searches.begin(place, now.monotonic_us)
        return self._tell_all([*live, RefreshRequested()], now)

    def publish(self, now: Now) -> Effects:
        """Puts our peer record where those who seek us look for it."""
        if not self._is_joined:
            return []
        return self.tell(PublishRequested(Token(0), self._handshakes.own_record.to_bytes()), now)

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        """A provider record of ours has its signature; one of another directory changes nothing."""
        return self._tell_all(self.providers.signed(token, signature), now)

    # Others.

    def locate(self, peer: PeerId, now: Now) -> Effects:
        """The record of a peer says where it is."""
        return self.tell(RecordRequested(self._core.tokens.fresh(), peer), now)

    def located(self, peer: PeerId, now: Now) -> Effects:
        """A handshake with the peer succeeded, so its record is no longer needed."""
        return self.tell(SearchCancelled(peer), now) if self.discovery.is_reading(peer) else []

    def tell(self, event: DiscoveryEvent, now: Now) -> Effects:
        """An event for Kademlia; what it wants introduced goes to introductions."""
        effects: Effects = []
        for effect in self.discovery.handle(event, now):
            match effect:
                case Send():
                    effects.append(SendDatagram(effect.receiver, self._kind, effect.payload))
                case Verify():
                    outer = self._core.tokens.route(self.name, effect.token)
                    effects.append(Verify(outer, effect.checks))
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
    """Greets several addresses: a record may be forged, and an address of a kind that we do not
    speak; who answers proves itself. The likelier the record and the earlier the address, the
    sooner."""
    listed = [
        each.record.addresses for each in found.records if isinstance(each.record, PeerRecord)
    ]
    ranked = sorted(
        (number + place, place, Endpoint(address.host, address.udp_port))
        for number, addresses in enumerate(listed)
        for place, address in enumerate(addresses)
    )  # no two tie before their endpoints
    endpoints = dict.fromkeys(endpoint for _, _, endpoint in ranked)
    return [Dial(endpoint) for endpoint in [*endpoints][:LOCATING_DIALS_MAX]]
