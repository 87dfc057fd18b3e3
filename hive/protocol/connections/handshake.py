"""Turns an address into an authenticated contact, and a contact into a stream.

A greeting carries a node record, whose chain must be valid and unrevoked. Both sides then exchange
signed peer records with their addresses, and membership and discovery learn of the contact. The
smaller peer id dials; the other side dials if that takes too long, as behind NAT.

Dead contacts, and unmonitored ones whose stream broke, are greeted again with backoff so that a
healed partition is noticed. A contact reached at an address that it did not sign is also greeted at
its signed address, so that a relay cannot stay in the path.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from hive.errors import ConfigError, MalformedFrame
from hive.protocol.core import Core, Effects, OwnNode
from hive.protocol.discovery.contact import ADDRESSES_MAX, Address, Contact, subnet_of
from hive.protocol.discovery.records import PeerRecord, SignedRecord, open_untrusted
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
    WantChain,
)
from hive.protocol.limits.backoff import Backoff
from hive.protocol.limits.bounded import BoundedMap, SharedMap
from hive.protocol.limits.rate_limits import Home
from hive.protocol.machine import Check, Token, Verify
from hive.protocol.membership.events import Introduction
from hive.protocol.membership.place import Place
from hive.trust.chain import Chain
from hive.trust.envelope import parse_untrusted
from hive.trust.records import NodeRecord
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now
from hive.wire.ids import Inception, PeerId, RecordId, peer_id
from hive.wire.interning import interned
from hive.wire.randomness import Stream

FORGIVEN_MULTIPLE: Final = 4
"""Who needed no greeting at home for so many of the last waits has the shortest again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HandshakeConfig:
    """How persistently contacts are made."""

    contact_count_max: int = 4_096
    """Contacts remembered; the organisation with most of them loses its oldest first."""
    repeat_interval_us: int = SECOND_US
    """Between two tries for a missing peer record or stream."""
    rest_interval_us: int = 10 * SECOND_US
    """Between two looks at contacts while nothing is missing and nothing changes. Less finds
    records that ended sooner; each look costs some microseconds a contact. 1–60 s."""
    redial_interval_us: int = 5 * SECOND_US
    """Between the first two greetings of a contact believed dead; each wait is twice the one
    before, so that a partition is noticed to have healed within its own length. 1–30 s."""
    redial_interval_max_us: int = 60 * SECOND_US
    """Where it ends. Less finds who was away for long sooner; each greeting costs 1,200 B."""
    search_interval_max_us: int = 300 * SECOND_US
    """Longest pause between two searches for a peer that others speak of and that was not found:
    the first is `redial_interval_us`, each twice the one before. Less finds sooner who was hidden
    for long; each search is a hundred questions to others, who may be too busy. 30–3,600 s."""
    bootstrap_interval_us: int = 15 * SECOND_US
    """Between two greetings of a bootstrap address at which nobody is reached. Less finds the other
    side of a healed partition sooner, and costs 1,200 B each. 5–60 s."""
    bootstrap_rest_us: int = 60 * SECOND_US
    """Until the next look whether one is lost, where none was. 15–300 s."""
    reverse_dial_after_us: int = 3 * SECOND_US
    """The one with the larger peer id dials where no stream came so long: the other may be unable
    to reach it behind its NAT. Less makes two streams at once likelier."""
    homing_interval_max_us: int = 3_600 * SECOND_US
    """Longest wait between two greetings of a contact where its record says that it listens, while
    it was reached elsewhere: the first is `redial_interval_us`, each twice the one before. Less
    ends sooner what a relay on the path began; more spares who knows peers behind NATs 5 kB each
    time. 60–86,400 s."""
    introduce_timeout_us: int = 3 * SECOND_US
    """After this long a pointer that discovery wants introduced counts as unreachable."""

    def __post_init__(self) -> None:
        if min(self.contact_count_max, self.repeat_interval_us, self.redial_interval_us) < 1:
            raise ConfigError("handshake limits and intervals must be positive")
        if self.rest_interval_us < self.repeat_interval_us:
            raise ConfigError("rest_interval_us must not be below repeat_interval_us")
        longest = self.redial_interval_max_us, self.homing_interval_max_us
        if min(*longest, self.search_interval_max_us) < self.redial_interval_us:
            raise ConfigError("the longest intervals must not be below redial_interval_us")


