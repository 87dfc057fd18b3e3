"""Messages about requests to the root's holders.

They use anonymous streams, as enrolment does, so a node that predates them just closes the stream.

The collecting node keeps requests in the store's metadata entry `org-requests`. A request of kind
`grant` or `expel` carries its terms in the field `card`. A former member's request is answered with
`org-departed`, which holds its revocation.

Automatic renewal sends `org-renewal-query` and `org-renewal-answer` inside the same signed
messages. The metadata entry `root-promise` names the node for which this one has signed a new root.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.federation.requests import REQUEST_BYTES_MAX, TERMS_BYTES_MAX
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.trust.envelope import ENVELOPE_BYTES_MAX
from hive.trust.records import RECORD_BYTES_MAX, SEAL_BYTES_MAX
from hive.wire.codec import Array, Flag, Integer, Octets, Text, encode
from hive.wire.ids import DIGEST_BYTES, Digest, digest
from hive.wire.schema import Record, record

OPEN_COUNT_MAX: Final = 16
"""The most unused invites and pending requests that one node keeps."""
LISTED_BYTES_MAX: Final = TERMS_BYTES_MAX
"""The most bytes of terms in one node's pending requests, so that they fit one `Listing`."""
RENEWAL_BATCH_MAX: Final = 16
"""The most organisations that one `RenewalQuery` asks about."""
TO_INVITER, TO_JOINER = b"join-request", b"join-answer"


@record("org-join", 1, bytes_max=2 * RECORD_BYTES_MAX)
class JoinMessage(Record):
    """An encrypted `JoinRequest`. The reply is an `EnrolmentReply` that carries a `JoinAnswer`."""

    sealed: Annotated[bytes, Octets(1, RECORD_BYTES_MAX + 512)]


@record("member-message", 1, bytes_max=SEAL_BYTES_MAX)
class MemberMessage(Record):
    """A message signed by the node whose record ends `chain`.

    In a request, `body` is a `Vote`, or empty to list the pending requests. In a reply, it is a
    `Listing`. A `RenewalQuery` is answered with a `RenewalAnswer`.
    """

    chain: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 64)]
    at_ms: Annotated[int, Integer()]
    body: Annotated[bytes, Octets(0, SEAL_BYTES_MAX)]
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]


def message_subject(at_ms: int, body: bytes, question: bytes) -> Digest:
    """What a node signs. For a reply, `question` is the signature of the message it answers."""
    return digest("hive/member-message", encode((at_ms, body, question)))


@record("org-departed", 1, bytes_max=SEAL_BYTES_MAX)
class Departed(Record):
    """The reply to a `MemberMessage` from a revoked node: its revocation, after its signers."""

    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 128)]


@record("org-requests", 1, bytes_max=SEAL_BYTES_MAX)
class Listing(Record):
    """A node's pending requests, or the one that was voted on, or why the vote was refused."""

    requests: Annotated[tuple[bytes, ...], Array(Octets(1, REQUEST_BYTES_MAX), OPEN_COUNT_MAX)]
    refusal: Annotated[str, Text(2_048)] = ""


_Records = Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 1_024)]


@record("org-renewal-query", 1, bytes_max=SEAL_BYTES_MAX)
class RenewalQuery(Record):
    """Offers records, and asks for the newest ones of the sender's organisation and of `orgs`."""

    records: _Records
    orgs: Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), RENEWAL_BATCH_MAX)]
    request: Annotated[bytes, Octets(0, REQUEST_BYTES_MAX)]
    """A `Request` for a root holder's node to approve, or empty."""


@record("org-renewal-answer", 1, bytes_max=SEAL_BYTES_MAX)
class RenewalAnswer(Record):
    """The records that were asked for and, for a request, a `Vote` or a refusal."""

    records: _Records
    has_root_key: Annotated[bool, Flag()]
    is_collecting: Annotated[bool, Flag()]
    """Whether the sender is collecting the signatures for a new root."""
    vote: Annotated[bytes, Octets(0, REQUEST_BYTES_MAX)]
    refusal: Annotated[str, Text(512)]
