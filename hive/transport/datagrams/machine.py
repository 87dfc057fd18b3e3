"""The sans-I/O state machine for encrypted ("sealed") datagrams between peers.

The handshake in `handshake` verifies a peer's datagram key, address and boot number, which
grows with every start of a node. The peer is then a contact, and this module carries its messages.

The tag in a datagram's nonce identifies the contact. The boot number and replay window are checked
before decryption, and the inner header after it: sender, receiver, both boot numbers and counter. A
replay is rejected by the window within one boot, by a boot number after either side restarts, and
by the new handshake's counter floor after the contact was evicted.

A key belongs to one (sender, receiver) pair of datagram keys and ids. The nonce holds the sender's
boot number and a counter, which starts at 2^30 times the number of handshakes in this boot. So a
nonce repeats only if that state is rolled back: when a machine is reverted with its memory, or a
disk is reverted while its boot number is ahead of the clock.

A restarted peer cannot decrypt this node's datagrams and replies with RESET, which is smaller than
the datagram and rate-limited per subnet. This node then starts a new handshake, backing off if the
peer had not restarted. The old keys stay in use until that completes, so a forged RESET costs at
most one handshake.

Datagrams from a contact's new address are accepted, but replies go to the old one until the new one
passes a path challenge. When this node's record is renewed, it repeats the handshake with every
contact, in batches. The previous receive key stays valid until the next key change.

Invalid input is dropped and counted. It never raises an exception.
"""

from __future__ import annotations

from collections import Counter
from typing import assert_never

from hive.addresses import Address, subnet_of
from hive.errors import MalformedFrame
from hive.protocol.limits.backoff import Delays
from hive.protocol.machine import Ticked
from hive.transport.datagrams import packets
from hive.transport.datagrams.buckets import BucketTable
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.contacts import Contact, ContactTable
from hive.transport.datagrams.conversations import Agreement
from hive.transport.datagrams.events import (
    Arrived,
    ContactAdmitted,
    ContactRefused,
    ContactRetired,
    Dialled,
    Drop,
    Effect,
    Event,
    IdentityRenewed,
    Opened,
    Outgoing,
    OwnIdentity,
    PathProbed,
    PeerReached,
    PeerUnreachable,
    RecordsWanted,
    Transmit,
)
from hive.transport.datagrams.handshake import FirstContact
from hive.transport.datagrams.packets import HEADER, NONCE, TAG_BYTES
from hive.transport.datagrams.replay import ReplayWindow
from hive.trust.crypto.boxes import NONCE_BYTES, Boxer
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

_BOX_AT = 1 + NONCE_BYTES
_SEALED = bytes((packets.SEALED,))
_SEALED_MIN = packets.SEALED_BYTES_MIN
_MAX = packets.DATAGRAM_BYTES_MAX
_FIRST_KIND = packets.KIND_APPLICATION_FIRST
_PAYLOAD_AT = HEADER.size
_new = tuple.__new__
"""Creates a named tuple without calling its constructor, which halves the cost."""


