"""Stores the deltas of consecutive rows in little space, once some have lost their bodies.

A *pack* is a kind of block (see `blocks`) that only a compaction writes. It holds either one signed
batch, or deltas of any logs that were signed separately and are erased or are forgets. Only the
second kind can have a dictionary. If the deltas follow each other in one log, `positions` lists
only the first.

    a zero byte, 128 plus the count of deltas, the key of a dictionary, whether they are of one log,
    the size of the next part, the headers, proofs and receipts in zlib's format, the other bodies

A pack omits what can be computed: `previous`, the audit paths of its batch, and the root of a
receipt for one delta. Each delta keeps one digest. That is its id if it has a body, and otherwise
its commitment. So reading a live delta hashes only the erased ones directly before it.

Bodies are not compressed, so a search of the file's bytes still finds every text. The exception is
a *bare forget*, which names one target and gives no reason. Its body is in the compressed part,
whose checksum detects damage, so it needs no digest.

The dictionary has the ids that all packs of one signing key repeat. It is stored in `groves`.
"""

from __future__ import annotations

import hashlib
import struct
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property, lru_cache
from itertools import accumulate, pairwise
from typing import Any, Final, NamedTuple

from hive.errors import DAMAGED_HINT, MalformedFrame, StoreDamaged
from hive.memory.deltas.bodies import ForgetBody, parse_body_untrusted
from hive.memory.deltas.delta import OMITTED_PROOF, Delta, Header, Kind, Proof, commitment_of
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.store.lmdb.blocks import MARK, PACK_FLAG, is_pack
from hive.store.lmdb.schema import Tables, Transaction
from hive.wire import merkle
from hive.wire.codec import Unchecked, decode_typed, encode
from hive.wire.ids import DIGEST_BYTES, ZERO_DIGEST, DeltaId

PACKS_READ: Final = 64
"""The size of the cache of decoded packs, up to about 100 kB each."""

_FRONT: Final = struct.Struct(">BB8s?I")
_NO_DICTIONARY: Final = bytes(8)
_ONE_LOG_AT: Final = 2 + len(_NO_DICTIONARY)
_OF_THIS_BATCH: Final = 0
"""Stands for an audit path in the tree over the pack's own ids."""


class _Fields(NamedTuple):
    """What a pack stores of one delta, apart from its state, its digest and its body."""

    front: tuple[Any, ...]
    """The fields of the header before its sequence."""
    sequence_offset: int
    """The sequence minus the delta's index, which is the same for consecutive deltas."""
    previous: Any
    """An id, or how many rows earlier in the pack that delta is."""
    back: tuple[Any, ...]
    """The fields between `previous` and the commitment."""
    signature: bytes
    batch_first: int
    batch_count: int
    path: Any
    receipt: bytes
    lacks_root: bool
    receipt_signature: bytes
    receipt_index: int
    receipt_path: Any
    forget: bytes
    """Of a forget: the value in the `forgets` table that its `folded_forgets` share."""


