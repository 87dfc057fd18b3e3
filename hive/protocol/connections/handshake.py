"""Turns an address into an authenticated contact, and a contact into a stream.

The first step, the *greeting*, carries a node record, whose trust chain must be valid and
unrevoked. Both sides then exchange signed peer records with their addresses, and membership and
discovery learn of the contact. The smaller peer id dials; the other side dials if that takes too
long, as behind NAT.

Dead contacts, and unmonitored ones whose stream broke, are greeted again with backoff so that a
healed partition is noticed. A contact reached at an address that it did not sign is also greeted at
its signed address, so that a relay cannot stay in the path.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.protocol.core import Core, Effects, OwnNode
from hive.protocol.discovery.contact import Contact, subnet_of
from hive.protocol.discovery.records import open_untrusted
from hive.protocol.events import (
    INTRODUCTION,
    INTRODUCTION_WANTED,
    AdmitContact,
    Dial,
    Endpoint,
    Greeted,
    OpenStream,
    RefuseContact,
    SendDatagram,
    TryStream,
    WantChain,
)
from hive.protocol.limits.backoff import Backoff
from hive.protocol.limits.bounded import BoundedMap, SharedMap
from hive.protocol.limits.rate_limits import Home
from hive.protocol.machine import Check, Token, Verify
from hive.protocol.membership.events import Introduction
from hive.protocol.peer_records import ADDRESSES_MAX, Address, PeerRecord, SignedRecord
from hive.protocol.settings.connections import HandshakeConfig
from hive.protocol.state.place import Place
from hive.trust.envelope import parse_untrusted
from hive.trust.records import NodeRecord
from hive.trust.verification.chain import Chain
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now
from hive.wire.ids import Inception, PeerId, RecordId, peer_id
from hive.wire.interning import interned
from hive.wire.randomness import Stream

FORGIVEN_MULTIPLE: Final = 4
"""The backoff for dialling a signed address resets after this multiple of it without a dial."""


@dataclass(slots=True)
class KnownPeer:
    """One contact: its verified chain, the address where it was reached, and its peer record."""

    peer: PeerId
    chain: Chain
    endpoint: Endpoint
    datagram_key: bytes
    is_reached: bool = False
    reached_at: int = 0
    """The monotonic time of the latest handshake."""
    version: int = 0
    """The protocol version agreed when it was first reached, or 0 before that."""
    record: PeerRecord | None = None
    signed: SignedRecord | None = None
    is_dead: bool = False
    tried_at: MonotonicUs | None = None
    missed_at: MonotonicUs | None = None
    dialled_at: MonotonicUs | None = None
    redial_wait_us: int = 0
    redial_count: int = 0
    homed_at: int = 0
    homing_wait_us: int = 0
    astray_at: MonotonicUs | None = None
    astray_wait_us: int = 0

    @property
    def is_greeted(self) -> bool:
        """Whether a greeting has ever succeeded. Anybody can present the contact's record."""
        return self.version > 0

    @property
    def has_ignored_greeting(self) -> bool:
        """Whether it had to be greeted a second time since it was last reached."""
        return not self.is_reached and self.redial_count > 1

    @property
    def signed_endpoints(self) -> list[Endpoint]:
        """The addresses in its signed peer record."""
        listed = self.record.addresses if self.record is not None else ()
        return [Endpoint(each.host, each.udp_port) for each in listed]

    @property
    def is_at_signed_address(self) -> bool:
        """Whether it was reached at a signed address. True if it has no peer record yet."""
        listed = self.record.addresses if self.record is not None else ()
        reached = (self.endpoint.host, self.endpoint.port)
        return not listed or any((each.host, each.udp_port) == reached for each in listed)

    @property
    def endpoints(self) -> tuple[Endpoint, ...]:
        """The address where it was reached, followed by its other signed addresses."""
        return tuple(dict.fromkeys((self.endpoint, *self.signed_endpoints)))

    @property
    def all_endpoints(self) -> tuple[Endpoint, ...]:
        """`endpoints` plus its TLS ports, because an invite's address may be of either kind."""
        listed = self.record.addresses if self.record is not None else ()
        return *self.endpoints, *(Endpoint(each.host, each.tls_port) for each in listed)

    def should_greet_signed_address(self, config: HandshakeConfig, now: Now) -> bool:
        """Whether a greeting at its signed address is due. If so, doubles the wait for the next."""
        since_us = now.monotonic_us - self.homed_at
        if since_us < self.homing_wait_us:
            return False
        is_anew = bool(self.record) and since_us > FORGIVEN_MULTIPLE * self.homing_wait_us
        longer_us = 0 if is_anew else 2 * self.homing_wait_us
        longer_us = max(longer_us, config.redial_interval_us)
        self.homing_wait_us = min(longer_us, config.homing_interval_max_us)
        self.homed_at = now.monotonic_us
        return True

    def is_astray(self, within_us: int, now: Now) -> bool:
        """Whether others reported reaching it within `within_us`, while this node could not."""
        return self.astray_at is not None and now.monotonic_us - self.astray_at < within_us

    def should_relocate(self, config: HandshakeConfig, now: Now) -> bool:
        """Whether to ask others for the address of a contact that only they can reach.

        Two peers that move at the same time cannot tell each other. The wait doubles while the
        condition lasts, because a firewall may be the cause.
        """
        if self.is_astray(self.astray_wait_us, now):
            return False
        is_lasting = self.is_astray(4 * self.astray_wait_us, now)
        shortest_us = config.redial_interval_max_us
        self.astray_wait_us = 2 * self.astray_wait_us if is_lasting else shortest_us
        self.astray_at = now.monotonic_us
        return True

    def redialled(self, config: HandshakeConfig, now: Now) -> list[Dial]:
        """Greets a dead or unreached contact if its backoff has passed."""
        if self.dialled_at is not None and now.monotonic_us - self.dialled_at < self.redial_wait_us:
            return []
        self.dialled_at = now.monotonic_us
        longer_us = max(config.redial_interval_us, 2 * self.redial_wait_us)
        self.redial_wait_us = min(longer_us, config.redial_interval_max_us)
        endpoints = self.endpoints  # rotate, because one interface may be down
        self.redial_count += 1
        return [Dial(endpoints[(self.redial_count - 1) % len(endpoints)])]


