"""Deltas: the signed header, its proof, and the envelope a delta travels in.

The header is what is signed; the body travels beside it and is bound by a commitment, so it can
be erased while header and chain stay verifiable. One chain (author log) exists per
(author, writer, namespace); sequences start at 1 and `previous` of the first is 32 zero bytes.
A proof is a signature over the delta's id, or over a batch: one Merkle root over up to 64
consecutive deltas of one chain, each of which travels alone with its audit path.
"""

from __future__ import annotations

from dataclasses import field
from enum import IntEnum
from functools import lru_cache
from hashlib import sha256
from typing import Annotated, Final, NamedTuple, NoReturn, cast

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.trust.capability import (
    ALL_ACTIONS,
    ENTITY,
    FORGET_OWN,
    INVALIDATE,
    LINK,
    NAME_BYTES_MAX,
    REGION_COUNT_MAX,
    REMEMBER,
    SUPERSEDE,
)
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.trust.records import chain_digest
from hive.wire import merkle
from hive.wire.clock import Hlc
from hive.wire.codec import Array, Fields, Integer, Octets, Text, decode_typed, encode, is_canonical
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, DeltaId, Digest, Inception, digest
from hive.wire.schema import Part, Record, part, record

HEADER_BYTES_MAX: Final = 4_096
BODY_BYTES_MAX: Final = 128 * 1_024
RECEIPT_BYTES_MAX: Final = 2_048
PARENT_COUNT_MAX: Final = 32
EPOCH_COUNT_MAX: Final = 2
BATCH_COUNT_MAX: Final = 64
BATCH_CACHE_COUNT: Final = 1_024
"""The size of the batch digest cache, about 400 B an entry. All deltas of a batch share one."""

PATH_COUNT_MAX: Final = 6
SALT_BYTES: Final = 32
DELTA_BYTES_MAX: Final = HEADER_BYTES_MAX + BODY_BYTES_MAX + RECEIPT_BYTES_MAX + 1_024

_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Number = Annotated[int, Integer()]
_Path = Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), PATH_COUNT_MAX)]


class Kind(IntEnum):
    """What a delta does."""

    MEMORY = 1
    LINK = 2
    INVALIDATE = 3
    ENTITY = 4
    SUPERSEDE = 5
    FORGET = 6
    READS = 7


PERMANENT_KINDS: Final = (Kind.FORGET, Kind.READS)
"""The kinds that nobody can forget or amend. They never expire, and are never joined into runs."""

ACTION_OF: Final[dict[int, int]] = {
    Kind.MEMORY: REMEMBER,
    Kind.LINK: LINK,
    Kind.INVALIDATE: INVALIDATE,
    Kind.ENTITY: ENTITY,
    Kind.SUPERSEDE: SUPERSEDE,
    Kind.FORGET: FORGET_OWN,
    Kind.READS: ALL_ACTIONS + 1,  # no capability has it: only a node signs these
}
"""The action a leaf needs for a kind; a forget of others' deltas needs `FORGET_ANY` beside it."""


@record("delta", 1, bytes_max=HEADER_BYTES_MAX)
class Header(Record):
    """What an author signs.

    `author` is the agent's inception, `writer` that of the node it writes through, `leaf` the id
    of the agent or session record whose key verifies. `epochs` are the policy epochs evaluated,
    `lease` the writer's lease (0: none yet), `residency` the regions that may hold it (empty:
    all), `commitment` binds the body.
    """

    federation: _Id
    namespace: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    author: _Id
    writer: _Id
    leaf: _Id
    sequence: Annotated[int, Integer(1)]
    previous: _Id
    hlc: _Number
    epochs: Annotated[tuple[int, ...], Array(Integer(), EPOCH_COUNT_MAX)]
    lease: _Number
    residency: Annotated[tuple[str, ...], Array(Text(NAME_BYTES_MAX), REGION_COUNT_MAX)]
    kind: Annotated[int, Integer(Kind.MEMORY, Kind.READS)]
    parents: Annotated[
        tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), PARENT_COUNT_MAX)
    ]
    commitment: _Id

    @property
    def chain(self) -> Digest:
        """The blinded name of the author log this delta belongs to."""
        return chain_digest(Inception(self.author), Inception(self.writer), self.namespace)

    @property
    def stamp(self) -> Hlc:
        """The author's hybrid logical clock timestamp."""
        return Hlc(self.hlc)


@record("batch", 1, bytes_max=512)
class Batch(Record):
    """What is signed for up to 64 consecutive deltas of one chain; leaves are the delta ids."""

    federation: _Id
    chain: _Id
    first_sequence: _Number
    count: Annotated[int, Integer(2, BATCH_COUNT_MAX)]
    root: _Id


@part
class Proof(Part):
    """The author's signature: over the delta's id (`count` 0) or over the batch it is in."""

    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]
    first_sequence: _Number
    count: Annotated[int, Integer(0, BATCH_COUNT_MAX)]
    path: _Path


class _OmittedProof:
    """Fails on any use, so that its delta cannot be encoded, stored, sent or verified."""

    def __getattr__(self, name: str) -> NoReturn:
        raise AttributeError(f"the delta was loaded without its proof, so `{name}` is unavailable")


OMITTED_PROOF: Final = cast("Proof", _OmittedProof())
"""The proof of a delta that was loaded only to be shown."""


class Claim(NamedTuple):
    """A signature to verify, with the label and digest that it covers."""

    label: str
    subject: Digest
    signature: bytes


ENVELOPE_SHAPE: Final = Fields(
    (
        Octets(1, HEADER_BYTES_MAX),
        Proof.SHAPE,
        Octets(0, BODY_BYTES_MAX),
        Octets(0, RECEIPT_BYTES_MAX),
    )
)


