"""DHT messages: `[kind, request id, …]`, canonically encoded, one per datagram.

Replies carry compact pointers (peer id and address, about 42 bytes for IPv4) instead of signed
records (about 250 bytes). The handshake that must precede any query verifies the node record, peer
record and address anyway, so signatures would only add verifications and pages. `bad_pointers_max`
limits false pointers. A reply holds what fits in `DATAGRAM_BYTES_MAX`, and `has_more…` means that a
request with a larger `skip…` returns the rest.

These messages are sent only within encrypted sessions, whose addresses passed a cookie check, so
they cannot be used for amplification. Before that, the transport's 3x limit applies.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, ClassVar, TypeAlias

from hive.errors import MalformedFrame
from hive.protocol.discovery.contact import POINTER_BYTES_MAX, POINTER_BYTES_MIN
from hive.protocol.discovery.records import KEY_BYTES
from hive.protocol.peer_records import SignedRecord
from hive.protocol.settings.discovery import DATAGRAM_BYTES_MAX
from hive.wire.codec import Array, Flag, Integer, Octets, decode_untrusted, encode
from hive.wire.schema import Many, Part, part

POINTERS_MAX = 32
RECORDS_MAX = 16
SKIP_MAX = 255

RequestId = Annotated[int, Integer()]
Pointers = Annotated[
    tuple[bytes, ...], Array(Octets(POINTER_BYTES_MIN, POINTER_BYTES_MAX), POINTERS_MAX)
]


@part
class Ping(Part):
    """Checks that a peer still answers."""

    KIND: ClassVar[int] = 1
    request: RequestId


@part
class Pong(Part):
    """The reply to `Ping`."""

    KIND: ClassVar[int] = 2
    request: RequestId


@part
class Find(Part):
    """Requests the contacts nearest to `target` (FIND_NODE), omitting the first `skip`."""

    KIND: ClassVar[int] = 3
    request: RequestId
    target: Annotated[bytes, Octets(KEY_BYTES, KEY_BYTES)]
    skip: Annotated[int, Integer(0, SKIP_MAX)]


@part
class Found(Part):
    """The reply to `Find`: pointers in strictly increasing distance from the target."""

    KIND: ClassVar[int] = 4
    request: RequestId
    pointers: Pointers
    has_more: Annotated[bool, Flag()]


@part
class Read(Part):
    """Requests the records under `key` and the contacts nearest to it (FIND_VALUE)."""

    KIND: ClassVar[int] = 5
    request: RequestId
    key: Annotated[bytes, Octets(KEY_BYTES, KEY_BYTES)]
    skip_records: Annotated[int, Integer(0, SKIP_MAX)]
    skip_pointers: Annotated[int, Integer(0, SKIP_MAX)]


@part
class Records(Part):
    """The reply to `Read`: records, and as many pointers as still fit."""

    KIND: ClassVar[int] = 6
    request: RequestId
    records: Annotated[tuple[SignedRecord, ...], Many(RECORDS_MAX)]
    pointers: Pointers
    has_more_records: Annotated[bool, Flag()]
    has_more_pointers: Annotated[bool, Flag()]


@part
class Store(Part):
    """Asks the receiver to store a record."""

    KIND: ClassVar[int] = 7
    request: RequestId
    signed: SignedRecord


@part
class Stored(Part):
    """The reply to `Store`. `verdict` is a `StoreVerdict`."""

    KIND: ClassVar[int] = 8
    request: RequestId
    verdict: Annotated[int, Integer(0, 255)]


Request: TypeAlias = Ping | Find | Read | Store
Answer: TypeAlias = Pong | Found | Records | Stored
Message: TypeAlias = Request | Answer

REQUESTS = (Ping, Find, Read, Store)
"""The `Request` types as a tuple, the fastest form for `isinstance`."""

_REQUEST_KINDS = tuple(bytes((request.KIND,)) for request in REQUESTS)
"""The encoded kind of each request. It is a message's second byte, after the array header."""

_MESSAGES: dict[int, type[Message]] = {
    m.KIND: m for m in (Ping, Pong, Find, Found, Read, Records, Store, Stored)
}


class _MessageShape:
    """A shape check for `[kind, *fields]` that selects the fields by kind."""

    def check(self, value: object) -> None:
        if type(value) is not tuple or not value or type(value[0]) is not int:
            raise MalformedFrame("a discovery message must begin with its kind")
        message = _MESSAGES.get(value[0])
        if message is None:
            raise MalformedFrame(f"unknown discovery message kind {value[0]}")
        message.SHAPE.check(value[1:])


_SHAPE = _MessageShape()


def encode_message(message: Message) -> bytes:
    """Encodes a message canonically."""
    return encode((message.KIND, *message.to_plain()))


def decode_message_untrusted(untrusted: bytes) -> Message:
    """The inverse of `encode_message`. Raises only `MalformedFrame`."""
    plain = decode_untrusted(untrusted, _SHAPE, bytes_max=DATAGRAM_BYTES_MAX)
    return _MESSAGES[plain[0]].from_plain(plain[1:])


def is_request_untrusted(untrusted: bytes) -> bool:
    """Whether the bytes claim to be a request. Used for rate limiting before decoding."""
    return untrusted[1:2] in _REQUEST_KINDS


def fitting(sizes: Sequence[int], bytes_max: int) -> tuple[int, int]:
    """How many leading items of these sizes fit in `bytes_max`, and their total size."""
    used = sum(sizes)
    count = len(sizes)
    while used > bytes_max:
        count -= 1
        used -= sizes[count]
    return count, used


def pointer_sizes(pointers: Sequence[bytes]) -> list[int]:
    """The encoded size of each pointer in a reply."""
    return [len(pointer) + 2 for pointer in pointers]


def record_sizes(signed: Sequence[SignedRecord]) -> list[int]:
    """An upper bound on the encoded size of each record in a reply."""
    return [len(each.body) + len(each.signature) + 6 for each in signed]
