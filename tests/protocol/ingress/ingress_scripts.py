"""Builds runs of deltas with chosen contents, signatures and receipts."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from hive.memory.deltas.bodies import MemoryBody
from hive.memory.deltas.delta import Batch, Delta, Header, Kind, Proof, batch_digest, commitment_of
from hive.memory.deltas.joined import Joined
from hive.memory.deltas.receipt import Receipt, receipt_proofs
from hive.memory.deltas.run import joined
from hive.wire import merkle
from hive.wire.ids import ZERO_DIGEST, DeltaId, Digest
from tests.support.protocol.ingress_gate import ADMITTED_MS, Pen

COUNT = 12


@dataclass
class Script:
    """The parameters of a run. They are used as given, even if invalid."""

    count: int = COUNT
    is_batch: bool = True
    step: int = 1
    first_stamp: int = ADMITTED_MS << 16
    kinds: Callable[[int], int] = lambda at: Kind.MEMORY
    admitted_at_ms: int = ADMITTED_MS
    epochs: tuple[int, ...] = (1,)
    receipt_epochs: tuple[int, ...] = (1,)
    parents: Callable[[int], tuple[bytes, ...]] = lambda at: ()
    changes: dict[str, Any] = field(default_factory=dict)

    def deltas(self, pen: Pen, after: Delta | None = None, name: str = "text") -> list[Delta]:
        """The run's deltas, each with its own signature proof and receipt proof."""
        made: list[Delta] = []
        last = after
        for at in range(self.count):
            last = self._delta(pen, at, last, f"{name} {at}")
            made.append(last)
        return self._received(pen, self._signed(pen, made))

    def _delta(self, pen: Pen, at: int, after: Delta | None, text: str) -> Delta:
        body = MemoryBody(text.encode().ljust(32, b"-")[:32], text, "test", (), 0, 0).to_body()
        header = Header(
            pen.federation.id,
            "acme/notes",
            pen.agent.record.inception,
            pen.node.record.inception,
            pen.agent.id,
            after.header.sequence + 1 if after else 1,
            after.id if after else ZERO_DIGEST,
            self.first_stamp + at * self.step,
            self.epochs,
            0,
            (),
            int(self.kinds(at)),
            self.parents(at),
            commitment_of(body),
        )
        header = replace(header, **self.changes)
        octets = header.to_body()
        none = Proof(bytes(64), 0, 0, ())
        return Delta(DeltaId(Header.id_of(octets)), header, octets, none, body, b"")

    def _signed(self, pen: Pen, made: list[Delta]) -> list[Delta]:
        if not self.is_batch:
            sign = pen.agent_key.sign
            proofs = [Proof(sign(Header.LABEL, Digest(d.id)), 0, 0, ()) for d in made]
        else:
            root, paths = merkle.proofs([d.id for d in made])
            first = made[0].header
            subject = batch_digest(first.federation, first.chain, first.sequence, len(made), root)
            signature = pen.agent_key.sign(Batch.LABEL, subject)
            proofs = [Proof(signature, first.sequence, len(made), path) for path in paths]
        return [replace(d, proof=proof) for d, proof in zip(made, proofs, strict=True)]

    def _received(self, pen: Pen, made: list[Delta]) -> list[Delta]:
        ids = [d.id for d in made]
        receipt = Receipt(
            pen.federation.id,
            made[0].header.writer,
            pen.node.id,
            self.admitted_at_ms,
            self.receipt_epochs,
            0,
            1,
            len(ids),
            merkle.root(ids),
        )
        signed = pen.node_key.sign(Receipt.LABEL, Receipt.id_of(receipt.to_body()))
        proofs = receipt_proofs(receipt, signed, ids)
        return [replace(d, receipt=p.to_bytes()) for d, p in zip(made, proofs, strict=True)]


def run_of(deltas: Sequence[Delta]) -> Joined:
    run = joined(deltas)
    assert run is not None
    return run
