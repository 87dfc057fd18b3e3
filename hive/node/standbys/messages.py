"""The messages between standbys. Only `Hello` and `Sealed` travel in the clear.

They are payloads of anonymous streams and of link requests.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.node.standbys.kind import KEY_BYTES_MAX, VALUE_BYTES_MAX
from hive.trust.crypto.boxes import NONCE_BYTES
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.trust.envelope import ENVELOPE_BYTES_MAX
from hive.trust.records import SEAL_BYTES_MAX
from hive.wire.codec import Array, Fields, Flag, Integer, Octets, Text, encode
from hive.wire.ids import DIGEST_BYTES, Digest, RecordId, digest
from hive.wire.schema import Record, record

BUCKET_COUNT: Final = 256
HASH_BYTES: Final = 16
ITEM_COUNT_MAX: Final = 16_384
KIND_COUNT_MAX: Final = 64
_BYTES_MAX: Final = SEAL_BYTES_MAX - 256

_KIND: Final = Text(64)
_HASH: Final = Octets(HASH_BYTES, HASH_BYTES)
_KEY: Final = Octets(0, KEY_BYTES_MAX)
_ROW: Final = Fields((_KEY, Octets(0, VALUE_BYTES_MAX), Array(Text(1_024), ITEM_COUNT_MAX)))
_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Hashes = Annotated[tuple[bytes, ...], Array(_HASH, ITEM_COUNT_MAX)]
_Records = Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), ITEM_COUNT_MAX)]


@record("standby-hello", 1, bytes_max=SEAL_BYTES_MAX)
class Hello(Record):
    """One half of a key exchange, signed by a node. `records` is its trust chain."""

    node_record: Annotated[RecordId, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 1_024)]
    exchange_key: _Id
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]

    def subject(self, request: Hello | None) -> Digest:
        """What the node signs. A reply also covers its request."""
        answered = request.subject(None) if request else b""
        return digest(self.LABEL, encode((self.node_record, self.exchange_key, answered)))


@record("standby-sealed", 1, bytes_max=SEAL_BYTES_MAX)
class Sealed(Record):
    """An encrypted request or reply. `session` is the responder's exchange key."""

    session: _Id
    nonce: Annotated[bytes, Octets(NONCE_BYTES, NONCE_BYTES)]
    box: Annotated[bytes, Octets(1, SEAL_BYTES_MAX)]


@record("standby-compare", 1, bytes_max=_BYTES_MAX)
class Compare(Record):
    """The sender's checksum of each kind. Answered by `Differences`."""

    checksums: Annotated[
        tuple[tuple[str, bytes], ...], Array(Fields((_KIND, _HASH)), KIND_COUNT_MAX)
    ]


@record("standby-differences", 1, bytes_max=_BYTES_MAX)
class Differences(Record):
    """The checksums of the buckets, for each kind that differs."""

    kinds: Annotated[
        tuple[tuple[str, tuple[bytes, ...]], ...],
        Array(Fields((_KIND, Array(_HASH, BUCKET_COUNT))), KIND_COUNT_MAX),
    ]


@record("standby-fetch", 1, bytes_max=_BYTES_MAX)
class Fetch(Record):
    """Asks for the `Rows` of some buckets from the key `start` on, except those in `known`."""

    kind: Annotated[str, _KIND]
    buckets: Annotated[tuple[int, ...], Array(Integer(0, BUCKET_COUNT - 1), BUCKET_COUNT)]
    known: _Hashes
    start: Annotated[bytes, _KEY]


@record("standby-rows", 1, bytes_max=_BYTES_MAX)
class Rows(Record):
    """Rows with their trust records. As a request it is answered by `Outcome`."""

    kind: Annotated[str, _KIND]
    rows: Annotated[tuple[tuple[bytes, bytes, tuple[str, ...]], ...], Array(_ROW, ITEM_COUNT_MAX)]
    records: _Records
    next: Annotated[bytes, _KEY] = b""
    """The `start` of the next `Fetch`; empty if there are no more rows."""


@record("standby-handover", 1, bytes_max=_BYTES_MAX)
class Handover(Record):
    """Rows that the sender's region may no longer hold. Answered by `Outcome`."""

    page: Rows


@record("standby-outcome", 1, bytes_max=64)
class Outcome(Record):
    is_stored: Annotated[bool, Flag()]


@record("agent-report", 1, bytes_max=_BYTES_MAX)
class AgentReport(Record):
    """Tells an issuer of a node's agents. The reply lists those of `series` that it still lacks."""

    series: _Hashes
    records: _Records = ()


@record("issuer-proof", 1, bytes_max=128)
class IssuerProof(Record):
    """The issuer key's signature of a session. It is empty in a request and in a refusal."""

    signature: Annotated[bytes, Octets(0, SIGNATURE_BYTES)] = b""
