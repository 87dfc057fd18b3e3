from __future__ import annotations

import pytest

from hive.memory.deltas.receipt import Receipt, parse_receipt_untrusted, receipt_proofs
from hive.wire import merkle
from hive.wire.ids import DeltaId, digest


@pytest.mark.parametrize("count", [1, 2, 7, 64])
def test_a_receipt_covers_each_of_its_deltas_and_no_other(count: int) -> None:
    ids = [DeltaId(digest("delta", bytes([n]))) for n in range(count)]
    receipt = Receipt(bytes(32), bytes(32), bytes(32), 7, (1,), 0, 9, count, merkle.root(ids))
    for id, proof in zip(ids, receipt_proofs(receipt, bytes(64), ids), strict=True):
        again = parse_receipt_untrusted(proof.to_bytes())
        assert again == proof
        assert again.covers(id)
        assert not again.covers(DeltaId(digest("delta", b"another")))
        assert again.subject == Receipt.id_of(receipt.to_body())
