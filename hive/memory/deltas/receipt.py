"""Admission receipts: the admitting node's signed record of when it accepted a write.

The header's `writer` node runs the time-dependent checks once. It signs the time, policy epochs,
lease and freshness index that it used. One receipt covers up to 64 deltas through a Merkle root
over their ids. Other peers repeat those checks with the receipt's values, not their own clocks.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import (
    BATCH_COUNT_MAX,
    EPOCH_COUNT_MAX,
    PATH_COUNT_MAX,
    RECEIPT_BYTES_MAX,
)
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.wire import merkle
from hive.wire.codec import Array, Fields, Integer, Octets, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, DeltaId, Digest
from hive.wire.schema import Record, record

RECEIPT_CACHE_COUNT: Final = 512
"""The size of the cache of decoded receipts, about 1 kB each. Up to 64 deltas share one."""

_SHORT_BODY: Final = b"\x94\xc4"
"""Starts an array of four whose first item has under 256 bytes. Its length follows."""

_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Number = Annotated[int, Integer()]


@record("receipt", 1, bytes_max=RECEIPT_BYTES_MAX)
class Receipt(Record):
    """States when a node admitted deltas, and under which policy epochs, lease and freshness."""

    federation: _Id
    node: _Id
    node_record: _Id
    admitted_at_ms: _Number
    epochs: Annotated[tuple[int, ...], Array(Integer(), EPOCH_COUNT_MAX)]
    lease: _Number
    freshness_index: _Number
    count: Annotated[int, Integer(1, BATCH_COUNT_MAX)]
    root: _Id


PROOF_SHAPE: Final = Fields(
    (
        Octets(1, RECEIPT_BYTES_MAX),
        Octets(SIGNATURE_BYTES, SIGNATURE_BYTES),
        Integer(0, BATCH_COUNT_MAX - 1),
        Array(Octets(DIGEST_BYTES, DIGEST_BYTES), PATH_COUNT_MAX),
    )
)


@dataclass(frozen=True, slots=True)
class ReceiptProof:
    """A signed receipt with the audit path that proves that it covers one delta."""

    receipt: Receipt
    body: bytes
    signature: bytes
    index: int
    path: tuple[bytes, ...]

    @property
    def subject(self) -> Digest:
        """What the node's signature is over, under the label of `Receipt`."""
        return _read(self.body)[1]

    def covers(self, delta: DeltaId) -> bool:
        """Whether the audit path leads from this delta to the signed root."""
        root = merkle.root_from_proof(delta, self.index, self.receipt.count, self.path)
        return root == self.receipt.root

    def to_bytes(self) -> bytes:
        """The canonical form that a delta's envelope carries."""
        return encode((self.body, self.signature, self.index, self.path))


def receipt_untrusted(body: bytes, signature: bytes) -> ReceiptProof:
    """A receipt for all deltas of one run, which need no audit path; raises `MalformedFrame`."""
    return ReceiptProof(_read(body)[0], body, signature, 0, ())


def receipt_name_untrusted(body: bytes) -> Digest:
    """Computes a receipt's id from its body, without validating the body."""
    return Receipt.id_of(body)


def parse_receipt_untrusted(untrusted: bytes) -> ReceiptProof:
    """Decodes the receipt in a delta's envelope, or raises `MalformedFrame`."""
    body, signature, index, path = decode_untrusted(
        untrusted, PROOF_SHAPE, bytes_max=RECEIPT_BYTES_MAX
    )
    return ReceiptProof(_read(body)[0], body, signature, index, path)


def stored_receipt(proof: bytes) -> Receipt:
    """The receipt in a `ReceiptProof` that ingress has checked, without decoding its audit path."""
    if proof.startswith(_SHORT_BODY) and len(proof) > 2:
        return _read(proof[3 : 3 + proof[2]])[0]
    return parse_receipt_untrusted(proof).receipt


@lru_cache(maxsize=RECEIPT_CACHE_COUNT)
def _read(untrusted: bytes) -> tuple[Receipt, Digest]:
    """The receipt in a body, and its id."""
    return Receipt.from_body_untrusted(untrusted), Receipt.id_of(untrusted)


def receipt_proofs(
    receipt: Receipt, signature: bytes, deltas: Sequence[DeltaId]
) -> tuple[ReceiptProof, ...]:
    """A `ReceiptProof` for each delta that `receipt` covers, in order."""
    body = receipt.to_body()
    _, paths = merkle.proofs(deltas)
    return tuple(
        ReceiptProof(receipt, body, signature, index, path) for index, path in enumerate(paths)
    )