@dataclass(slots=True)
class KnownPeer:
    """One contact: who it is, where it was reached, and what it says of itself."""

    peer: PeerId
    chain: Chain
    endpoint: Endpoint
    datagram_key: bytes
    is_reached: bool = False
    version: int = 0
    """Of the protocol, as agreed when it was first reached; 0 before."""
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
    def homes(self) -> list[Endpoint]:
        """Where it says that it listens."""
        listed = self.record.addresses if self.record is not None else ()
        return [Endpoint(each.host, each.udp_port) for each in listed]

    @property
    def is_at_home(self) -> bool:
        """Whether it was reached where it says, or says nothing."""
        listed = self.record.addresses if self.record is not None else ()
        reached = (self.endpoint.host, self.endpoint.port)
        return not listed or any((each.host, each.udp_port) == reached for each in listed)

    @property
    def endpoints(self) -> tuple[Endpoint, ...]:
        """Where it was reached, then everywhere else that it says it listens."""
        return tuple(dict.fromkeys((self.endpoint, *self.homes)))

    @property
    def doors(self) -> tuple[Endpoint, ...]:
        """The same, and where it accepts streams: an invite does not tell one from the other."""
        listed = self.record.addresses if self.record is not None else ()
        return *self.endpoints, *(Endpoint(each.host, each.tls_port) for each in listed)

    def is_missed_at_home(self, config: HandshakeConfig, now: Now) -> bool:
        """Whether it is time to greet it at home; each wait is twice the one before."""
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
        """Whether others said within that time that they reach it, and we did not."""
        return self.astray_at is not None and now.monotonic_us - self.astray_at < within_us

    def is_sought_anew(self, config: HandshakeConfig, now: Now) -> bool:
        """Others reach it and we do not: they are asked where it is. Two that moved at once tell
        each other nothing; where a firewall is between, each wait is twice the one before."""
        if self.is_astray(self.astray_wait_us, now):
            return False
        is_lasting = self.is_astray(4 * self.astray_wait_us, now)
        shortest_us = config.redial_interval_max_us
        self.astray_wait_us = 2 * self.astray_wait_us if is_lasting else shortest_us
        self.astray_at = now.monotonic_us
        return True

    def redialled(self, config: HandshakeConfig, now: Now) -> list[Dial]:
        """A greeting of one that is dead or was never reached, where its wait is over."""
        if self.dialled_at is not None and now.monotonic_us - self.dialled_at < self.redial_wait_us:
            return []
        self.dialled_at = now.monotonic_us
        longer_us = max(config.redial_interval_us, 2 * self.redial_wait_us)
        self.redial_wait_us = min(longer_us, config.redial_interval_max_us)
        endpoints = self.endpoints  # in turn: of several interfaces one may be down
        self.redial_count += 1
        return [Dial(endpoints[(self.redial_count - 1) % len(endpoints)])]


SOUGHT_COUNT_MAX: Final = 256
TRY_WAIT_DIVISOR: Final = 4
"""Between two tries for a stream or a record goes this part of the time for which it is missing."""


