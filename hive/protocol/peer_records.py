"""The signed record in which a peer lists its addresses."""

from __future__ import annotations

from typing import Annotated

from hive.wire.codec import INTEGER_MAX, Integer, Octets, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Inception, RecordId
from hive.wire.schema import Many, Part, Record, part, record

HOST_BYTES_MAX = 128
ADDRESSES_MAX = 4
PORT_MAX = 2**16 - 1
BODY_BYTES_MAX = 800
SIGNATURE_BYTES = 64
SIGNED_BYTES_MAX = BODY_BYTES_MAX + SIGNATURE_BYTES + 8


@part
class Address(Part):
    """An address that a peer advertises. `host` is an IP address or a name."""

    host: Annotated[str, Text(HOST_BYTES_MAX)]
    udp_port: Annotated[int, Integer(1, PORT_MAX)]
    tls_port: Annotated[int, Integer(0, PORT_MAX)]


@record("peer", 1, bytes_max=BODY_BYTES_MAX)
class PeerRecord(Record):
    """A peer's addresses. `sequence` increases with every change."""

    inception: Annotated[Inception, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    org: Annotated[Inception, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    node_record_id: Annotated[RecordId, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    addresses: Annotated[tuple[Address, ...], Many(ADDRESSES_MAX)]
    sequence: Annotated[int, Integer(0, INTEGER_MAX)]


@part
class SignedRecord(Part):
    """A record's encoded body, and the signature over the body's id."""

    body: Annotated[bytes, Octets(1, BODY_BYTES_MAX)]
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]

    def to_bytes(self) -> bytes:
        """The canonical `[body, signature]`."""
        return encode(self.to_plain())

    @classmethod
    def from_bytes_untrusted(cls, untrusted: bytes) -> SignedRecord:
        """The inverse of `to_bytes`; raises `MalformedFrame`."""
        return cls.from_plain(decode_untrusted(untrusted, cls.SHAPE, bytes_max=SIGNED_BYTES_MAX))
