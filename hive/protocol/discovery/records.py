"""The signed DHT records: peer addresses and namespace providers.

A record is sent as `[body, signature]`, signed with the node key of the peer that it describes. Its
DHT key is derived from its body, so the signer cannot choose where it is stored. The highest
sequence number wins, and on a tie the smaller digest, so all readers agree. Records of restricted
namespaces never enter the global DHT (see `scoped`).
"""

from __future__ import annotations

from typing import Annotated, Protocol, TypeAlias

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.protocol.peer_records import (
    BODY_BYTES_MAX,
    PeerRecord,
    SignedRecord,
)
from hive.wire.codec import INTEGER_MAX, Integer, Octets
from hive.wire.ids import DIGEST_BYTES, PEER_ID_BYTES, Digest, Inception, digest, peer_id
from hive.wire.schema import Record, record

KEY_BYTES = PEER_ID_BYTES


@record("provider", 1, bytes_max=BODY_BYTES_MAX)
class ProviderRecord(Record):
    """A peer's claim to serve a namespace until `not_after` (wall-clock microseconds)."""

    namespace: Annotated[Digest, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    inception: Annotated[Inception, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    org: Annotated[Inception, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    sequence: Annotated[int, Integer(0, INTEGER_MAX)]
    not_after: Annotated[int, Integer(0, INTEGER_MAX)]


DiscoveryRecord: TypeAlias = PeerRecord | ProviderRecord


@dataclass(frozen=True, slots=True)
class Opened:
    """A parsed record with its id and DHT key. Parsing does not verify the signature."""

    signed: SignedRecord
    record: DiscoveryRecord
    digest: Digest
    key: bytes

    @property
    def slot(self) -> tuple[str, Inception]:
        """The record's kind and signer. Under one key, it replaces records with the same slot."""
        return self.record.LABEL, self.record.inception

    @property
    def rank(self) -> tuple[int, int]:
        """A sort key by which newer records are greater. A smaller digest wins a tie."""
        return self.record.sequence, -int.from_bytes(self.digest, "big")

    def has_ended(self, wall_us: int) -> bool:
        """Whether it is a provider record that has passed its `not_after`."""
        return isinstance(self.record, ProviderRecord) and self.record.not_after <= wall_us


class KeyBook(Protocol):
    """The current keys and organisations of peers with a verified trust chain."""

    def signing_key(self, inception: Inception) -> tuple[int, bytes] | None:
        """The peer's current algorithm and public key, or None without a valid chain."""

    def org_of(self, inception: Inception) -> Inception | None:
        """The organisation in the peer's verified node record."""


def provider_key(namespace: Digest) -> bytes:
    """The DHT key for the providers of a namespace, given the digest of its name."""
    return digest("hive/provider-key", namespace)[:KEY_BYTES]


def record_key(found: DiscoveryRecord) -> bytes:
    """The DHT key under which a record is stored."""
    if isinstance(found, PeerRecord):
        return peer_id(found.inception, found.org)
    return provider_key(found.namespace)


def open_untrusted(signed: SignedRecord) -> Opened:
    """Parses the body. Raises `MalformedFrame` unless it is a peer or provider record."""
    found: DiscoveryRecord
    try:
        found = PeerRecord.from_body_untrusted(signed.body)
        if not found.addresses:
            raise MalformedFrame("a peer record has no address")
    except MalformedFrame:
        found = ProviderRecord.from_body_untrusted(signed.body)
    return Opened(signed, found, found.id_of(signed.body), record_key(found))
