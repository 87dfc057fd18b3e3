"""Stores the deltas of consecutive rows in little space, once some have lost their bodies.

A *pack* is a kind of block (see `blocks`) that only a compaction writes. It holds either one signed
batch, or deltas of any logs that were signed separately and are erased or are forgets. Only the
second kind has a dictionary, and an entry in `positions` for each of its rows.

    a zero byte, 128 plus the count of deltas, the key of a dictionary, the size of the next part,
    the headers, proofs and receipts in zlib's format, the remaining bodies

A pack omits what can be computed: `previous`, the audit paths of its batch, and the root of a
receipt for one delta. Each delta keeps one digest. That is its id if it has a body, and otherwise
its commitment. So reading a live delta hashes only the erased ones directly before it.

Bodies are not compressed, so a search of the file's bytes still finds every text. The dictionary
has the ids that all packs of one signing key repeat. It is stored in `groves`.
"""

from __future__ import annotations

import hashlib
import struct
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property, lru_cache
from itertools import accumulate
from typing import Any, Final, NamedTuple

from hive.errors import MalformedFrame, StoreDamaged
from hive.memory.deltas.delta import OMITTED_PROOF, Delta, Header, Proof, commitment_of
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.store.errors import DAMAGED_HINT
from hive.store.lmdb.blocks import MARK, PACK_FLAG, is_pack
from hive.store.lmdb.schema import Tables, Transaction
from hive.wire import merkle
from hive.wire.codec import Unchecked, decode_typed, encode
from hive.wire.ids import DIGEST_BYTES, DeltaId

PACKS_READ: Final = 64
"""The size of the cache of decoded packs, up to about 100 kB each."""

_FRONT: Final = struct.Struct(">BB8sI")
_NO_DICTIONARY: Final = bytes(8)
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
            self._states, sizes, self._digests, self._rows = plain
            starts = accumulate(sizes, initial=end)
            self.bodies = [value[at : at + size] for at, size in zip(starts, sizes, strict=False)]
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

    def all_held(self, first_row: int) -> list[Held]:
        return [self.held_at(first_row, nth) for nth in range(len(self.bodies))]

    def _fields(self, nth: int) -> _Fields:
        return _Fields(*_decode(self._rows[nth]))

    def _digest(self, nth: int) -> bytes:
        digest: bytes = self._digests[nth * DIGEST_BYTES : (nth + 1) * DIGEST_BYTES]
        return digest

    def _id(self, nth: int) -> DeltaId:
        return DeltaId(self._digest(nth)) if self.bodies[nth] else self._header(nth)[0]

    def _header(self, nth: int) -> tuple[DeltaId, Header, bytes]:
        if nth not in self._headers:
            fields, body = self._fields(nth), self.bodies[nth]
            previous = fields.previous
            if isinstance(previous, int):
                previous = self._id(range(nth)[-previous])
            commitment = commitment_of(body) if body else self._digest(nth)
            sequence = fields.sequence_offset + nth
            values = (*fields.front, sequence, previous, *fields.back, commitment)
            encoded = encode((Header.LABEL, Header.VERSION, *values))
            id = self._digest(nth) if body else Header.id_of(encoded)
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
    return is_pack(value) and bool(dictionary_key_in(value))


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
    plain = (
        bytes(held.state for held in rows),
        tuple(len(delta.body) for delta in deltas),
        b"".join(delta.id if delta.body else delta.header.commitment for delta in deltas),
        tuple(encode(tuple(row)) for row in fields),
    )
    deflater = zlib.compressobj(zlib.Z_BEST_COMPRESSION, zdict=dictionary)
    compressed = deflater.compress(encode(plain)) + deflater.flush()
    name = hashlib.sha256(dictionary).digest() if dictionary else _NO_DICTIONARY
    front = _FRONT.pack(MARK, PACK_FLAG + len(rows), name, len(compressed))
    return b"".join((front, compressed, *(delta.body for delta in deltas)))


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