class Pack:
    """A decoded pack. It builds each delta on first use, and raises `StoreDamaged`."""

    def __init__(self, value: bytes, dictionary: bytes) -> None:
        with _decoding():
            end = _FRONT.size + _FRONT.unpack_from(value)[-1]
            inflater = zlib.decompressobj(zdict=dictionary)
            plain = _decode(inflater.decompress(value[_FRONT.size : end]))
            self._states, sizes, self._digests, self._bare_forgets, self._rows = plain
            spans = pairwise(accumulate(sizes, initial=end))
            self.bodies = [
                bare or value[start:stop]
                for bare, (start, stop) in zip(self._bare_forgets, spans, strict=True)
            ]
            if not inflater.eof or len(self.bodies) != value[1] - PACK_FLAG:
                raise ValueError("it is incomplete")
        self._headers: dict[int, tuple[DeltaId, Header, bytes]] = {}

    def state_at(self, nth: int) -> State:
        return State(self._states[nth])

    def id_at(self, nth: int) -> DeltaId:
        with _decoding():
            return self._id(nth)

    def headers(self) -> list[Header]:
        with _decoding():
            return [self._header(nth)[1] for nth in range(len(self.bodies))]

    def forget_at(self, nth: int) -> tuple[DeltaId, bytes]:
        """The id of a forget, and the value of its folded entries."""
        with _decoding():
            return self._id(nth), self._fields(nth).forget

    def held_at(self, first_row: int, nth: int, *, with_proof: bool = True) -> Held:
        """The proof needs the ids of the whole batch."""
        with _decoding():
            id, header, header_bytes = self._header(nth)
            fields = self._fields(nth)
            proof = self._proof(fields, nth) if with_proof else OMITTED_PROOF
            receipt = self._receipt(fields, nth, with_path=with_proof)
            delta = Delta(id, header, header_bytes, proof, self.bodies[nth], receipt)
            return Held(first_row + nth, delta, self.state_at(nth))

    def all_held(self, first_row: int, *, with_proof: bool = True) -> list[Held]:
        return [
            self.held_at(first_row, nth, with_proof=with_proof) for nth in range(len(self.bodies))
        ]

    def _fields(self, nth: int) -> _Fields:
        return _Fields(*_decode(self._rows[nth]))

    def _digest(self, nth: int) -> bytes:
        digest: bytes = self._digests[nth * DIGEST_BYTES : (nth + 1) * DIGEST_BYTES]
        return digest

    def _keeps_id(self, nth: int) -> bool:
        return bool(self.bodies[nth]) and not self._bare_forgets[nth]

    def _id(self, nth: int) -> DeltaId:
        return DeltaId(self._digest(nth)) if self._keeps_id(nth) else self._header(nth)[0]

    def _header(self, nth: int) -> tuple[DeltaId, Header, bytes]:
        if nth not in self._headers:
            fields, body = self._fields(nth), self.bodies[nth]
            previous = fields.previous
            if isinstance(previous, int):
                previous = self._id(range(nth)[-previous])
            commitment = commitment_of(body) if body else self._digest(nth)
            sequence = fields.sequence_offset + nth
            values: tuple[Any, ...] = (*fields.front, sequence, previous, *fields.back, commitment)
            encoded = encode((Header.LABEL, Header.VERSION, *values))
            id = self._digest(nth) if self._keeps_id(nth) else Header.id_of(encoded)
            self._headers[nth] = DeltaId(id), Header(*values), encoded
        return self._headers[nth]

    @cached_property
    def _tree(self) -> merkle.Levels:
        return merkle.levels([self._id(nth) for nth in range(len(self.bodies))])

    def _proof(self, fields: _Fields, nth: int) -> Proof:
        path = merkle.path(self._tree, nth) if fields.path == _OF_THIS_BATCH else fields.path
        return Proof(fields.signature, fields.batch_first, fields.batch_count, path)

    def _receipt(self, fields: _Fields, nth: int, *, with_path: bool) -> bytes:
        if not fields.receipt:
            return b""
        body = fields.receipt + (merkle.root((self._id(nth),)) if fields.lacks_root else b"")
        index, path = fields.receipt_index, fields.receipt_path
        if path == _OF_THIS_BATCH:
            index, path = nth, merkle.path(self._tree, nth) if with_path else ()
        return encode((body, fields.receipt_signature, index, path))


def pack_in(txn: Transaction, tables: Tables, value: bytes) -> Pack:
    """Decodes a value of the `log` table for which `is_pack` holds; raises `StoreDamaged`."""
    key = dictionary_key_in(value)
    return _cached_pack(value, txn.get(key, b"", db=tables.groves) if key else b"")


_cached_pack = lru_cache(maxsize=PACKS_READ)(Pack)


def dictionary_key_in(value: bytes) -> bytes:
    """The key in `groves` of a pack's dictionary; empty if it has none."""
    name = value[2 : 2 + len(_NO_DICTIONARY)]
    return b"" if name == _NO_DICTIONARY else b"d" + name


def has_own_positions(value: bytes) -> bool:
    """Whether `positions` lists each row of a block, and not just the first with a count."""
    return is_pack(value) and value[_ONE_LOG_AT : _ONE_LOG_AT + 1] == b"\0"


def follows(held: Held, before: Held) -> bool:
    """Whether a delta is the next after another, both in the store and in its log."""
    return held.row == before.row + 1 and held.delta.header.previous == before.delta.id


