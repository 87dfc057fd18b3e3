"""A run is one or more deltas that are checked, stored and sent as a unit.

Consecutive deltas of one log that were signed and admitted together share one encoding
(`hive.memory.deltas.joined`). A single delta is a run of one (`Alone`) in its own envelope, with
Merkle paths if it was signed in a batch. To check the deltas of a run separately, split it into
envelopes.

Handling 64 headers costs more than their shared signature. Readers rebuild the headers from a run,
so ids and proofs are unchanged.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field
from typing import Any, Final, Protocol

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import (
    PERMANENT_KINDS,
    Claim,
    Delta,
    Header,
    Undecoded,
    commitment_of,
    decode_delta_typed,
    id_in_untrusted,
    is_delta_canonical,
)
from hive.memory.deltas.joined import (
    JOINED_SHAPE,
    LABEL,
    RUN_BYTES_MAX,
    VERSION,
    Columns,
    Common,
    Joined,
    join,
)
from hive.memory.deltas.log import Head
from hive.memory.deltas.receipt import (
    ReceiptProof,
    parse_receipt_untrusted,
    receipt_name_untrusted,
    receipt_untrusted,
)
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.wire import merkle
from hive.wire.clock import Hlc
from hive.wire.codec import decode_typed, is_canonical
from hive.wire.ids import DeltaId, Digest, Inception


class Run(Protocol):
    """One or more consecutive deltas of one chain, not yet verified."""

    @property
    def envelope(self) -> bytes:
        """The run's wire encoding."""

    @property
    def receipt(self) -> ReceiptProof | None:
        """The admitting node's receipt; None on a fresh write."""

    @property
    def name(self) -> Digest:
        """The id by which peers deduplicate the run: that of its only delta, or of its receipt.

        A run that has no receipt yet uses the id of its last delta.
        """

    @property
    def first(self) -> Header:
        """The header of the first delta."""

    @property
    def chain(self) -> Digest:
        """The blinded name of its author log."""

    @property
    def count(self) -> int:
        """How many deltas it holds."""

    @property
    def ids(self) -> tuple[DeltaId, ...]:
        """The delta ids, in order."""

    @property
    def kinds(self) -> tuple[int, ...]:
        """The `Kind` of each delta."""

    @property
    def stamps(self) -> tuple[int, ...]:
        """The HLC timestamp of each delta."""

    @property
    def last_sequence(self) -> int:
        """The sequence of the last delta."""

    @property
    def last_stamp(self) -> Hlc:
        """The HLC timestamp of the last delta."""

    @property
    def opening(self) -> Delta:
        """The first delta."""

    @property
    def deltas(self) -> tuple[Delta, ...]:
        """The deltas, each with the proofs that let it be verified alone."""

    def delta(self, id: DeltaId) -> Delta:
        """The delta with this id, which must be in the run."""

    @property
    def is_whole(self) -> bool:
        """Whether every delta has its body."""

    @property
    def is_ascending(self) -> bool:
        """Whether stamps rise from delta to delta, as those of a chain must."""

    @property
    def signature_count(self) -> int:
        """How many signatures its author made for it."""

    @property
    def bytes_count(self) -> int:
        """The total size of the headers and bodies, independent of the run's encoding."""

    @property
    def root(self) -> Digest:
        """The root of the tree over its ids."""

    def is_covered(self, receipt: ReceiptProof) -> bool:
        """Whether the receipt covers this run's deltas."""

    def fits_bodies(self) -> bool:
        """Whether each body that is there is the one that its header commits to."""

    def claims(self) -> tuple[Claim, ...]:
        """The author's signatures to verify; empty if an audit path is invalid."""

    def received(self, receipt: ReceiptProof) -> Run:
        """The same deltas under a receipt that covers exactly them."""


