"""The records of an erasure request to another organisation; see `hive.api.erasure.requests`."""

from __future__ import annotations

from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Delta
from hive.memory.erasure.terms import TERM_BYTES_MAX
from hive.trust.crypto.secrets_at_rest import NONCE_BYTES
from hive.wire.codec import Array, Flag, Integer, Octets
from hive.wire.ids import DIGEST_BYTES
from hive.wire.schema import Record, record

SEGMENT: Final = "subject-requests"
"""Ends the name of the namespaces in which requests and replies travel."""
ENTRY_COUNT_MAX: Final = 512
"""The most entries in one memory. A larger request is split over several."""
KEY_COUNT_MAX: Final = 8
"""The most entries whose keys encrypt the search term in one memory. Any one decrypts it."""

LOOKUP_BYTES: Final = 2
_REFERENCE_BYTES: Final = LOOKUP_BYTES + 16
_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]


@record("subject-request", 1, bytes_max=22_000)
@dataclass(frozen=True, slots=True)
class RequestPart(Record):
    """Asks the organisation `to` to erase entries. `terms[n]` is encrypted under `entries[n]`."""

    case: _Id
    to: _Id
    entries: Annotated[
        tuple[bytes, ...], Array(Octets(_REFERENCE_BYTES, _REFERENCE_BYTES), ENTRY_COUNT_MAX)
    ]
    terms: Annotated[
        tuple[bytes, ...], Array(Octets(NONCE_BYTES, TERM_BYTES_MAX + 128), KEY_COUNT_MAX)
    ]


@record("subject-reply", 1, bytes_max=128)
@dataclass(frozen=True, slots=True)
class Reply(Record):
    """The decision on a request's first `entry_count` entries. The memory's text is the reason."""

    request: _Id
    is_accepted: Annotated[bool, Flag()]
    entry_count: Annotated[int, Integer()]


def reference_to(delta: Delta) -> bytes:
    """Two bytes of the id, which let a holder look it up, and half of the blinded id."""
    return (delta.id[:LOOKUP_BYTES] + delta.blinded_id)[:_REFERENCE_BYTES]