class DatagramMachine:
    """One node's datagram state. `drops` counts dropped datagrams by reason. The random `stream`
    must be secret and different on each boot."""

    def __init__(self, config: DatagramConfig, own: OwnIdentity, stream: Stream) -> None:
        self._config = config
        self._own = own
        self._tag = own.peer_id[:TAG_BYTES]
        self._stream = stream
        self.drops: Counter[Drop] = Counter()
        self._contacts = ContactTable(config.contact_count_max)
        self._first = FirstContact(config, own, stream, self._contacts, self.drops)
        self._peers = self._budget(config.peer_per_second, config.peer_burst)
        self._orgs = self._budget(config.org_per_second, config.org_burst)
        self._subnets = self._budget(config.hello_per_second, config.hello_burst)
        self._boxer = Boxer(packets.DATAGRAM_BYTES_MAX)
        self._held_count = 0
        self._renewals: list[PeerId] = []
        self._renew_at_us = 0

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the next `Ticked` event is due."""
        first = self._first.deadline_us
        if self._renewals and (first is None or self._renew_at_us < first):
            first = self._renew_at_us
        return None if first is None else MonotonicUs(first)

    def contact(self, peer_id: PeerId) -> Contact | None:
        return self._contacts.get(peer_id)

    def contact_at(self, address: Address) -> Contact | None:
        """The contact most recently validated at the address."""
        return self._contacts.at(address)

    def silent_contacts(self, unanswered_count: int, heard_by_us: int) -> list[Contact]:
        """The contacts last heard by this time that have since been sent this many datagrams."""
        return [
            each
            for each in self._contacts
            if each.unanswered_count >= unanswered_count and each.heard_us <= heard_by_us
        ]

    def unanswered_since_us(self, address: Address) -> int | None:
        """When the call to this address began, if it has had no answer at all."""
        return self._first.unanswered_since_us(address)

    def handle(self, event: Event, now: Now) -> list[Effect]:
        """Takes one event; never raises, whatever bytes it carries."""
        now_us = now.monotonic_us
        if isinstance(event, Outgoing):
            return self._send(event, now_us)
        if not isinstance(event, Arrived):
            return self._drop_unreachable(self._handle_rare(event, now_us))
        untrusted = event.untrusted
        if untrusted and untrusted[0] == packets.SEALED:
            return self._open(event.address, untrusted, now_us)
        return self._arrived(event.address, untrusted, now_us)

    def _handle_rare(
        self,
        event: Dialled
        | PathProbed
        | ContactAdmitted
        | ContactRefused
        | RecordsWanted
        | ContactRetired
        | IdentityRenewed
        | Ticked,
        now_us: int,
    ) -> list[Effect]:
        match event:
            case Ticked():
                return self._tick(now_us)
            case Dialled(address):
                return self._first.call(address, None, now_us)
            case PathProbed(peer_id, address):
                contact = self._contacts.get(peer_id)
                return self._challenge(contact, address, now_us) if contact and contact.keys else []
            case ContactAdmitted():
                return self._admit(event, now_us)
            case ContactRefused(conversation):
                return self._first.refuse(conversation)
            case RecordsWanted(conversation):
                return self._first.fetch(conversation, now_us)
            case ContactRetired(peer_id):
                return self._retire(peer_id)
            case IdentityRenewed(own):
                return self._renew(own, now_us)
            case _:
                assert_never(event)

    # -- receiving

    def _arrived(self, address: Address, untrusted: bytes, now_us: int) -> list[Effect]:
        if not 1 <= len(untrusted) <= packets.DATAGRAM_BYTES_MAX:
            return self._drop(Drop.SIZE)
        try:
            return self._drop_unreachable(self._first_contact(address, untrusted, now_us))
        except MalformedFrame:
            return self._drop(Drop.MALFORMED)

    def _first_contact(self, address: Address, untrusted: bytes, now_us: int) -> list[Effect]:
        match untrusted[0]:
            case packets.HELLO:
                return self._first.on_hello(address, untrusted, now_us)
            case packets.COOKIE:
                return self._first.on_cookie(untrusted, now_us)
            case packets.CLAIM:
                return self._first.on_claim(address, untrusted, now_us)
            case packets.WELCOME:
                return self._first.on_welcome(untrusted, now_us)
            case packets.VERSIONS:
                return self._first.on_versions(address, untrusted)
            case packets.CONFIRM:
                agreed = self._first.on_confirm(address, untrusted)
                return [] if agreed is None else self._establish(agreed, address, now_us)
            case packets.WANT:
                return self._first.on_want(address, untrusted)
            case packets.PAGE:
                return self._first.on_page(address, untrusted, now_us)
            case packets.RESET:
                return self._on_reset(address, untrusted, now_us)
            case _:
                return self._drop(Drop.UNKNOWN_TYPE)

    def _open(self, address: Address, untrusted: bytes, now_us: int) -> list[Effect]:
        """Decrypts and validates a datagram, cheapest checks first. This is the node's hot path."""
        if not _SEALED_MIN <= len(untrusted) <= _MAX:
            return self._drop(Drop.SIZE)
        nonce = untrusted[1:_BOX_AT]
        tag, boot, counter = NONCE.unpack(nonce)
        contact = self._contacts.with_tag(tag)
        if contact is None or contact.keys is None:
            return self._drop_and_reset(address, nonce, Drop.UNKNOWN_SENDER, now_us)
        if boot != contact.boot:
            return self._drop(Drop.WRONG_BOOT)
        window = contact.window
        if not window.is_new(counter):
            return self._drop(Drop.REPLAYED)
        is_validated = address == contact.address
        if not is_validated and not self._take_subnet_token(address, now_us):
            return self._drop(Drop.SUBNET_BUDGET)
        box = untrusted[_BOX_AT:]
        plaintext = self._boxer.open_box(contact.keys.inward, nonce, box)
        if plaintext is None and contact.inward_before:
            plaintext = self._boxer.open_box(contact.inward_before, nonce, box)
        if plaintext is None:
            return self._drop_and_reset(address, nonce, Drop.NOT_AUTHENTIC, now_us)
        sender, receiver, inner_boot, echo, inner_counter, kind = HEADER.unpack_from(plaintext)
        own = self._own
        ids_match = sender == contact.peer_id and receiver == own.peer_id
        if not ids_match or inner_boot != boot or echo != own.boot:
            return self._drop_and_reset(address, nonce, Drop.WRONG_BOOT, now_us)
        if inner_counter != counter:
            return self._drop(Drop.NOT_AUTHENTIC)
        window.mark(counter)
        if not self._peers.take(contact.peer_slot, now_us):
            return self._drop(Drop.PEER_BUDGET)
        if not self._orgs.take(contact.org_slot, now_us):
            return self._drop(Drop.ORG_BUDGET)
        contact.heard_us, contact.unanswered_count = now_us, 0
        payload = plaintext[_PAYLOAD_AT:]
        if is_validated and kind >= _FIRST_KIND:
            opened = _new(Opened, (contact.peer_id, kind, payload))
            if contact.lacks_renewal:  # the old session still works, but TLS needs the new record
                return [opened, *self._call_again(contact, now_us)]
            return [opened]
        return self._validate_path(contact, address, kind, payload, now_us)

    # -- paths

    def _validate_path(
        self, contact: Contact, address: Address, kind: int, payload: bytes, now_us: int
    ) -> list[Effect]:
        """Handles an authentic path validation message, or any message from an unvalidated
        address."""
        if kind == packets.KIND_PATH_CHALLENGE:
            return [self._seal(contact, address, packets.KIND_PATH_RESPONSE, payload)]
        if kind == packets.KIND_PATH_RESPONSE:
            if contact.path != (address, payload):
                return self._drop(Drop.UNEXPECTED)
            contact.path = None
            if address == contact.address:
                return []
            self._contacts.move(contact, address)
            return [PeerReached(contact.peer_id, address, contact.version)]
        if kind < _FIRST_KIND:
            return self._drop(Drop.UNEXPECTED)
        return [
            Opened(contact.peer_id, kind, payload),
            *self._challenge(contact, address, now_us),
        ]

    def _challenge(self, contact: Contact, address: Address, now_us: int) -> list[Effect]:
        if now_us < contact.challenge_at_us:
            return []
        contact.challenge_at_us = now_us + self._config.rehello_interval_us
        if contact.path is None or contact.path[0] != address:  # keep a pending challenge
            contact.path = address, self._stream.bits(64).to_bytes(8, "big")
        return [self._seal(contact, address, packets.KIND_PATH_CHALLENGE, contact.path[1])]

    # -- restarts

    def _drop_and_reset(
        self, address: Address, nonce: bytes, reason: Drop, now_us: int
    ) -> list[Effect]:
        """Drops an unreadable datagram and replies with a smaller RESET, within the rate limit."""
        self.drops[reason] += 1
        if not self._take_subnet_token(address, now_us):
            return []
        return [Transmit(address, packets.reset(nonce))]

    def _on_reset(self, address: Address, untrusted: bytes, now_us: int) -> list[Effect]:
        """Starts a new handshake if the RESET quotes a nonce that this node recently sent."""
        contact = self._contacts.at(address)
        if contact is None or contact.keys is None or len(untrusted) != _BOX_AT:
            return self._drop(Drop.UNEXPECTED)
        tag, boot, counter = NONCE.unpack(untrusted[1:])
        is_ours = tag == self._tag and boot == self._own.boot
        if not is_ours or not counter <= contact.counter < counter + 2**16:
            return self._drop(Drop.UNEXPECTED)
        return self._call_again(contact, now_us)

    def _call_again(self, contact: Contact, now_us: int) -> list[Effect]:
        """Repeats the handshake with a contact, with backoff."""
        effects = self._call(contact, contact.address, now_us)
        if effects:
            self._back_off(contact, now_us)
        return effects

    def _back_off(self, contact: Contact, now_us: int) -> None:
        """Doubles the delay before the next handshake, because an on-path attacker can forge RESET.
        A real restart of the peer clears the delay."""
        config = self._config
        if now_us - contact.reset_at_us > 2 * config.rehello_interval_max_us:
            contact.reset_wait_us = 0
        delays = Delays(config.rehello_interval_us, config.rehello_interval_max_us)
        contact.reset_wait_us = delays.following(contact.reset_wait_us)
        contact.reset_at_us = now_us
        contact.call_at_us = now_us + contact.reset_wait_us

    def _call(self, contact: Contact, address: Address, now_us: int) -> list[Effect]:
        """Starts a handshake with a contact, unless the last attempt was too recent."""
        if now_us < contact.call_at_us:
            return []
        contact.call_at_us = now_us + self._config.rehello_interval_us
        return self._first.call(address, contact.peer_id, now_us)

    def _renew(self, own: OwnIdentity, now_us: int) -> list[Effect]:
        """Repeats the handshake with every contact if this node's identity has changed."""
        if _public_fields(own) == _public_fields(self._own):
            return []
        self._own = own
        self._first.present(own)
        self._renewals = list(reversed(self._contacts.peers()))
        self._renew_at_us = now_us
        return self._call_renewals(now_us)

    def _call_renewals(self, now_us: int) -> list[Effect]:
        effects: list[Effect] = []
        if not self._renewals or now_us < self._renew_at_us:
            return effects
        self._renew_at_us = now_us + self._config.retry_first_us
        for _ in range(min(self._config.renewal_batch_count, len(self._renewals))):
            contact = self._contacts.get(self._renewals.pop())
            if contact is not None and contact.keys is not None:
                contact.lacks_renewal = True
                effects += self._first.call(contact.address, contact.peer_id, now_us)
        return effects

    def _tick(self, now_us: int) -> list[Effect]:
        effects = self._call_renewals(now_us)
        due = self._first.deadline_us
        if due is not None and now_us >= due:
            effects += self._first.tick(now_us)
        return effects

    # -- contacts

    def _admit(self, admitted: ContactAdmitted, now_us: int) -> list[Effect]:
        if not admitted.conversation:
            return self._learn(admitted, now_us)
        address = self._first.address_of(admitted.conversation) or admitted.address
        agreed, effects = self._first.admit(admitted, now_us)
        known = self._contacts.get(admitted.peer_id)
        if known is not None:
            known.counter = max(known.counter, self._first.counter_floor)
        if agreed is not None:
            effects += self._establish(agreed, address, now_us)
        return effects

    def _learn(self, admitted: ContactAdmitted, now_us: int) -> list[Effect]:
        """Adds a contact from its record, without a handshake. If it already has a session at
        another address, starts a handshake at the new one."""
        contact = self._contacts.get(admitted.peer_id)
        if contact is None:
            self._add(admitted, admitted.address)
            return []
        if contact.keys is not None:
            is_elsewhere = contact.address != admitted.address
            return self._call(contact, admitted.address, now_us) if is_elsewhere else []
        contact.public_key = admitted.datagram_public_key
        self._contacts.move(contact, admitted.address)
        return []

    def _add(self, admitted: ContactAdmitted, address: Address) -> Contact | None:
        if admitted.peer_id == self._own.peer_id:
            return None
        contact = Contact(
            admitted.peer_id,
            admitted.org,
            self._peers.slot_of(admitted.peer_id),
            self._orgs.slot_of(admitted.org),
            address,
            admitted.datagram_public_key,
        )
        displaced = self._contacts.add(contact)
        if displaced is None:
            self.drops[Drop.TABLE_FULL] += 1
            return None
        for other in displaced:
            self._take_held(other)
        return contact

    def _establish(self, agreed: Agreement, address: Address, now_us: int) -> list[Effect]:
        """Applies a completed handshake to the contact and sends its queued messages."""
        contact = self._contacts.get(agreed.admitted.peer_id)
        if contact is None:
            contact = self._add(agreed.admitted, address)
        if contact is None:
            return []
        if contact.keys is None or agreed.boot != contact.boot:
            contact.window, contact.inward_before = ReplayWindow(agreed.floor), b""
            contact.reset_wait_us = contact.call_at_us = 0
        elif contact.keys != agreed.keys:
            contact.inward_before = contact.keys.inward
        contact.keys, contact.boot = agreed.keys, agreed.boot
        contact.public_key = agreed.admitted.datagram_public_key
        contact.counter = max(contact.counter, self._first.counter_floor)
        contact.heard_us = contact.reached_us = now_us
        contact.path, contact.unanswered_count = None, 0
        contact.lacks_renewal = agreed.shown is not self._own
        self._contacts.move(contact, address)
        held = self._take_held(contact)
        contact.version = agreed.version
        effects: list[Effect] = [PeerReached(contact.peer_id, address, agreed.version)]
        effects += [self._seal(contact, address, kind, payload) for kind, payload in held]
        return effects

    def _retire(self, peer_id: PeerId) -> list[Effect]:
        self._first.forget(peer_id)
        contact = self._contacts.remove(peer_id)
        if contact is not None:
            self._take_held(contact)
        return []

    # -- sending

    def _send(self, outgoing: Outgoing, now_us: int) -> list[Effect]:
        contact = self._contacts.get(outgoing.peer_id)
        if contact is None:
            return self._drop(Drop.NO_CONTACT)
        if len(outgoing.payload) > packets.PAYLOAD_BYTES_MAX:
            return self._drop(Drop.TOO_LARGE)
        if contact.keys is None:
            return self._hold(contact, outgoing, now_us)
        return [self._seal(contact, contact.address, outgoing.kind, outgoing.payload)]

    def _hold(self, contact: Contact, outgoing: Outgoing, now_us: int) -> list[Effect]:
        """Queues a message until the handshake completes. It is dropped if the handshake fails."""
        is_full = len(contact.held) >= self._config.held_per_peer_count_max
        if is_full or self._held_count >= self._config.held_count_max:
            return self._drop(Drop.HELD_TOO_LONG)
        contact.held += ((outgoing.kind, outgoing.payload),)
        self._held_count += 1
        return self._drop_unreachable(self._call(contact, contact.address, now_us))

    def _drop_unreachable(self, effects: list[Effect]) -> list[Effect]:
        """Drops the queued messages of peers that `effects` reports as unreachable."""
        for effect in effects:
            if isinstance(effect, PeerUnreachable) and effect.peer_id is not None:
                contact = self._contacts.get(effect.peer_id)
                if contact is not None and contact.keys is None and contact.held:
                    self.drops[Drop.HELD_TOO_LONG] += len(self._take_held(contact))
        return effects

    def _take_held(self, contact: Contact) -> tuple[tuple[int, bytes], ...]:
        held, contact.held = contact.held, ()
        self._held_count -= len(held)
        return held

    def _seal(self, contact: Contact, address: Address, kind: int, payload: bytes) -> Transmit:
        assert contact.keys is not None, "only reached contacts are sealed to"
        contact.counter = counter = contact.counter + 1
        contact.unanswered_count += 1
        own = self._own
        nonce = NONCE.pack(self._tag, own.boot, counter)
        header = HEADER.pack(own.peer_id, contact.peer_id, own.boot, contact.boot, counter, kind)
        box = self._boxer.seal(contact.keys.outward, nonce, header + payload)
        return _new(Transmit, (address, _SEALED + nonce + box))

    # -- rate limits

    def _take_subnet_token(self, address: Address, now_us: int) -> bool:
        return self._subnets.take(self._subnets.slot_of(subnet_of(address)), now_us)

    def _drop(self, reason: Drop) -> list[Effect]:
        self.drops[reason] += 1
        return []

    def _budget(self, per_second: int, burst: int) -> BucketTable:
        return BucketTable(
            self._stream.bits(256).to_bytes(32, "big"),
            slot_count=self._config.bucket_slot_count,
            per_second=per_second,
            burst=burst,
        )


def _public_fields(own: OwnIdentity) -> tuple[object, ...]:
    """The public fields of an identity."""
    return own.peer_id, own.key.public, own.record, own.chain, own.boot, own.versions
