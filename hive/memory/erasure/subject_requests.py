"""The records of an erasure request to another organisation; see `hive.api.erasure.requests`."""

from __future__ import annotations

from typing import Annotated, Final, Protocol

from hive.errors import MalformedFrame
from hive.memory.deltas.bodies import content_of, parse_body_untrusted
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Head, Held
from hive.memory.erasure.terms import TERM_BYTES_MAX
from hive.trust.crypto.secrets_at_rest import NONCE_BYTES
from hive.wire.codec import Array, Flag, Integer, Octets
from hive.wire.ids import DIGEST_BYTES, Digest
from hive.wire.schema import Record, record

SEGMENT: Final = "subject-requests"
"""Ends the name of the namespaces in which requests and replies travel."""
REQUEST_KIND: Final = "hive.subject-request"
REPLY_KIND: Final = "hive.subject-reply"
ENTRY_COUNT_MAX: Final = 512
"""The most entries in one memory. A larger request is split over several."""
KEY_COUNT_MAX: Final = 8
"""The most entries whose keys encrypt the search term in one memory. Any one decrypts it."""

LOOKUP_BYTES: Final = 2
_REFERENCE_BYTES: Final = LOOKUP_BYTES + 16
_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]


@record("subject-request", 1, bytes_max=22_000)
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
class Reply(Record):
    """The decision on a request's first `entry_count` entries. The memory's text is the reason."""

    request: _Id
    is_accepted: Annotated[bool, Flag()]
    entry_count: Annotated[int, Integer()]


def reference_to(delta: Delta) -> bytes:
    """Two bytes of the id, which let a holder look it up, and half of the blinded id."""
    return (delta.id[:LOOKUP_BYTES] + delta.blinded_id)[:_REFERENCE_BYTES]


class Logs(Protocol):
    """What `has_only_requests` reads of a store."""

    def heads(self, namespace: str, count_max: int | None = None) -> tuple[Head, ...]: ...

    def chain_slice(self, chain: Digest, first: int, count_max: int) -> tuple[Held, ...]: ...


def has_only_requests(logs: Logs, namespace: str) -> bool:
    """Whether requests travel in the namespace, and users keep nothing of their own there.

    A user may have chosen the same name. Each log is judged by its first and its last entry.
    """
    if not namespace.endswith(f"/{SEGMENT}"):
        return False
    ends = [
        held.delta
        for head in logs.heads(namespace)
        for sequence in (1, head.sequence)
        for held in logs.chain_slice(head.chain, sequence, 1)
        if held.delta.body and held.delta.header.kind not in (Kind.FORGET, Kind.READS)
    ]
    return bool(ends) and all(map(_has_message_kind, ends))


def _has_message_kind(delta: Delta) -> bool:
    try:
        content = content_of(parse_body_untrusted(delta.header.kind, delta.body))
    except MalformedFrame:
        return False
    return content is not None and content.kind in (REQUEST_KIND, REPLY_KIND)