@dataclass(frozen=True, slots=True)
class Delta:
    """A decoded delta with its exact header bytes, not yet verified.

    `body` is empty where it was erased or has not arrived; `receipt` is empty on a fresh write.
    """

    id: DeltaId
    header: Header
    header_bytes: bytes
    proof: Proof
    body: bytes
    receipt: bytes
    _is_intact: bool = field(default=False, init=False, repr=False, compare=False)
    """Whether the hashes have been checked. A copy from `replace` is checked again."""

    @property
    def is_its_own(self) -> bool:
        """Whether the header hashes to the delta's id.

        A stored run derives each header's commitment from the body. After disk damage to a body,
        header and body still match each other, so only this check finds the damage.
        """
        return sha256(_ID_PREFIX + self.header_bytes).digest() == self.id

    @property
    def is_damaged(self) -> bool:
        """Whether the stored bytes no longer match the id, or the body's commitment."""
        if not self._is_intact:
            fits = not self.body or commitment_of(self.body) == self.header.commitment
            if fits and self.is_its_own:
                self.note_intact()
        return not self._is_intact

    def note_intact(self) -> None:
        """Spares `is_damaged` its hashes. The caller must have checked both of them."""
        object.__setattr__(self, "_is_intact", True)

    @property
    def blinded_id(self) -> DeltaId:
        """The id shown to nodes that may not hold the delta (P7).

        It is salted with the commitment, which is random, survives a forget, and is known only to
        nodes that have the header.
        """
        return DeltaId(digest("hive/blinded-id", self.header.commitment + self.id))

    def to_bytes(self) -> bytes:
        """The canonical envelope."""
        return encode((self.header_bytes, self.proof.to_plain(), self.body, self.receipt))

    def signed_subject(self, root: Digest | None = None) -> tuple[str, Digest] | None:
        """The label and digest that the signature covers; None if the audit path is invalid.

        A caller that already knows the batch's Merkle root can pass it as `root`.
        """
        header, proof = self.header, self.proof
        if proof.count == 0:
            return Header.LABEL, Digest(self.id)
        if proof.count < 2:
            return None
        if root is None:
            index = header.sequence - proof.first_sequence
            root = merkle.root_from_proof(self.id, index, proof.count, proof.path)
        if root is None:
            return None
        first, count = proof.first_sequence, proof.count
        return Batch.LABEL, batch_digest(header.federation, header.chain, first, count, root)


@lru_cache(maxsize=BATCH_CACHE_COUNT)
def batch_digest(
    federation: bytes, chain: Digest, first_sequence: int, count: int, root: Digest
) -> Digest:
    """The digest that an author signs for a batch with this Merkle root."""
    return Batch.id_of(Batch(federation, chain, first_sequence, count, root).to_body())


def commitment_of(body: bytes) -> Digest:
    """The labelled SHA-256 digest by which a header commits to its body."""
    return digest("hive/body", body)


@dataclass(frozen=True, slots=True)
class Undecoded:
    """A delta that passed the type checks (ingress step 1), but not yet the canonical form
    check."""

    delta: Delta
    plain_envelope: tuple[bytes, tuple[object, ...], bytes, bytes]
    plain_header: tuple[object, ...]


def id_in_untrusted(untrusted: bytes) -> DeltaId:
    """Computes an envelope's delta id without decoding it. Invalid input gives a meaningless id."""
    if len(untrusted) < 4:
        header = b""
    elif untrusted[1] == _BIN_8:
        header = untrusted[3 : 3 + untrusted[2]]
    else:
        header = untrusted[4 : 4 + (untrusted[2] << 8 | untrusted[3])]
    return sha256(_ID_PREFIX + header).digest()  # type: ignore[return-value]


def decode_delta_typed(untrusted: bytes) -> Undecoded:
    """Ingress step 1: checks the types, arity and sizes of the envelope and header.

    Raises `MalformedFrame`. Any label and version pass here, because step 3 checks their values.
    """
    envelope = decode_typed(untrusted, ENVELOPE_SHAPE, bytes_max=DELTA_BYTES_MAX)
    header_bytes, plain_proof, body, receipt = envelope
    plain_header = decode_typed(header_bytes, _OPEN_HEADER, bytes_max=HEADER_BYTES_MAX)
    delta = Delta(
        DeltaId(digest(plain_header[0], header_bytes)),
        Header(*plain_header[2:]),
        header_bytes,
        Proof(*plain_proof),
        body,
        receipt,
    )
    return Undecoded(delta, envelope, plain_header)


_ID_PREFIX: Final = Header.LABEL.encode() + b"\0"
_BIN_8: Final = 0xC4
_OPEN_HEADER: Final = Fields((Text(32), Integer(), *Header.SHAPE.fields))


def is_delta_canonical(untrusted: bytes, undecoded: Undecoded) -> bool:
    """Ingress step 2: whether the envelope and header are canonically encoded."""
    return is_canonical(undecoded.delta.header_bytes, undecoded.plain_header) and is_canonical(  # type: ignore[arg-type]
        untrusted,
        undecoded.plain_envelope,  # type: ignore[arg-type]
    )


def parse_delta_untrusted(untrusted: bytes) -> Delta:
    """Decodes a delta and checks its encoding and version; raises `MalformedFrame`."""
    undecoded = decode_delta_typed(untrusted)
    if not is_delta_canonical(untrusted, undecoded):
        raise MalformedFrame("a delta is not canonically encoded")
    if undecoded.plain_header[:2] != (Header.LABEL, Header.VERSION):
        raise MalformedFrame("not a delta of a supported version")
    return undecoded.delta