@dataclass(slots=True, eq=False)
class Alone:
    """A run of one delta, in its envelope; see `Run`."""

    opening: Delta
    receipt: ReceiptProof | None
    _envelope: bytes | None = None
    first: Header = field(init=False)
    chain: Digest = field(init=False)
    name: Digest = field(init=False)
    ids: tuple[DeltaId, ...] = field(init=False)
    kinds: tuple[int, ...] = field(init=False)
    last_sequence: int = field(init=False)
    last_stamp: Hlc = field(init=False)
    is_whole: bool = field(init=False)
    bytes_count: int = field(init=False)
    count: int = field(init=False, default=1)
    signature_count: int = field(init=False, default=1)
    is_ascending: bool = field(init=False, default=True)

    def __post_init__(self) -> None:
        delta = self.opening
        self.first = header = delta.header
        self.chain = header.chain
        self.name = Digest(delta.id)
        self.ids = (delta.id,)
        self.kinds = (header.kind,)
        self.last_sequence = header.sequence
        self.last_stamp = Hlc(header.hlc)
        self.is_whole = bool(delta.body)
        self.bytes_count = len(delta.header_bytes) + len(delta.body)

    @property
    def envelope(self) -> bytes:
        if self._envelope is None:
            self._envelope = self.opening.to_bytes()
        return self._envelope

    @property
    def stamps(self) -> tuple[int, ...]:
        return (self.first.hlc,)

    @property
    def deltas(self) -> tuple[Delta, ...]:
        return (self.opening,)

    def delta(self, id: DeltaId) -> Delta:
        assert id == self.opening.id
        return self.opening

    @property
    def root(self) -> Digest:
        return merkle.root((self.opening.id,))

    def is_covered(self, receipt: ReceiptProof) -> bool:
        return receipt.covers(self.opening.id)

    def fits_bodies(self) -> bool:
        body = self.opening.body
        return not body or commitment_of(body) == self.first.commitment

    def claims(self) -> tuple[Claim, ...]:
        subject = self.opening.signed_subject(self._root_by_receipt())
        return () if subject is None else (Claim(*subject, self.opening.proof.signature),)

    def _root_by_receipt(self) -> Digest | None:
        """The receipt's Merkle root if the author signed the same tree, to avoid recomputing it."""
        found, proof = self.receipt, self.opening.proof
        if found is None or found.receipt.count != proof.count or found.path != proof.path:
            return None
        is_same = found.index == self.first.sequence - proof.first_sequence
        return Digest(found.receipt.root) if is_same else None

    def received(self, receipt: ReceiptProof) -> Alone:
        bare = self.opening
        encoded = receipt.to_bytes()
        delta = Delta(bare.id, bare.header, bare.header_bytes, bare.proof, bare.body, encoded)
        return Alone(delta, receipt)


class UndecodedRun:
    """A run that passed the type checks, but not yet those of its encoding and version."""

    __slots__ = ("_inner", "_plain", "run")

    def __init__(self, run: Run, inner: Undecoded | None, plain: Any) -> None:
        self.run = run
        self._inner = inner
        self._plain = plain

    @property
    def is_canonical(self) -> bool:
        """Whether the envelope is its own canonical encoding, and a header in it too."""
        if self._inner is None:
            return is_canonical(self.run.envelope, self._plain)
        return is_delta_canonical(self.run.envelope, self._inner)

    @property
    def is_ours(self) -> bool:
        """Whether the label and version are supported."""
        if self._inner is None:
            return bool(self._plain[:2] == (LABEL, VERSION))
        return self._inner.plain_header[:2] == (Header.LABEL, Header.VERSION)


def decode_run_typed(untrusted: bytes) -> UndecodedRun:
    """Ingress step 1: checks the types, arity and sizes of a run; raises `MalformedFrame`."""
    if untrusted[:1] == _JOINED_START[:1]:
        return _decode_joined(untrusted)
    undecoded = decode_delta_typed(untrusted)
    delta = undecoded.delta
    receipt = parse_receipt_untrusted(delta.receipt) if delta.receipt else None
    return UndecodedRun(Alone(delta, receipt, untrusted), undecoded, None)


