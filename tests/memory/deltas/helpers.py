"""Helpers that several test files of this package use."""

from __future__ import annotations

from dataclasses import replace

from hypothesis import HealthCheck, settings

from hive.memory.deltas.authoring import Draft, Pen, Unsigned, attach, compose
from hive.memory.deltas.bodies import MemoryBody
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import head_after
from hive.memory.deltas.receipt import Receipt, receipt_proofs
from hive.trust.crypto.keys import Ed25519Key
from hive.wire import merkle
from hive.wire.clock import Hlc
from hive.wire.ids import FederationId, Inception, RecordId, digest

KEY = Ed25519Key(b"a" * 32)
AT_US = 1_700_000_000_000_000
quick = settings(max_examples=60, deadline=None, suppress_health_check=list(HealthCheck))


def pen(namespace: str = "acme/notes") -> Pen:
    return Pen(
        federation=FederationId(digest("test", b"federation")),
        namespace=namespace,
        author=Inception(digest("test", b"ann")),
        writer=Inception(digest("test", b"node")),
        leaf=RecordId(digest("test", b"leaf")),
        epochs=(1,),
        lease=0,
        residency=(),
    )


def memory(text: str) -> Draft:
    return Draft(Kind.MEMORY, MemoryBody(digest("salt", text.encode()), text, "", (), 0, 0))


def sign(unsigned: Unsigned) -> tuple[Delta, ...]:
    return attach(unsigned, KEY.sign(unsigned.label, unsigned.subject))


def written(*texts: str, after: Delta | None = None) -> tuple[Delta, ...]:
    head = head_after(after) if after else None
    return sign(compose(pen(), [memory(text) for text in texts], head, Hlc(0), AT_US))


def receipted(delta: Delta) -> Delta:
    header = delta.header
    receipt = Receipt(
        header.federation, header.writer, bytes(32), 7, (1,), 0, 9, 1, merkle.root([delta.id])
    )
    signature = KEY.sign(Receipt.LABEL, Receipt.id_of(receipt.to_body()))
    return replace(delta, receipt=receipt_proofs(receipt, signature, [delta.id])[0].to_bytes())