def is_bare_forget(delta: Delta) -> bool:
    """Whether it is a forget of one target, without a reason."""
    if delta.header.kind == Kind.FORGET:
        with suppress(MalformedFrame):
            body = parse_body_untrusted(Kind.FORGET, delta.body)
            return isinstance(body, ForgetBody) and len(body.targets) == 1 and not body.reason
    return False


def dictionary_for(delta: Delta, org: bytes) -> bytes:
    """What the header, the receipt and the forgets of one signing key always repeat.

    It has no name, so that it can outlive a namespace.
    """
    header = delta.header
    repeated = org.hex().encode() + encode(
        (header.federation, header.author, header.writer, header.leaf)
    )
    if delta.receipt:
        found = parse_receipt_untrusted(delta.receipt)
        end = found.body.find(found.receipt.node_record) + DIGEST_BYTES
        repeated += found.body[:end]
    return repeated


def encode_pack(rows: Sequence[Held], forgets: Mapping[int, bytes], dictionary: bytes) -> bytes:
    """Encodes consecutive rows. `forgets` has `_Fields.forget` by row.

    Raises `MalformedFrame` for a receipt that does not decode.
    """
    deltas = [held.delta for held in rows]
    tree = merkle.levels([delta.id for delta in deltas])
    indexes: dict[bytes, int] = {delta.id: nth for nth, delta in enumerate(deltas)}
    fields = (
        _fields_of(held.delta, nth, indexes, merkle.path(tree, nth), forgets.get(held.row, b""))
        for nth, held in enumerate(rows)
    )
    bare_forgets = tuple(delta.body if is_bare_forget(delta) else b"" for delta in deltas)
    bodies = [b"" if bare else delta.body for bare, delta in zip(bare_forgets, deltas, strict=True)]
    plain = (
        bytes(held.state for held in rows),
        tuple(map(len, bodies)),
        b"".join(map(_digest_of, deltas)),
        bare_forgets,
        tuple(encode(tuple(row)) for row in fields),
    )
    deflater = zlib.compressobj(zlib.Z_BEST_COMPRESSION, zdict=dictionary)
    compressed = deflater.compress(encode(plain)) + deflater.flush()
    name = hashlib.sha256(dictionary).digest() if dictionary else _NO_DICTIONARY
    is_one_log = all(follows(held, before) for before, held in pairwise(rows))
    front = _FRONT.pack(MARK, PACK_FLAG + len(rows), name, is_one_log, len(compressed))
    return b"".join((front, compressed, *bodies))


def _digest_of(delta: Delta) -> bytes:
    """A bare forget gets zeros, which take no space once they are compressed."""
    if not delta.body:
        return delta.header.commitment
    return ZERO_DIGEST if is_bare_forget(delta) else delta.id


def _fields_of(
    delta: Delta, nth: int, indexes: Mapping[bytes, int], own_path: tuple[bytes, ...], forget: bytes
) -> _Fields:
    header, proof = delta.header, delta.proof
    distance = nth - indexes.get(header.previous, nth)
    receipt: tuple[Any, ...] = (b"", False, b"", 0, ())
    if delta.receipt:
        found = parse_receipt_untrusted(delta.receipt)
        body = found.body.removesuffix(merkle.root((delta.id,)))
        place = (0, _OF_THIS_BATCH) if found.path == own_path != () else (found.index, found.path)
        receipt = (body, body != found.body, found.signature, *place)
    return _Fields._make(
        (
            (header.federation, header.namespace, header.author, header.writer, header.leaf),
            header.sequence - nth,
            distance if distance > 0 else header.previous,
            (
                header.hlc,
                header.epochs,
                header.lease,
                header.residency,
                int(header.kind),
                header.parents,
            ),
            proof.signature,
            proof.first_sequence,
            proof.count,
            _OF_THIS_BATCH if proof.path == own_path != () else proof.path,
            *receipt,
            forget,
        )
    )


def _decode(encoded: bytes) -> Any:
    return decode_typed(encoded, Unchecked(), bytes_max=len(encoded))


@contextmanager
def _decoding() -> Iterator[None]:
    try:
        yield
    except (MalformedFrame, zlib.error, struct.error, TypeError, ValueError, LookupError) as error:
        raise StoreDamaged(f"a pack does not decode: {error}", hint=DAMAGED_HINT) from None