def _decode_joined(untrusted: bytes, ids: tuple[DeltaId, ...] | None = None) -> UndecodedRun:
    plain = decode_typed(untrusted, JOINED_SHAPE, bytes_max=RUN_BYTES_MAX)
    body, signature, signatures = plain[2:5]
    columns = Columns(*plain[8])
    count = len(columns.stamps)
    if count < 2 or not columns.is_even or len(signatures) not in (1, count):
        raise MalformedFrame("the columns of a run are inconsistent")
    if len(signature) != (SIGNATURE_BYTES if body else 0):
        raise MalformedFrame("a run must have both a receipt and its signature, or neither")
    receipt = receipt_untrusted(body, signature) if body else None
    common, sequence, previous = Common(*plain[5]), plain[6], plain[7]
    run = join(receipt, signatures, common, sequence, previous, columns, untrusted, ids)
    return UndecodedRun(run, None, plain)


def parse_own_joined(envelope: bytes, ids: tuple[DeltaId, ...]) -> Joined:
    """Parses a stored, already verified run, reusing its stored ids."""
    run = _decode_joined(envelope, ids).run
    if not isinstance(run, Joined) or run.count != len(ids):
        raise MalformedFrame("the run does not match the stored one")
    return run


_JOINED_START: Final = bytes((0x90 | len(JOINED_SHAPE.fields),)) + b"\xa3run\x01"
_BIN_8: Final = 0xC4


def name_in_untrusted(untrusted: bytes) -> Digest:
    """Computes `Run.name` without decoding the envelope. Invalid input gives a meaningless id."""
    if not untrusted.startswith(_JOINED_START):
        return id_in_untrusted(untrusted)  # type: ignore[return-value]
    at = len(_JOINED_START)
    if len(untrusted) < at + 3:
        return receipt_name_untrusted(b"")
    if untrusted[at] == _BIN_8:
        return receipt_name_untrusted(untrusted[at + 2 : at + 2 + untrusted[at + 1]])
    size = untrusted[at + 1] << 8 | untrusted[at + 2]
    return receipt_name_untrusted(untrusted[at + 3 : at + 3 + size])


def head_after_run(run: Run) -> Head:
    """The head of the chain after this run is appended."""
    first = run.first
    author, writer = Inception(first.author), Inception(first.writer)
    ends = (run.last_sequence, run.ids[-1], run.last_stamp)
    return Head(run.chain, first.namespace, author, writer, *ends)


def alone(delta: Delta) -> Alone:
    """A delta as a run of one."""
    return Alone(delta, parse_receipt_untrusted(delta.receipt) if delta.receipt else None)


def joined(deltas: Sequence[Delta]) -> Joined | None:
    """Consecutive deltas as one run; None where they were not signed and admitted as one."""
    receipts = [alone(delta).receipt for delta in deltas]
    first, proof = deltas[0], receipts[0]
    if proof is None or proof.receipt.count != len(deltas) or len(deltas) < 2:
        return None
    for at, (delta, found) in enumerate(zip(deltas, receipts, strict=True)):
        is_same = found is not None and (found.body, found.index) == (proof.body, at)
        if not is_same or not delta.body or delta.header.kind in PERMANENT_KINDS:
            return None
    signatures = _signatures(deltas)
    if not signatures:
        return None
    receipt = ReceiptProof(proof.receipt, proof.body, proof.signature, 0, ())
    header, parents = first.header, tuple(delta.header.parents for delta in deltas)
    columns = Columns(
        tuple(delta.header.hlc for delta in deltas),
        tuple(delta.header.kind for delta in deltas),
        parents if any(parents) else (),
        tuple(delta.body for delta in deltas),
    )
    common = Common(*(getattr(header, name) for name in Common._fields))
    run = join(receipt, signatures, common, header.sequence, header.previous, columns)
    is_exact = run.ids == tuple(delta.id for delta in deltas)
    return run if is_exact and len(run.envelope) <= RUN_BYTES_MAX else None


def _signatures(deltas: Sequence[Delta]) -> tuple[bytes, ...]:
    """One batch signature, or one signature per delta; empty if part of a batch is missing."""
    proofs, first = [delta.proof for delta in deltas], deltas[0].header.sequence
    if all(proof.count == 0 for proof in proofs):
        return tuple(proof.signature for proof in proofs)
    one = (proofs[0].signature, first, len(deltas))
    if all((proof.signature, proof.first_sequence, proof.count) == one for proof in proofs):
        return (proofs[0].signature,)
    return ()
