"""Messages between a node and its issuer, sent over anonymous streams.

Enrolment is encrypted with the invite's secret. Renewal and restore are signed by the current key,
and rotation by the new key. Replies carry records and the public TLS certificate.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.trust.crypto.keys import SIGNATURE_BYTES, PublicKey
from hive.trust.envelope import ENVELOPE_BYTES_MAX, Signed
from hive.trust.records import (
    RECORD_BYTES_MAX,
    SEAL_BYTES_MAX,
    AgentRecord,
    NodeRecord,
    RevocationRecord,
)
from hive.trust.seals.head_tree import HeadPage
from hive.wire.codec import Array, Integer, Octets, Text, encode
from hive.wire.ids import DIGEST_BYTES, Digest, digest
from hive.wire.schema import Many, Record, label_of_untrusted, record

ANSWER_BYTES_MAX: Final = SEAL_BYTES_MAX + 256 * 1024
LEAF_BYTES_MAX: Final = 8_192
UNKNOWN_RECORD: Final = "the record is unknown to this node"
"""The refusal that makes a client retry with `RenewalWithChain`."""
NO_ISSUER_KEY: Final = "this node holds no valid issuer key"
FOREIGN_RECORD: Final = "the record belongs to another organisation"
"""With `NO_ISSUER_KEY`, the refusals that tell a client that it has not reached its issuer."""
PAGES_WANTED: Final = "send the pages of the seal"
"""The refusal that makes a client send `PageUpload`s, and then its `RotationLetter` again."""
UPLOAD_PAGE_COUNT: Final = 12
RENEW_NODE, RENEW_AGENT, REBIRTH = "renew-node", "renew-agent", "rebirth"
FIND_AGENT: Final = "find-agent"
FIND_NODE: Final = "find-node"
HAND_OVER: Final = "hand-over"
PROMOTION: Final = "promotion"
"""The kind of an enrolment request with which an existing node becomes a standby."""

_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]


@record("enrol", 1, bytes_max=2 * RECORD_BYTES_MAX)
class EnrolmentLetter(Record):
    """An enrolment request, encrypted with the invite's secret."""

    sealed: Annotated[bytes, Octets(1, RECORD_BYTES_MAX + 512)]


@record("enrol-answer", 1, bytes_max=ANSWER_BYTES_MAX + LEAF_BYTES_MAX)
class EnrolmentReply(Record):
    """The encrypted answer, and the TLS certificate if a node was enrolled."""

    sealed: Annotated[bytes, Octets(0, ANSWER_BYTES_MAX)]
    leaf: Annotated[bytes, Octets(0, LEAF_BYTES_MAX)]


@record("renewal", 1, bytes_max=RECORD_BYTES_MAX)
class RenewalLetter(Record):
    """Asks the issuer to renew a record. It is signed by the record's current key.

    `kind` is "renew-node" (with a new datagram key), "renew-agent", or "rebirth" (a copied or
    restored node asks for a new identity under `key`). "find-agent" and "find-node" ask for the
    newest record of a key. "hand-over" asks for a standby's keys; see `handover`.
    """

    kind: Annotated[str, Text(16)]
    record_id: _Id
    datagram_key: _Id
    key: PublicKey
    next_key_digest: _Id
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]

    def subject(self) -> Digest:
        """The digest that `signature` covers."""
        return renewal_subject(
            self.kind, self.record_id, self.datagram_key, self.key, self.next_key_digest
        )

    def is_granted_by(self, last: Signed[Record]) -> bool:
        """Whether `last`, the final record of a reply, is a new record of the requested key."""
        return last.id != self.record_id and _is_of_key(last.record, self.key)


@record("renewal-with-chain", 1, bytes_max=SEAL_BYTES_MAX + 1_024)
class RenewalWithChain(Record):
    """A renewal request with the sender's records, for an issuer that has not seen them."""

    letter: Annotated[bytes, Octets(1, RECORD_BYTES_MAX)]
    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 64)]


@record("rotation", 1, bytes_max=SEAL_BYTES_MAX + 1_024)
class RotationLetter(Record):
    """Asks the issuer to countersign a rotation record that the new key has signed.

    It is sent twice: for the new generation, and then for the revocation of the previous one. The
    signature covers the id of the record in `body`, under that record's label.
    """

    key: PublicKey
    body: Annotated[bytes, Octets(1, SEAL_BYTES_MAX)]
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]

    @property
    def kind(self) -> str:
        """The name of this request in refusals."""
        return self.LABEL

    def is_granted_by(self, last: Signed[Record]) -> bool:
        """Whether `last`, the final record of a reply, is the new generation or a revocation."""
        if label_of_untrusted(self.body) == RevocationRecord.LABEL:
            return isinstance(last.record, RevocationRecord)
        return _is_of_key(last.record, self.key)


@record("page-upload", 1, bytes_max=SEAL_BYTES_MAX)
class PageUpload(Record):
    """Pages of a seal, after any records that the receiver needs to verify them.

    The receiver takes pages of a revocation that it has admitted, or that a `RotationLetter` has
    just asked it to sign.
    """

    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 65)]
    pages: Annotated[tuple[HeadPage, ...], Many(UPLOAD_PAGE_COUNT)]


@record("pages-taken", 1, bytes_max=64)
class PagesTaken(Record):
    """How many pages of a `PageUpload` the receiver now has."""

    count: Annotated[int, Integer(0, UPLOAD_PAGE_COUNT)]


def _is_of_key(record: Record, key: PublicKey) -> bool:
    return isinstance(record, NodeRecord | AgentRecord) and record.key == key


@record("renewed", 1, bytes_max=ANSWER_BYTES_MAX + LEAF_BYTES_MAX)
class RenewalReply(Record):
    """The records in order of admission and the new TLS certificate, or a refusal."""

    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 64)]
    leaf: Annotated[bytes, Octets(0, LEAF_BYTES_MAX)]
    refusal: Annotated[str, Text(255)]


def renewal_subject(
    kind: str, record_id: bytes, datagram_key: bytes, key: PublicKey, next_key_digest: bytes
) -> Digest:
    """The digest that the renewing key signs under the label "renewal"."""
    plain = (kind, record_id, datagram_key, key.to_plain(), next_key_digest)
    return digest("renewal", encode(plain))
