"""A bounded table of contacts: admitted peers with their keys, counters and addresses.

A full table evicts the least recently heard contact of the org with the most contacts, so that an
org cannot push out the others by running many nodes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import field

from hive.addresses import Address
from hive.lazy_dataclass import dataclass
from hive.transport.datagrams.packets import TAG_BYTES
from hive.transport.datagrams.replay import ReplayWindow
from hive.trust.crypto.boxes import DatagramKey, directed_key, shared_key
from hive.wire.ids import Inception, PeerId
from hive.wire.interning import interned
from hive.wire.version import OWN


@dataclass(frozen=True, slots=True)
class KeyPair:
    """One key per direction, derived from both datagram keys and both peer ids."""

    outward: bytes
    inward: bytes


def agree(own_id: PeerId, own: DatagramKey, their_id: PeerId, their_key: bytes) -> KeyPair | None:
    """The keys shared with a peer. None if its key is invalid or it claims this node's id."""
    shared = shared_key(own, their_key)
    if shared is None or own_id == their_id:
        return None
    return KeyPair(directed_key(shared, own_id, their_id), directed_key(shared, their_id, own_id))


@dataclass(slots=True)
class Contact:
    """An admitted peer. `keys` is None until a handshake completes.

    `counter` numbers outgoing datagrams. Its starting value grows with every handshake since this
    node started, so it never repeats under these keys, even if the contact is evicted and added
    again. `address` is the validated address; `path` is a candidate with its pending challenge.
    """

    peer_id: PeerId
    org: Inception
    peer_slot: int
    org_slot: int
    address: Address
    public_key: bytes
    keys: KeyPair | None = None
    inward_before: bytes = b""
    boot: int = 0
    version: int = OWN.newest
    counter: int = 0
    window: ReplayWindow = field(default_factory=lambda: ReplayWindow(0))
    heard_us: int = 0
    reached_us: int = 0
    path: tuple[Address, bytes] | None = None
    challenge_at_us: int = 0
    call_at_us: int = 0
    reset_at_us: int = 0
    reset_wait_us: int = 0
    held: tuple[tuple[int, bytes], ...] = ()
    unanswered_count: int = 0
    """Datagrams sent to it since the last one from it."""
    lacks_renewal: bool = False
    """It was called to receive this node's new record, and no such handshake has completed."""


class ContactTable:
    """At most `count_max` contacts, found by peer id, by tag and by address."""

    __slots__ = (
        "_by_address",
        "_by_peer",
        "_by_tag",
        "_count_max",
        "_org_counts",
        "get",
        "with_tag",
    )

    def __init__(self, count_max: int) -> None:
        self._count_max = count_max
        self._by_peer: dict[PeerId, Contact] = {}
        self._by_tag: dict[bytes, Contact] = {}
        self._by_address: dict[Address, PeerId] = {}
        self._org_counts: dict[Inception, int] = {}
        self.get: Callable[[PeerId], Contact | None] = self._by_peer.get
        self.with_tag: Callable[[bytes], Contact | None] = self._by_tag.get
        """The contact whose id begins with these eight bytes."""

    def __len__(self) -> int:
        return len(self._by_peer)

    def __iter__(self) -> Iterator[Contact]:
        return iter(self._by_peer.values())

    def at(self, address: Address) -> Contact | None:
        """The contact most recently validated at the address."""
        peer_id = self._by_address.get(address)
        return None if peer_id is None else self._by_peer.get(peer_id)

    def peers(self) -> tuple[PeerId, ...]:
        """The ids of all contacts, oldest first."""
        return tuple(self._by_peer)

    def add(self, contact: Contact) -> tuple[Contact, ...] | None:
        """Adds a contact and returns any evicted ones. None if another contact has the same tag."""
        tag = contact.peer_id[:TAG_BYTES]
        if tag in self._by_tag:
            return None
        displaced = (self._evict(),) if len(self._by_peer) >= self._count_max else ()
        self._by_peer[contact.peer_id] = contact
        self._by_tag[tag] = contact
        contact.address = interned(contact.address)
        self._by_address[contact.address] = contact.peer_id
        self._org_counts[contact.org] = self._org_counts.get(contact.org, 0) + 1
        return displaced

    def move(self, contact: Contact, address: Address) -> None:
        """Changes a contact's address."""
        self._leave_address(contact)
        contact.address = interned(address)
        self._by_address[contact.address] = contact.peer_id

    def remove(self, peer_id: PeerId) -> Contact | None:
        """Forgets a contact."""
        contact = self._by_peer.pop(peer_id, None)
        if contact is None:
            return None
        del self._by_tag[peer_id[:TAG_BYTES]]
        self._leave_address(contact)
        left = self._org_counts[contact.org] - 1
        if left:
            self._org_counts[contact.org] = left
        else:
            del self._org_counts[contact.org]
        return contact

    def _leave_address(self, contact: Contact) -> None:
        if self._by_address.get(contact.address) == contact.peer_id:
            del self._by_address[contact.address]

    def _evict(self) -> Contact:
        largest = max(self._org_counts, key=lambda org: self._org_counts[org])
        members = (contact for contact in self._by_peer.values() if contact.org == largest)
        contact = min(members, key=lambda contact: contact.heard_us)
        self.remove(contact.peer_id)
        return contact
