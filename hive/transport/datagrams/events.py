"""The events and effects of the datagram machine.

The four that occur per datagram are named tuples, which cost a fifth as much as frozen dataclasses.
"""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple, TypeAlias

from hive.addresses import Address
from hive.lazy_dataclass import dataclass
from hive.protocol.machine import Ticked
from hive.trust.crypto.boxes import DatagramKey
from hive.wire.ids import Inception, PeerId
from hive.wire.version import OWN, Versions


class Drop(StrEnum):
    """Why a datagram was dropped; the keys of `DatagramMachine.drops`."""

    SIZE = "size"
    UNKNOWN_TYPE = "unknown_type"
    MALFORMED = "malformed"
    SUBNET_BUDGET = "subnet_budget"
    PEER_BUDGET = "peer_budget"
    ORG_BUDGET = "org_budget"
    BAD_COOKIE = "bad_cookie"
    UNEXPECTED = "unexpected"
    TABLE_FULL = "table_full"
    UNKNOWN_SENDER = "unknown_sender"
    WRONG_BOOT = "wrong_boot"
    REPLAYED = "replayed"
    NOT_AUTHENTIC = "not_authentic"
    REFUSED = "refused"
    NO_CONTACT = "no_contact"
    TOO_LARGE = "too_large"
    HELD_TOO_LONG = "held_too_long"
    VERSION = "version"


@dataclass(frozen=True, slots=True)
class OwnIdentity:
    """The identity that this node presents in handshakes.

    `record` is the envelope of its node record. `chain` holds the envelopes of its issuer, org and
    root records, leaf first. `boot` increases with every start and is never reset.
    """

    peer_id: PeerId
    key: DatagramKey
    record: bytes
    chain: tuple[bytes, ...]
    boot: int
    versions: Versions = OWN


class Arrived(NamedTuple):
    """A datagram came from an address that may be forged."""

    address: Address
    untrusted: bytes


class Outgoing(NamedTuple):
    """A message for a peer; at most `PAYLOAD_BYTES_MAX` bytes, `kind` in 16..255."""

    peer_id: PeerId
    kind: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class Dialled:
    """Starts a handshake with whichever node is at this address."""

    address: Address


@dataclass(frozen=True, slots=True)
class PathProbed:
    """Sends a contact a path challenge at an address. If it answers, it is moved there."""

    peer_id: PeerId
    address: Address


@dataclass(frozen=True, slots=True)
class ContactAdmitted:
    """The chain of a node record was verified.

    `conversation` identifies the `Greeted` being answered. If it is empty, the record was learned
    elsewhere, and the peer is dialled on the first send. Its traffic counts towards `org`'s limit.
    """

    conversation: bytes
    peer_id: PeerId
    org: Inception
    address: Address
    datagram_public_key: bytes


@dataclass(frozen=True, slots=True)
class ContactRefused:
    """The chain presented in a `Greeted` failed verification."""

    conversation: bytes


@dataclass(frozen=True, slots=True)
class RecordsWanted:
    """The record presented in a `Greeted` names records unknown here: fetch its whole chain."""

    conversation: bytes


@dataclass(frozen=True, slots=True)
class ContactRetired:
    """A peer's record expired or was revoked, so its keys must be discarded."""

    peer_id: PeerId


@dataclass(frozen=True, slots=True)
class IdentityRenewed:
    """This node's record or datagram key changed; its boot and peer id did not."""

    own: OwnIdentity


Event: TypeAlias = (
    Arrived
    | Outgoing
    | Dialled
    | PathProbed
    | ContactAdmitted
    | ContactRefused
    | RecordsWanted
    | ContactRetired
    | IdentityRenewed
    | Ticked
)


class Transmit(NamedTuple):
    """Puts a datagram on the wire, best effort."""

    address: Address
    datagram: bytes


class Opened(NamedTuple):
    """A decrypted message. The sending peer is authenticated, but the content is untrusted."""

    peer_id: PeerId
    kind: int
    untrusted_payload: bytes


@dataclass(frozen=True, slots=True)
class Greeted:
    """A sender at a validated address presented a node record, and possibly its chain.

    Answer with `ContactAdmitted`, `ContactRefused` or `RecordsWanted` for this conversation. After
    `RecordsWanted`, a second `Greeted` carries all records, leaf first.
    """

    conversation: bytes
    address: Address
    untrusted_records: tuple[bytes, ...]
    is_called: bool = False


@dataclass(frozen=True, slots=True)
class PeerReached:
    """A handshake with this peer completed, or its new address was validated."""

    peer_id: PeerId
    address: Address
    version: int = OWN.newest
    """The newest protocol version that both sides support."""


@dataclass(frozen=True, slots=True)
class PeerUnreachable:
    """No acceptable peer answered at the address. `peer_id` is the expected peer, if any."""

    peer_id: PeerId | None
    address: Address


@dataclass(frozen=True, slots=True)
class VersionsApart:
    """The node at this address shares no protocol version with this one; one needs an upgrade.

    The report is unauthenticated: anyone who sends or answers a HELLO can cause it.
    """

    address: Address
    theirs: Versions
    ours: Versions
    is_our_call: bool


Effect: TypeAlias = Transmit | Opened | Greeted | PeerReached | PeerUnreachable | VersionsApart
