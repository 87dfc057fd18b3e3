"""The frames that carry deltas, trust records and fork proofs.

A frame is one labelled record. Later frames are defined beside their components. Frames go one hop
between authenticated peers; the deltas and records inside are verified by their own signatures.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Annotated, Final

from hive.memory.deltas.delta import DELTA_BYTES_MAX
from hive.trust.envelope import ENVELOPE_BYTES_MAX
from hive.wire.codec import Array, Integer, Octets, Text
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX
from hive.wire.schema import Record, record

HOPS_MAX: Final = 255
GATEWAY_BYTES: Final = 8
DELTA_COUNT_MAX: Final = 256
MESSAGE_BYTES: Final = 64 * 1_024
"""Bytes of deltas in one frame, unless one run is larger. Control frames cannot overtake a frame
that is being sent, and this takes a third of a second at 1.5 Mbit/s."""
SLOWEST_BYTES_PER_S: Final = 16_000
"""The slowest supported link, 128 kbit/s."""
ID_COUNT_MAX: Final = 1_024
RECORD_COUNT_MAX: Final = 256
REVOCATION_COUNT_MAX: Final = 65_536
IDS_PER_CHECK: Final = 16
"""How many ids a peer may list for the cost of one signature check."""
PREFIX_COUNT_MAX: Final = 64

_Ids = Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), ID_COUNT_MAX)]


def portions(envelopes: Sequence[bytes], bytes_max: int) -> Iterator[tuple[bytes, ...]]:
    """Splits envelopes into groups of at most `bytes_max` bytes. A larger one goes alone."""
    portion: list[bytes] = []
    size = 0
    for envelope in envelopes:
        size += len(envelope)
        if portion and (size > bytes_max or len(portion) == RECORD_COUNT_MAX):
            yield tuple(portion)
            portion, size = [], len(envelope)
        portion.append(envelope)
    if portion:
        yield tuple(portion)


@record("deltas", 1, bytes_max=FRAME_BYTES_MAX)
class Deltas(Record):
    """Untrusted delta envelopes, each log's oldest first."""

    envelopes: Annotated[tuple[bytes, ...], Array(Octets(1, DELTA_BYTES_MAX), DELTA_COUNT_MAX)]


@record("want-deltas", 1, bytes_max=FRAME_BYTES_MAX)
class WantDeltas(Record):
    """Asks for deltas by id; answered by `Deltas` with those that are held."""

    ids: _Ids


@record("records", 1, bytes_max=FRAME_BYTES_MAX)
class Records(Record):
    """Trust records, in an order in which they can be admitted."""

    envelopes: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), RECORD_COUNT_MAX)]


@record("want-records", 1, bytes_max=FRAME_BYTES_MAX)
class WantRecords(Record):
    """Asks for trust records by id; answered by `Records` with those that are known."""

    ids: _Ids


@record("revocation-list", 1, bytes_max=FRAME_BYTES_MAX)
class RevocationList(Record):
    """Sorted ids of every revocation the sender admitted; checked against a statement's root."""

    ids: Annotated[
        tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), REVOCATION_COUNT_MAX)
    ]


@record("want-revocations", 2, bytes_max=128)
class WantRevocations(Record):
    """Asks for the list of revocations. A peer with the same list does not answer.

    `held` is the Merkle root of the sender's revocation ids.
    """

    held: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]


@record("statements-wanted", 1, bytes_max=64)
class StatementsWanted(Record):
    """Subscribes to new freshness statements, or unsubscribes because others deliver them."""

    is_wanted: Annotated[int, Integer(0, 1)]


@record("forks", 1, bytes_max=FRAME_BYTES_MAX)
class Forks(Record):
    """Fork proofs; each is verified by itself."""

    proofs: Annotated[tuple[bytes, ...], Array(Octets(1, 2 * DELTA_BYTES_MAX + 16), 16)]


@record("interest", 1, bytes_max=FRAME_BYTES_MAX)
class Interest(Record):
    """The namespace prefixes the sender wants pushed; "" wants everything it may hold."""

    prefixes: Annotated[tuple[str, ...], Array(Text(NAMESPACE_BYTES_MAX), PREFIX_COUNT_MAX)]


@record("push", 1, bytes_max=FRAME_BYTES_MAX)
class Push(Record):
    """Delta envelopes pushed along a tree edge, in log order. Each must pass ingress.

    `hops` includes this hop. `is_aside` marks an off-tree push, which nodes accept and never send.
    `gateway` identifies the node that brought the deltas into this region, and is empty if they
    were written in it.

    Without envelopes it is a probe or its echo, and `gateway` is their nonce.
    """

    hops: Annotated[int, Integer(1, HOPS_MAX)]
    is_aside: Annotated[int, Integer(0, 1)]
    gateway: Annotated[bytes, Octets(0, GATEWAY_BYTES)]
    envelopes: Annotated[tuple[bytes, ...], Array(Octets(1, DELTA_BYTES_MAX), DELTA_COUNT_MAX)]


MESSAGES: Final[tuple[type[Record], ...]] = (
    Deltas,
    WantDeltas,
    Records,
    WantRecords,
    RevocationList,
    WantRevocations,
    StatementsWanted,
    Forks,
    Interest,
)