SOUGHT_COUNT_MAX: Final = 256
TRY_WAIT_DIVISOR: Final = 4
"""The retry delay is the time for which a stream or record has been missing, divided by this."""


class Handshakes:
    """Makes and maintains this peer's contacts."""

    def __init__(
        self,
        core: Core,
        config: HandshakeConfig,
        own: SignedRecord,
        known: SharedMap[PeerId, KnownPeer],
        wants_stream: Callable[[KnownPeer], bool],
    ) -> None:
        self._core = core
        self._config = config
        self.own_record = own
        self.keys = NodeKeys(core)
        self.known = known
        self._checking: BoundedMap[Token, tuple[PeerId, SignedRecord, PeerRecord]] = BoundedMap(
            config.contact_count_max
        )
        self._wanted: dict[PeerId, MonotonicUs] = {}
        self.change_count = 0
        """Increases whenever a contact is added, removed or changes state."""
        self._checked_version: tuple[int, int] | None = None
        self._seen_return_count = 0
        self._soon_at = self._rest_at = MonotonicUs(0)
        self.wants_stream = wants_stream
        """Whether to keep a stream to a contact. Replication supplies this."""
        self.sought: BoundedMap[PeerId, None] = BoundedMap(SOUGHT_COUNT_MAX)
        """Peers that may hold data that this node lacks. Each is dialled until a stream opens."""
        self.mentioned: BoundedMap[PeerId, int] = BoundedMap(SOUGHT_COUNT_MAX)
        """When gossip or discovery last named each peer that has not been reached since."""
        self.searches: Backoff[bytes] = Backoff(
            config.redial_interval_us,
            config.search_interval_max_us,
            config.contact_count_max,
            Stream(core.own.peer, "searches"),
        )
        """Backoff for DHT searches, on the timeout clock: by peer id for a lookup, or by a DHT's
        tag for rejoining it."""

    @property
    def deadline(self) -> MonotonicUs:
        """When the next upkeep pass is due. It is later if nothing is missing or changed."""
        return self._rest_at if self._checked_version == self._version else self._soon_at

    @property
    def is_alone(self) -> bool:
        """Whether this node has no reached, live contact."""
        return not any(each.is_reached and not each.is_dead for _, each in self.known.items())

    @property
    def incomplete(self) -> list[KnownPeer]:
        """Contacts that were reached and whose peer record has not arrived."""
        return [each for _, each in self.known.items() if each.is_reached and not each.record]

    def overdue_contact(self, now: Now) -> PeerId | None:
        """A contact whose peer record is overdue, with backoff per contact.

        A relay on the path may have let only the handshake pass. A record that is merely still in
        flight, as many are during a join, does not count.
        """
        overdue_at = now.monotonic_us - self._stretched(self._config.redial_interval_us)
        for each in self.incomplete:
            is_overdue = each.missed_at is not None and each.missed_at <= overdue_at
            if is_overdue and each.should_greet_signed_address(self._config, now):
                return each.peer
        return None

    @property
    def _version(self) -> tuple[int, int]:
        return self.change_count, self._core.trust.version

    def _stretched(self, timeout_us: int) -> int:
        """The timeout, lengthened while this node is overloaded."""
        return timeout_us * self._core.timeout_clock.stretch

    # Greetings.

    def greeted(self, event: Greeted, now: Now) -> Effects:
        """Admits or refuses a greeting. Its records must already be in the trust state."""
        found = self._parse_node_record(event.untrusted_records)
        if found is None:
            return [RefuseContact(event.conversation)]
        record, record_id = found
        if self._core.trust.signed(record_id) is None:
            is_whole = len(event.untrusted_records) > 1
            return [(RefuseContact if is_whole else WantChain)(event.conversation)]
        chain = self._core.live_chain(record_id, now)
        if chain is None or chain.kind != "node" or chain.identity == self._core.own.inception:
            return [RefuseContact(event.conversation)]
        peer = peer_id(chain.identity, chain.org)
        self._remember(peer, chain, event.endpoint, record.datagram_key)
        return [
            AdmitContact(event.conversation, peer, chain.org, event.endpoint, record.datagram_key)
        ]

    def _parse_node_record(self, untrusted: Sequence[bytes]) -> tuple[NodeRecord, RecordId] | None:
        try:
            signed = parse_untrusted(untrusted[0]) if untrusted else None
        except MalformedFrame:
            return None
        if signed is None or not isinstance(signed.record, NodeRecord):
            return None
        return signed.record, signed.id

    def _remember(
        self, peer: PeerId, chain: Chain, endpoint: Endpoint, datagram_key: bytes
    ) -> None:
        """Adds or updates a contact from a greeting.

        Anyone can present a record, so a known contact's address and liveness change only in
        `reached`.
        """
        known = self.known.get(peer)
        if known is None:
            known = KnownPeer(peer, chain, interned(endpoint), datagram_key)
            self.known.put(chain.org, peer, known)
        self.change_count += 1
        known.chain, known.datagram_key = chain, datagram_key
        self._core.contacts.regions.put(peer, chain.region)
        self._core.update_region(Inception(chain.identity), chain.org)

    def reached(self, peer: PeerId, endpoint: Endpoint, now: Now) -> Effects:
        """Records a successful handshake, and sends this node's peer record.

        The contact does the same, so its record is requested only if the next upkeep pass finds it
        missing.
        """
        known = self.known.get(peer)
        if known is None:
            return []
        # A contact that was reached before but never sent its record stays overdue.
        if known.record is not None or not known.is_reached:
            known.missed_at = None
        known.is_reached, known.is_dead, known.endpoint = True, False, interned(endpoint)
        known.dialled_at, known.redial_wait_us = None, 0
        known.redial_count, known.astray_at = 0, None
        known.reached_at = now.monotonic_us
        self.searches.end(peer)
        self.mentioned.pop(peer)
        self.change_count += 1
        self._arm(now)
        return self._introduce_to(peer)

    def _introduce_to(self, peer: PeerId) -> Effects:
        return [SendDatagram(peer, INTRODUCTION, self.own_record.to_bytes())]

    def _ask(self, known: KnownPeer, now: Now) -> Effects:
        """Requests the peer record if it is missing and a retry is due."""
        if known.record is not None or not self._is_due(known, now):
            return []
        known.tried_at = now.monotonic_us
        return [SendDatagram(known.peer, INTRODUCTION_WANTED, b"")]

    def announce(self, record: SignedRecord) -> Effects:
        """Sends this node's new peer record to every reached contact."""
        self.own_record = record
        reached = [peer for peer, known in self.known.items() if known.is_reached]
        return [effect for peer in reached for effect in self._introduce_to(peer)]

    def wanted(self, sender: PeerId) -> Effects:
        """Answers a contact's request for this node's peer record."""
        return self._introduce_to(sender)

    # Peer records.

    def introduced(self, sender: PeerId, untrusted: bytes) -> Verify | None:
        """Requests verification of a contact's peer record with its node key, if it is newer."""
        known = self.known.get(sender)
        if known is None:
            return None
        try:
            signed = SignedRecord.from_bytes_untrusted(untrusted)
            opened = open_untrusted(signed)
        except MalformedFrame:
            return None
        record = opened.record
        if not isinstance(record, PeerRecord) or record.inception != known.chain.identity:
            return None
        if known.record is not None and known.record.sequence >= record.sequence:
            return None
        token = self._core.tokens.fresh()
        self._checking.put(token, (sender, signed, record))
        key = known.chain.key
        check = Check(key.algorithm, key.octets, PeerRecord.LABEL, opened.digest, signed.signature)
        return Verify(token, (check,))

    def verified(self, token: Token, *, is_valid: bool) -> KnownPeer | None:
        """Stores a peer record that verified and returns its contact, or else None."""
        checked = self._checking.pop(token)
        if checked is None or not is_valid:
            return None
        sender, signed, record = checked
        known = self.known.get(sender)
        if known is None:
            return None
        known.record, known.signed = interned(record), interned(signed)
        known.missed_at = None
        self.change_count += 1
        self._wanted.pop(sender, None)
        return known

    def contact(self, peer: PeerId) -> Contact | None:
        """The peer as a discovery contact, if it is reached, alive and has a peer record."""
        known = self.known.get(peer)
        if known is None or known.record is None or known.is_dead or not known.is_reached:
            return None
        return self.contact_of(known)

    def contact_of(self, known: KnownPeer) -> Contact:
        """Converts a contact for discovery. The address where it was reached is listed first."""
        assert known.record is not None
        endpoint, first = known.endpoint, known.record.addresses[0]
        listens = (each for each in known.record.addresses if each.host == endpoint.host)
        tls_port = next(listens, first).tls_port
        reached = Address(endpoint.host, endpoint.port, tls_port)
        others = tuple(address for address in known.record.addresses if address != reached)
        addresses = (reached, *others)[:ADDRESSES_MAX]
        return interned(Contact(known.peer, known.chain.org, addresses, known.record.sequence))

    def member_of(self, known: KnownPeer) -> Introduction:
        """Converts a contact for membership, using its newest record."""
        key, leaf = known.chain.key, self._core.trust.recalled(known.chain.leaf)
        record = None if leaf is None else leaf.record
        place = Place(known.chain.region)
        if isinstance(record, NodeRecord):
            place = Place.of(record.region, record.cell)
        member = Introduction(known.peer, key.algorithm, key.octets, known.chain.org, place)
        return interned(member)

    # Streams.

    def stream_wanted(self, known: KnownPeer, now: Now) -> Effects:
        """Opens a stream if one is wanted and missing, and it is this side's turn to dial."""
        if known.record is None:
            return []
        is_there = known.peer in self._core.connected
        is_wanted = known.peer in self.sought or self.wants_stream(known)
        if is_there or known.is_dead or not is_wanted:
            known.missed_at = None
            return []
        known.missed_at = known.missed_at or now.monotonic_us
        if self._core.budgets.is_shunned(known.peer, now.monotonic_us):
            return []
        missed_us = now.monotonic_us - known.missed_at
        reverse_after_us = self._stretched(self._config.reverse_dial_after_us)
        if self._core.own.peer > known.peer and missed_us < reverse_after_us:
            return []
        if not self._is_due(known, now):
            return []
        known.tried_at = now.monotonic_us
        return [self.open_stream(known)]

    def _is_due(self, known: KnownPeer, now: Now) -> bool:
        """Whether to retry for a contact's missing record or stream.

        Retries slow down the longer it is missing, because the contact may be overloaded.
        """
        known.missed_at = known.missed_at or now.monotonic_us
        missed_us = now.monotonic_us - known.missed_at
        wait_us = min(missed_us // TRY_WAIT_DIVISOR, self._config.redial_interval_max_us)
        return known.tried_at is None or now.monotonic_us - known.tried_at >= wait_us

    def open_again(self, known: KnownPeer, now: Now) -> Effects:
        """Reopens the stream of an idle link, at most once per `repeat_interval_us`.

        The limit stops a peer from forcing constant handshakes. An honest peer asks again.
        """
        tried_at, least_us = known.tried_at, self._config.repeat_interval_us
        if tried_at is not None and now.monotonic_us - tried_at < least_us:
            return []
        known.tried_at = now.monotonic_us
        return [self.open_stream(known)]

    def test_link(self, peer: PeerId) -> Effects:
        """Probes an idle link, which would not otherwise notice that its peer died or restarted."""
        return [TryStream(peer)] if peer in self._core.connected else []

    def open_stream(self, known: KnownPeer) -> OpenStream:
        """The effect that opens a stream to a contact, which must have a peer record."""
        port = self.contact_of(known).addresses[0].tls_port
        return OpenStream(known.peer, known.chain.identity, known.endpoint.host, port)

    # Handshakes that discovery requests.

    def introduce(self, peer: PeerId, address: Address, now: Now) -> KnownPeer | Effects:
        """Returns the contact if it is complete, and otherwise greets the address."""
        known = self.known.get(peer)
        is_met = known is not None and known.record is not None and known.is_reached
        if known is not None and is_met and not self._may_be_at(address.host, known, now):
            return known
        self.mentioned.put(peer, now.monotonic_us)
        timeout_us = self._stretched(self._config.introduce_timeout_us)
        self._wanted[peer] = MonotonicUs(now.monotonic_us + timeout_us)
        self._arm(now)
        return [Dial(Endpoint(address.host, address.udp_port), address.tls_port)]

    def should_relocate(self, peer: PeerId, now: Now) -> bool:
        """Whether to ask others for the address of a contact that only they can reach."""
        known = self.known.get(peer)
        return known is not None and known.should_relocate(self._config, now)

    def _may_be_at(self, host: str, known: KnownPeer, now: Now) -> bool:
        is_astray = known.is_astray(self._config.redial_interval_max_us, now)
        return is_astray and known.endpoint.host != host

    # Upkeep.

    def mark_dead(self, peer: PeerId) -> None:
        """Marks a contact that membership declared dead."""
        known = self.known.get(peer)
        if known is not None:
            known.is_dead = True
            self.change_count += 1

    def may_be_gone(self, peer: PeerId, now: Now) -> None:
        """Marks a contact that left a super-peer ring as unreached, and redials it after a wait."""
        known = self.known.get(peer)
        if known is not None:
            known.is_reached, known.dialled_at = False, now.monotonic_us
            known.redial_wait_us = self._config.redial_interval_us
            known.redial_count = 0
            self.change_count += 1

    def may_have_restarted(self, peer: PeerId) -> None:
        """Marks an unmonitored contact whose stream broke, to be greeted until it answers."""
        known = self.known.get(peer)
        if known is not None:
            known.is_reached, known.dialled_at, known.redial_wait_us = False, None, 0
            self.change_count += 1

    def mark_alive(self, peer: PeerId) -> KnownPeer | None:
        """Marks a contact that membership reports alive."""
        known = self.known.get(peer)
        if known is not None:
            known.is_dead, known.dialled_at, known.redial_wait_us = False, None, 0
            self.change_count += 1
        return known

    def retire(self, peer: PeerId) -> None:
        """Removes a contact whose record expired or was revoked, or that never answered."""
        self.known.pop(peer)
        self.change_count += 1

    def _arm(self, now: Now) -> None:
        """Schedules an upkeep pass within `repeat_interval_us`, to check on a pending attempt."""
        self._checked_version = None
        self._core.timers.reschedule_all()
        if self._soon_at <= now.monotonic_us:
            self._soon_at = MonotonicUs(now.monotonic_us + self._config.repeat_interval_us)

    def ticked(self, now: Now) -> tuple[Effects, list[PeerId], list[KnownPeer]]:
        """Runs upkeep. Returns effects, peers whose handshake timed out, and expired contacts."""
        if self._seen_return_count != self._core.freshness.return_count:
            self._seen_return_count = self._core.freshness.return_count
            self._redial_lost(now)
        if now.monotonic_us < self.deadline:
            return [], [], []
        interval_us = self._stretched(self._config.repeat_interval_us)
        self._soon_at = MonotonicUs(now.monotonic_us + interval_us)
        effects: Effects = []
        ended: list[KnownPeer] = []
        for peer, known in self.known.items():
            if self._has_ended(known, now):
                ended.append(known)
            elif self._never_answered(known, now):
                self.retire(peer)
            else:
                effects += self._maintain(known, now)
        late = [peer for peer, at in self._wanted.items() if at <= now.monotonic_us]
        for peer in late:
            del self._wanted[peer]
        self._checked_version = None if self._wanted else self._version
        dues = (self._next_upkeep_at(known, now) for _, known in self.known.items())
        rest_at = min(dues, default=now.monotonic_us + self._config.rest_interval_us)
        self._rest_at = MonotonicUs(max(rest_at, self._soon_at))
        return effects, late, ended

    def _redial_lost(self, now: Now) -> None:
        """Greets lost contacts once without their backoff, because a partition may have healed."""
        recent_at = now.monotonic_us - self._config.redial_interval_us
        for _, known in self.known.items():
            if known.record and known.dialled_at is not None and known.dialled_at < recent_at:
                known.dialled_at = None
                self._arm(now)

    def _next_upkeep_at(self, known: KnownPeer, now: Now) -> int:
        """When this contact next needs upkeep, unless something changes first."""
        now_us = now.monotonic_us
        if known.is_dead or not known.is_reached:
            return (known.dialled_at or now_us) + known.redial_wait_us
        if known.record is None or known.missed_at is not None:
            return now_us + self._config.repeat_interval_us
        ends_ms = self._core.trust.accepted_until_ms(known.chain)
        ends_in_us = (ends_ms + 1) * MILLISECOND_US - now.wall_us
        return now_us + min(self._config.rest_interval_us, max(0, ends_in_us))

    def _has_ended(self, known: KnownPeer, now: Now) -> bool:
        if self._core.live_chain(known.chain.leaf, now) is not None:
            return False
        newest = self._core.trust.node_chain(Inception(known.chain.identity))
        if newest is None or self._core.live_chain(newest.leaf, now) is None:
            return True
        known.chain = newest
        return False

    def _never_answered(self, known: KnownPeer, now: Now) -> bool:
        """Whether the contact never answered. Anyone can present a record from any address."""
        if known.is_reached or known.record is not None or known.dialled_at is None:
            return False
        is_last = known.redial_wait_us >= self._config.redial_interval_max_us
        return is_last and now.monotonic_us - known.dialled_at >= known.redial_wait_us

    def _maintain(self, known: KnownPeer, now: Now) -> Effects:
        homed: Effects = []
        if not known.is_at_signed_address and known.should_greet_signed_address(self._config, now):
            # Dial the contact's signed addresses, to bypass an attacker that relays its traffic.
            # A contact behind a NAT does not answer there, and keeps its current address.
            homed = [Dial(at) for at in known.signed_endpoints]
        if known.is_dead or not known.is_reached:
            return [*homed, *known.redialled(self._config, now)]
        if known.record is None:
            return self._ask(known, now)
        return [*homed, *self.stream_wanted(known, now)]


def home_of(contacts: SharedMap[PeerId, KnownPeer], peer: PeerId) -> Home | None:
    """The organisation and subnet whose rate limits a contact shares.

    None before a handshake succeeds, because anybody can present its record from another subnet.
    """
    known = contacts.get(peer)
    if known is None or not known.is_greeted:
        return None
    return Home(known.chain.org, subnet_of(known.endpoint.host))


def own_member(own: OwnNode) -> Introduction:
    """This node as a member, with its current signing key."""
    place = Place.of(own.region, own.cell)
    return Introduction(own.peer, own.key.algorithm, own.key.octets, own.org, place)


class NodeKeys:
    """Discovery's `KeyBook`, which knows only nodes with a currently valid chain."""

    def __init__(self, core: Core) -> None:
        self._core = core

    def _chain(self, inception: Inception) -> Chain | None:
        chain = self._core.trust.node_chain(inception)
        if chain is None or self._core.now is None:
            return None
        return self._core.live_chain(chain.leaf, self._core.now)

    def signing_key(self, inception: Inception) -> tuple[int, bytes] | None:
        """The algorithm and public key with which the node currently signs."""
        chain = self._chain(inception)
        return (chain.key.algorithm, chain.key.octets) if chain else None

    def org_of(self, inception: Inception) -> Inception | None:
        """The organisation in the node's verified record."""
        chain = self._chain(inception)
        return chain.org if chain else None