class Handshakes:
    """The part of a peer that makes contacts."""

    def __init__(
        self,
        core: Core,
        config: HandshakeConfig,
        own: SignedRecord,
        known: SharedMap[PeerId, KnownPeer],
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
        """Grows with every contact that comes, goes, or stands otherwise than before."""
        self._looked_at: tuple[int, int] | None = None
        self._soon_at = self._rest_at = MonotonicUs(0)
        self.wants_stream: Callable[[KnownPeer], bool] = lambda known: True
        """With which complete contacts streams are kept; who replicates says so."""
        self.sought: BoundedMap[PeerId, None] = BoundedMap(SOUGHT_COUNT_MAX)
        """Peers that may have what is lacking here: a stream is wanted until there was one."""
        self.searches: Backoff[bytes] = Backoff(
            config.redial_interval_us,
            config.search_interval_max_us,
            config.contact_count_max,
            Stream(core.own.peer, "searches"),
        )
        """Peers that others speak of and who were sought; under a set's tag, our place in it."""
        core.budgets.home_of = self.home_of

    @property
    def deadline(self) -> MonotonicUs:
        """When contacts are looked after next: late where nothing is missing or changed."""
        return self._rest_at if self._looked_at == self._standing else self._soon_at

    @property
    def is_alone(self) -> bool:
        """Whether nobody lives whom this node reached."""
        return not any(each.is_reached and not each.is_dead for _, each in self.known.items())

    @property
    def incomplete(self) -> list[KnownPeer]:
        """Contacts that were reached and whose peer record has not arrived."""
        return [each for _, each in self.known.items() if each.is_reached and not each.record]

    def mute(self, now: Now) -> PeerId | None:
        """A contact whose peer record is overdue, with backoff per contact.

        A relay on the path may have let only the handshake pass. A record that is merely still in
        flight, as many are during a join, does not count.
        """
        overdue_at = now.monotonic_us - self._config.redial_interval_us
        for each in self.incomplete:
            is_overdue = each.missed_at is not None and each.missed_at <= overdue_at
            if is_overdue and each.is_missed_at_home(self._config, now):
                return each.peer
        return None

    @property
    def _standing(self) -> tuple[int, int]:
        return self.change_count, self._core.trust.version

    def home_of(self, peer: PeerId) -> Home | None:
        """With whom a contact pays: its organisation, and the subnet where it was reached. Before
        that anybody may have shown its record, from a subnet that others use up."""
        known = self.known.get(peer)
        if known is None or not known.version:
            return None
        return Home(known.chain.org, subnet_of(known.endpoint.host))

    # Greetings.

    def greeted(self, event: Greeted, now: Now) -> Effects:
        """Judges a node record; its chain has been taken into the trust state before."""
        found = self._node_behind(event.untrusted_records)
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

    def _node_behind(self, untrusted: Sequence[bytes]) -> tuple[NodeRecord, RecordId] | None:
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
        """Anybody can show a record: where a known contact is, and that it lives, is believed once
        it was reached."""
        known = self.known.get(peer)
        if known is None:
            known = KnownPeer(peer, chain, interned(endpoint), datagram_key)
            self.known.put(chain.org, peer, known)
        self.change_count += 1
        known.chain, known.datagram_key = chain, datagram_key
        self._core.contacts.regions.put(peer, chain.region)
        self._core.update_region(Inception(chain.identity), chain.org)

    def reached(self, peer: PeerId, endpoint: Endpoint, now: Now) -> Effects:
        """Datagrams flow: send our peer record. The contact does the same, so its record is
        requested only if it is still missing at the next upkeep."""
        known = self.known.get(peer)
        if known is None:
            return []
        if known.record is not None or not known.is_reached:  # else it was silent all the while
            known.missed_at = None
        known.is_reached, known.is_dead, known.endpoint = True, False, interned(endpoint)
        known.dialled_at, known.redial_wait_us = None, 0
        known.redial_count, known.astray_at = 0, None
        self.searches.end(peer)
        self.change_count += 1
        self._arm(now)
        return self._introduce_to(peer)

    def _introduce_to(self, peer: PeerId) -> Effects:
        return [SendDatagram(peer, INTRODUCTION, self.own_record.to_bytes())]

    def _ask(self, known: KnownPeer, now: Now) -> Effects:
        """Asks for the peer record where it is missing and it is time to."""
        if known.record is not None or not self._is_due(known, now):
            return []
        known.tried_at = now.monotonic_us
        return [SendDatagram(known.peer, INTRODUCTION_WANTED, b"")]

    def announce(self, record: SignedRecord) -> Effects:
        """We listen elsewhere from now on: whoever is reached hears of it at once."""
        self.own_record = record
        reached = [peer for peer, known in self.known.items() if known.is_reached]
        return [effect for peer in reached for effect in self._introduce_to(peer)]

    def wanted(self, sender: PeerId) -> Effects:
        """A contact asks where we listen."""
        return self._introduce_to(sender)

    # Peer records.

    def introduced(self, sender: PeerId, untrusted: bytes) -> Effects:
        """A contact's own peer record, to be verified with its node key."""
        known = self.known.get(sender)
        if known is None:
            return []
        try:
            signed = SignedRecord.from_bytes_untrusted(untrusted)
            opened = open_untrusted(signed)
        except MalformedFrame:
            return []
        record = opened.record
        if not isinstance(record, PeerRecord) or record.inception != known.chain.identity:
            return []
        if known.record is not None and known.record.sequence >= record.sequence:
            return []
        token = self._core.tokens.fresh()
        self._checking.put(token, (sender, signed, record))
        key = known.chain.key
        check = Check(key.algorithm, key.octets, PeerRecord.LABEL, opened.digest, signed.signature)
        return [Verify(self._core.tokens.route("introduction", token), (check,))]

    def verified(self, token: Token, *, is_valid: bool) -> KnownPeer | None:
        """The complete contact, where its peer record is genuine."""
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
        """The complete contact of that id, while it lives as far as is known."""
        known = self.known.get(peer)
        if known is None or known.record is None or known.is_dead or not known.is_reached:
            return None
        return self.contact_of(known)

    def contact_of(self, known: KnownPeer) -> Contact:
        """The contact as discovery keeps it: the address that was reached comes first."""
        assert known.record is not None
        endpoint, first = known.endpoint, known.record.addresses[0]
        listens = (each for each in known.record.addresses if each.host == endpoint.host)
        tls_port = next(listens, first).tls_port
        reached = Address(endpoint.host, endpoint.port, tls_port)
        others = tuple(address for address in known.record.addresses if address != reached)
        addresses = (reached, *others)[:ADDRESSES_MAX]
        return interned(Contact(known.peer, known.chain.org, addresses, known.record.sequence))

    def member_of(self, known: KnownPeer) -> Introduction:
        """The contact as membership knows it, by its newest record."""
        key, leaf = known.chain.key, self._core.trust.recalled(known.chain.leaf)
        record = None if leaf is None else leaf.record
        place = Place(known.chain.region)
        if isinstance(record, NodeRecord):
            place = Place.of(record.region, record.cell)
        member = Introduction(known.peer, key.algorithm, key.octets, known.chain.org, place)
        return interned(member)

    # Streams.

    def stream_wanted(self, known: KnownPeer, now: Now) -> Effects:
        """Opens the stream where none is there and it is ours to open, or nobody else does."""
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
        if self._core.own.peer > known.peer and missed_us < self._config.reverse_dial_after_us:
            return []
        if not self._is_due(known, now):
            return []
        known.tried_at = now.monotonic_us
        return [self.open_stream(known)]

    def _is_due(self, known: KnownPeer, now: Now) -> bool:
        """Whether to try again for what a contact lacks, record or stream: the longer it is
        missing, the rarer, as the other side may be too busy to answer."""
        known.missed_at = known.missed_at or now.monotonic_us
        missed_us = now.monotonic_us - known.missed_at
        wait_us = min(missed_us // TRY_WAIT_DIVISOR, self._config.redial_interval_max_us)
        return known.tried_at is None or now.monotonic_us - known.tried_at >= wait_us

    def open_again(self, known: KnownPeer, now: Now) -> Effects:
        """A stream for a link that rests. Whoever has it rest and asks for it without end costs a
        handshake a second: who asks in earnest asks again."""
        tried_at, least_us = known.tried_at, self._config.repeat_interval_us
        if tried_at is not None and now.monotonic_us - tried_at < least_us:
            return []
        known.tried_at = now.monotonic_us
        return [self.open_stream(known)]

    def open_stream(self, known: KnownPeer) -> OpenStream:
        """A stream to a complete contact, where it listens now."""
        port = self.contact_of(known).addresses[0].tls_port
        return OpenStream(known.peer, known.chain.identity, known.endpoint.host, port)

    # Discovery asks for introductions.

    def introduce(self, peer: PeerId, address: Address, now: Now) -> KnownPeer | Effects:
        """The complete contact at once, or a greeting on its way."""
        known = self.known.get(peer)
        is_met = known is not None and known.record is not None and known.is_reached
        if known is not None and is_met and not self._may_be_at(address.host, known, now):
            return known
        self._wanted[peer] = MonotonicUs(now.monotonic_us + self._config.introduce_timeout_us)
        self._arm(now)
        return [Dial(Endpoint(address.host, address.udp_port))]

    def is_sought_anew(self, peer: PeerId, now: Now) -> bool:
        """Others reach a contact and we do not: whether they are asked where it is."""
        known = self.known.get(peer)
        return known is not None and known.is_sought_anew(self._config, now)

    def _may_be_at(self, host: str, known: KnownPeer, now: Now) -> bool:
        is_astray = known.is_astray(self._config.redial_interval_max_us, now)
        return is_astray and known.endpoint.host != host

    # Upkeep.

    def died(self, peer: PeerId) -> None:
        """Membership gave the contact up."""
        known = self.known.get(peer)
        if known is not None:
            known.is_dead = True
            self.change_count += 1

    def may_be_gone(self, peer: PeerId, now: Now) -> None:
        """It left a ring, or everything: in a while, when that is over, it is greeted again."""
        known = self.known.get(peer)
        if known is not None:
            known.is_reached, known.dialled_at = False, now.monotonic_us
            known.redial_wait_us = self._config.redial_interval_us
            self.change_count += 1

    def may_have_restarted(self, peer: PeerId) -> None:
        """Nobody watches it and its stream broke: it is greeted at once and until it answers."""
        known = self.known.get(peer)
        if known is not None:
            known.is_reached, known.dialled_at, known.redial_wait_us = False, None, 0
            self.change_count += 1

    def lives(self, peer: PeerId) -> KnownPeer | None:
        """Membership says that the contact lives."""
        known = self.known.get(peer)
        if known is not None:
            known.is_dead, known.dialled_at, known.redial_wait_us = False, None, 0
            self.change_count += 1
        return known

    def retire(self, peer: PeerId) -> None:
        """The contact's record ended or was revoked, or it was never there."""
        self.known.pop(peer)
        self.change_count += 1

    def _arm(self, now: Now) -> None:
        """Something is under way: it is looked after when it has had its time."""
        self._looked_at = None
        if self._soon_at <= now.monotonic_us:
            self._soon_at = MonotonicUs(now.monotonic_us + self._config.repeat_interval_us)

    def ticked(self, now: Now) -> tuple[Effects, list[PeerId], list[KnownPeer]]:
        """Upkeep; also names peers unreachable for discovery, and contacts whose records ended."""
        if now.monotonic_us < self.deadline:
            return [], [], []
        self._soon_at = MonotonicUs(now.monotonic_us + self._config.repeat_interval_us)
        effects: Effects = []
        ended: list[KnownPeer] = []
        for peer, known in self.known.items():
            if self._has_ended(known, now):
                ended.append(known)
            elif self._was_only_shown(known, now):
                self.retire(peer)
            else:
                effects += self._look_after(known, now)
        late = [peer for peer, at in self._wanted.items() if at <= now.monotonic_us]
        for peer in late:
            del self._wanted[peer]
        self._looked_at = None if self._wanted else self._standing
        dues = (self._due_of(known, now) for _, known in self.known.items())
        rest_at = min(dues, default=now.monotonic_us + self._config.rest_interval_us)
        self._rest_at = MonotonicUs(max(rest_at, self._soon_at))
        return effects, late, ended

    def _due_of(self, known: KnownPeer, now: Now) -> int:
        """When this contact wants a look, if nothing changes before."""
        now_us = now.monotonic_us
        if known.is_dead or not known.is_reached:
            return (known.dialled_at or now_us) + known.redial_wait_us
        if known.record is None or known.missed_at is not None:
            return now_us + self._config.repeat_interval_us
        ends_in_us = (known.chain.not_after_ms + 1) * MILLISECOND_US - now.wall_us
        return now_us + min(self._config.rest_interval_us, max(0, ends_in_us))

    def _has_ended(self, known: KnownPeer, now: Now) -> bool:
        if self._core.live_chain(known.chain.leaf, now) is not None:
            return False
        newest = self._core.trust.node_chain(Inception(known.chain.identity))
        if newest is None or self._core.live_chain(newest.leaf, now) is None:
            return True
        known.chain = newest
        return False

    def _was_only_shown(self, known: KnownPeer, now: Now) -> bool:
        """Anybody can show a record at any address; who never answered there is called no more."""
        if known.is_reached or known.record is not None or known.dialled_at is None:
            return False
        is_last = known.redial_wait_us >= self._config.redial_interval_max_us
        return is_last and now.monotonic_us - known.dialled_at >= known.redial_wait_us

    def _look_after(self, known: KnownPeer, now: Now) -> Effects:
        homed: Effects = []
        if not known.is_at_home and known.is_missed_at_home(self._config, now):
            # Behind a NAT nobody answers there; behind a relay the contact itself does.
            homed = [Dial(at) for at in known.homes]
        if known.is_dead or not known.is_reached:
            return [*homed, *known.redialled(self._config, now)]
        if known.record is None:
            return self._ask(known, now)
        return [*homed, *self.stream_wanted(known, now)]


def own_member(own: OwnNode) -> Introduction:
    """This node as membership knows it, by the key that signs now."""
    place = Place.of(own.region, own.cell)
    return Introduction(own.peer, own.key.algorithm, own.key.octets, own.org, place)


class NodeKeys:
    """The key book that discovery asks: live, verified nodes only."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self.now: Now | None = None

    def _chain(self, inception: Inception) -> Chain | None:
        chain = self._core.trust.node_chain(inception)
        if chain is None or self.now is None:
            return None
        return self._core.live_chain(chain.leaf, self.now)

    def signing_key(self, inception: Inception) -> tuple[int, bytes] | None:
        """Algorithm and key that sign for a node now."""
        chain = self._chain(inception)
        return (chain.key.algorithm, chain.key.octets) if chain else None

    def org_of(self, inception: Inception) -> Inception | None:
        """The organisation that the node's verified record names."""
        chain = self._chain(inception)
        return chain.org if chain else None
