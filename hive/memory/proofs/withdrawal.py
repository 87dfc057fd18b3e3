"""Withdrawals: a writer node resolves a fork of its log by giving up the newer branch (P5).

A withdrawal removes only deltas that its fork proof already excludes, and it contains that proof.
So it gives a node no way to remove more than a fork does, and the fork stays on record.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import HEADER_BYTES_MAX, Header
from hive.memory.proofs.fork import ForkProof, parse_fork_untrusted
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.wire.codec import Integer, Octets
from hive.wire.ids import DIGEST_BYTES, Digest, RecordId
from hive.wire.schema import Record, record

_PROOF_BYTES_MAX: Final = 2 * (HEADER_BYTES_MAX + 1_024)
WITHDRAWAL_BYTES_MAX: Final = _PROOF_BYTES_MAX + 512


@record("withdrawal", 1, bytes_max=WITHDRAWAL_BYTES_MAX)
class Withdrawal(Record):
    """Withdraws the deltas from the forked position on that are stamped between the younger delta
    of the proof and `last_hlc`. `node_record` names the key that signs it."""

    proof: Annotated[bytes, Octets(1, _PROOF_BYTES_MAX)]
    last_hlc: Annotated[int, Integer()]
    node_record: Annotated[RecordId, Octets(DIGEST_BYTES, DIGEST_BYTES)]

    @property
    def id(self) -> Digest:
        """What the writer node signs."""
        return self.id_of(self.to_body())


@record("signed-withdrawal", 1, bytes_max=WITHDRAWAL_BYTES_MAX + 256)
class SignedWithdrawal(Record):
    """A withdrawal as it is sent and stored."""

    body: Annotated[bytes, Octets(1, WITHDRAWAL_BYTES_MAX)]
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]


@dataclass(frozen=True, slots=True)
class Withdrawn:
    """A decoded withdrawal. Its signatures are the caller's to verify."""

    id: Digest
    signed: SignedWithdrawal
    proof: ForkProof
    first_hlc: int
    last_hlc: int
    node_record: RecordId

    @classmethod
    def of_untrusted(cls, signed: SignedWithdrawal) -> Withdrawn:
        """Decodes a signed withdrawal; raises `MalformedFrame`."""
        body = Withdrawal.from_body_untrusted(signed.body)
        proof = parse_fork_untrusted(body.proof)
        first_hlc = max(proof.first.header.hlc, proof.second.header.hlc)
        return cls(body.id, signed, proof, first_hlc, body.last_hlc, body.node_record)

    @property
    def header(self) -> Header:
        """One of the two forked headers; it names the log and the position."""
        return self.proof.first.header

    def covers(self, header: Header) -> bool:
        """Whether a delta of the same log is withdrawn."""
        is_within = self.first_hlc <= header.hlc <= self.last_hlc
        return is_within and header.sequence >= self.proof.sequence
