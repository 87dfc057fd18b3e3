"""The input events and output effects of `Discovery`."""

from __future__ import annotations

from typing import TypeAlias

from hive.lazy_dataclass import dataclass
from hive.protocol.discovery.contact import Contact
from hive.protocol.discovery.records import DiscoveryRecord
from hive.protocol.machine import Received, Send, Ticked, Token, Verified, Verify
from hive.protocol.peer_records import Address, SignedRecord
from hive.wire.ids import Inception, PeerId


@dataclass(frozen=True, slots=True)
class ContactVerified:
    """A session is established, and the peer's node record and peer record were verified.

    It is the reply to `Introduce`, and also arrives when the other peer opens the session.
    """

    contact: Contact


@dataclass(frozen=True, slots=True)
class ContactUnreachable:
    """A handshake failed: there was no answer, or a different peer answered."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class ContactAlive:
    """SWIM saw the peer alive, so discovery need not ping it."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class ContactSuspected:
    """SWIM suspects the peer. It is left out of replies until it is seen again."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class ContactDied:
    """SWIM declared the peer dead, or its records expired. It is removed from the table."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class ContactMoved:
    """A newer, verified peer record has different addresses."""

    peer: PeerId
    addresses: tuple[Address, ...]
    sequence: int


@dataclass(frozen=True, slots=True)
class LookupRequested:
    """Finds the k nearest peers to a 20-byte target. Answered by `LookupFinished`."""

    token: Token
    target: bytes


@dataclass(frozen=True, slots=True)
class RecordRequested:
    """Reads the records under a 20-byte key. Answered by `RecordFound`."""

    token: Token
    key: bytes


@dataclass(frozen=True, slots=True)
class PeerSought:
    """Locates a peer that the contact `told_by` mentioned. Answered by `RecordFound`, which is
    empty if the address from `told_by` already led to a session."""

    token: Token
    peer: PeerId
    told_by: PeerId


@dataclass(frozen=True, slots=True)
class SearchCancelled:
    """Ends the reads of this peer's record; each is answered by an empty `RecordFound`."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class PublishRequested:
    """Keeps this node's record (`[body, signature]`) published. Answered by `Published`."""

    token: Token
    signed_record: bytes


@dataclass(frozen=True, slots=True)
class WithdrawRequested:
    """Stops republishing a record. Existing copies expire on their own."""

    key: bytes
    inception: Inception


@dataclass(frozen=True, slots=True)
class RefreshRequested:
    """Joins the DHT: looks up this node's own id, then refreshes the stale buckets."""


DiscoveryEvent: TypeAlias = (
    Received
    | Ticked
    | Verified
    | ContactVerified
    | ContactUnreachable
    | ContactAlive
    | ContactSuspected
    | ContactDied
    | ContactMoved
    | LookupRequested
    | RecordRequested
    | PeerSought
    | SearchCancelled
    | PublishRequested
    | WithdrawRequested
    | RefreshRequested
)


@dataclass(frozen=True, slots=True)
class Introduce:
    """Requests a handshake with a peer known only from a pointer.

    Answered by `ContactVerified` (immediately, if a session exists) or `ContactUnreachable`. The
    address is untrusted, so the caller must allow only unicast and apply a rate limit.
    """

    peer: PeerId
    untrusted_address: Address


@dataclass(frozen=True, slots=True)
class FoundRecord:
    """A record found by a read. `is_attested` is false if its signer's trust chain is unknown."""

    signed: SignedRecord
    record: DiscoveryRecord
    is_attested: bool


@dataclass(frozen=True, slots=True)
class LookupFinished:
    """The k nearest peers that answered, nearest first."""

    token: Token
    contacts: tuple[Contact, ...]


@dataclass(frozen=True, slots=True)
class RecordFound:
    """The result of a read: the newest record per signer, or nothing.

    For an unknown signer there may be several records, the most likely first.
    """

    token: Token
    records: tuple[FoundRecord, ...]


@dataclass(frozen=True, slots=True)
class Published:
    """The number of peers that stored the record. Not emitted for republications."""

    token: Token
    stored_count: int


DiscoveryEffect: TypeAlias = Send | Verify | Introduce | LookupFinished | RecordFound | Published
