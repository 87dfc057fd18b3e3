"""Messages about requests to the root's holders.

They use anonymous streams, as enrolment does, so a node that predates them just closes the stream.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.federation.requests import REQUEST_BYTES_MAX, TERMS_BYTES_MAX
from hive.lazy_dataclass import dataclass
from hive.trust.envelope import ENVELOPE_BYTES_MAX
from hive.trust.keys import SIGNATURE_BYTES
from hive.trust.records import RECORD_BYTES_MAX, SEAL_BYTES_MAX
from hive.wire.codec import Array, Integer, Octets, Text, encode
from hive.wire.ids import Digest, digest
from hive.wire.schema import Record, record

OPEN_COUNT_MAX: Final = 16
"""The most unused invites and pending requests that one node keeps."""
LISTED_BYTES_MAX: Final = TERMS_BYTES_MAX
"""The most bytes of terms in one node's pending requests, so that they fit one `Listing`."""
TO_INVITER, TO_JOINER = b"join-request", b"join-answer"


@record("org-join", 1, bytes_max=2 * RECORD_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class JoinMessage(Record):
    """An encrypted `JoinRequest`. The reply is an `EnrolmentReply` that carries a `JoinAnswer`."""

    sealed: Annotated[bytes, Octets(1, RECORD_BYTES_MAX + 512)]


@record("member-message", 1, bytes_max=SEAL_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class MemberMessage(Record):
    """A message signed by the node whose record ends `chain`.

    In a request, `body` is a `Vote`, or empty to list the pending requests. In a reply, it is a
    `Listing`.
    """

    chain: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 64)]
    at_ms: Annotated[int, Integer()]
    body: Annotated[bytes, Octets(0, SEAL_BYTES_MAX)]
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]


def message_subject(at_ms: int, body: bytes, question: bytes) -> Digest:
    """What a node signs. For a reply, `question` is the signature of the message it answers."""
    return digest("hive/member-message", encode((at_ms, body, question)))


@record("org-departed", 1, bytes_max=SEAL_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class Departed(Record):
    """The reply to a `MemberMessage` from a former member: its revocation, after its signers."""

    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 128)]


@record("org-requests", 1, bytes_max=SEAL_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class Listing(Record):
    """A node's pending requests, or the one that was voted on, or why the vote was refused."""

    requests: Annotated[tuple[bytes, ...], Array(Octets(1, REQUEST_BYTES_MAX), OPEN_COUNT_MAX)]
    refusal: Annotated[str, Text(2_048)] = ""
