"""Messages between a node and its issuer, sent over anonymous streams.

Enrolment is encrypted with the invite's secret. Renewal and restore are signed by the current key,
and rotation by the revealed key. Replies carry records and the public TLS certificate.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Final

from hive.trust.envelope import ENVELOPE_BYTES_MAX, Signed
from hive.trust.keys import SIGNATURE_BYTES, PublicKey
from hive.trust.records import (
    RECORD_BYTES_MAX,
    SEAL_BYTES_MAX,
    AgentRecord,
    NodeRecord,
    RevocationRecord,
)
from hive.wire.codec import Array, Octets, Text, encode
from hive.wire.ids import DIGEST_BYTES, Digest, digest
from hive.wire.schema import Record, label_of_untrusted, record

ANSWER_BYTES_MAX: Final = SEAL_BYTES_MAX + 256 * 1024
LEAF_BYTES_MAX: Final = 8_192
UNKNOWN_RECORD: Final = "the record is unknown to this node"
"""The refusal that makes a client retry with `RenewalWithChain`."""
RENEW_NODE, RENEW_AGENT, REBIRTH = "renew-node", "renew-agent", "rebirth"
FIND_AGENT: Final = "find-agent"
FIND_NODE: Final = "find-node"

_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]


@record("enrol", 1, bytes_max=2 * RECORD_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class EnrolmentLetter(Record):
    """A joiner's request, sealed by the invite's secret."""

    sealed: Annotated[bytes, Octets(1, RECORD_BYTES_MAX + 512)]


@record("enrol-answer", 1, bytes_max=ANSWER_BYTES_MAX + LEAF_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class EnrolmentReply(Record):
    """The sealed answer, and the TLS leaf of the new node ("" where refused or an agent)."""

    sealed: Annotated[bytes, Octets(0, ANSWER_BYTES_MAX)]
    leaf: Annotated[bytes, Octets(0, LEAF_BYTES_MAX)]


@record("renewal", 1, bytes_max=RECORD_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class RenewalLetter(Record):
    """Asks the issuer to re-sign a record that will end.

    `kind` is "renew-node" (with a new datagram key), "renew-agent", or "rebirth" (a copied or
    restored node asks for a new identity under `key`); "find-agent" and "find-node" ask, by a
    key alone, for the newest record of it. Signed by the record's present key.
    """

    kind: Annotated[str, Text(16)]
    record_id: _Id
    datagram_key: _Id
    key: PublicKey
    next_key_digest: _Id
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]

    def subject(self) -> Digest:
        """What `signature` is over."""
        return renewal_subject(
            self.kind, self.record_id, self.datagram_key, self.key, self.next_key_digest
        )

    def is_granted_by(self, last: Signed[Record]) -> bool:
        """Whether a reply that ends so brings another record of the letter's key."""
        return last.id != self.record_id and _is_of_key(last.record, self.key)


@record("renewal-with-chain", 1, bytes_max=SEAL_BYTES_MAX + 1_024)
@dataclass(frozen=True, slots=True)
class RenewalWithChain(Record):
    """A renewal request with the sender's records, for an issuer that has not seen them.

    Release 0.1 lacks this message, so it also shows that the sender enforces policies.
    """

    letter: Annotated[bytes, Octets(1, RECORD_BYTES_MAX)]
    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 64)]


@record("rotation", 1, bytes_max=SEAL_BYTES_MAX + 1_024)
@dataclass(frozen=True, slots=True)
class RotationLetter(Record):
    """Asks the issuer to sign a record that a rotation needs, and that the revealed key signed.

    First the new generation of a node or agent; once that one signs, the revocation that ends the
    generation before. The signature is over the id of the record in `body`, under its own label.
    """

    key: PublicKey
    body: Annotated[bytes, Octets(1, SEAL_BYTES_MAX)]
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]

    @property
    def kind(self) -> str:
        """As a refusal names it."""
        return self.LABEL

    def is_granted_by(self, last: Signed[Record]) -> bool:
        """Whether a reply that ends so brings the new generation, or what may end the former."""
        if label_of_untrusted(self.body) == RevocationRecord.LABEL:
            return isinstance(last.record, RevocationRecord)
        return _is_of_key(last.record, self.key)


def _is_of_key(record: Record, key: PublicKey) -> bool:
    return isinstance(record, NodeRecord | AgentRecord) and record.key == key


@record("renewed", 1, bytes_max=ANSWER_BYTES_MAX + LEAF_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class RenewalReply(Record):
    """The records in order of admission and the new TLS leaf; or why there are none."""

    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 64)]
    leaf: Annotated[bytes, Octets(0, LEAF_BYTES_MAX)]
    refusal: Annotated[str, Text(255)]


def renewal_subject(
    kind: str, record_id: bytes, datagram_key: bytes, key: PublicKey, next_key_digest: bytes
) -> Digest:
    """The digest that the renewing key signs under the label "renewal"."""
    plain = (kind, record_id, datagram_key, key.to_plain(), next_key_digest)
    return digest("renewal", encode(plain))
