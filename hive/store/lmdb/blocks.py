"""Stores a joined run as one value under the row of its first delta.

    a zero byte (no state has it), the count of deltas, their ids, the run's envelope

Its rows and positions are consecutive, and `positions` holds only the first with the count. A
forget or a truncation first splits the block into single entries. A compaction joins those again
as a second kind of block, which `packs` describes.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from hive.errors import DAMAGED_HINT, MalformedFrame, StoreDamaged
from hive.memory.deltas.delta import BATCH_COUNT_MAX, Delta
from hive.memory.deltas.joined import Joined, StoredRun
from hive.memory.deltas.run import parse_own_joined
from hive.store.lmdb.schema import Tables, Transaction, number_key, number_of, position_key, under
from hive.wire.ids import DIGEST_BYTES, DeltaId

MARK: Final = 0
PACK_FLAG: Final = 128
"""A pack adds this to its count."""
_FRONT: Final = 2
_POSITION_BYTES: Final = 8
_SEQUENCE_BYTES: Final = 8
BLOCKS_READ: Final = 128
"""The size of the cache of decoded blocks, about 60 kB each. Reads tend to be sequential."""


class Place(NamedTuple):
    """Where a delta is in a block: the block's first row and value, and which of its deltas."""

    first_row: int
    value: bytes
    nth: int

    @property
    def run(self) -> Joined:
        """The run in the block."""
        return run_in(self.value)

    def delta_without_proof(self) -> Delta:
        """Decodes only this delta, because the hits of a recall are rarely in the same block."""
        return BlockReader(self.value).delta_without_proof(self.nth)


class BlockReader:
    """Builds some deltas of one block, which it decodes once."""

    def __init__(self, value: bytes) -> None:
        self._value = value
        self._run: StoredRun | None = None

    def delta_without_proof(self, nth: int) -> Delta:
        value = self._value
        start = _FRONT + nth * DIGEST_BYTES
        id = DeltaId(value[start : start + DIGEST_BYTES])
        previous = value[start - DIGEST_BYTES : start] if nth else b""
        try:
            self._run = self._run or StoredRun(value[_FRONT + count_in(value) * DIGEST_BYTES :])
            return self._run.delta_at(nth, id, previous)
        except MalformedFrame:  # a damage report needs what is left of the delta
            return run_in(value).delta_at(nth, with_proof=False)


def is_block(value: bytes) -> bool:
    """Whether a value in the `log` table is a block, as opposed to a single entry."""
    return value[0] == MARK


def is_pack(value: bytes) -> bool:
    """Whether a value in the `log` table is a block that `packs` decodes, and `run_in` does not."""
    return is_block(value) and len(value) >= _FRONT and value[1] > PACK_FLAG


def pack_block(run: Joined) -> bytes:
    """Encodes a run as a block."""
    return b"".join((bytes((MARK, run.count)), *run.ids, run.envelope))


def count_in(value: bytes) -> int:
    """How many deltas a block holds."""
    return value[1] % PACK_FLAG


class _Block(NamedTuple):
    """A cache key that hashes only the first id, because hashing the whole value is slow."""

    value: bytes

    def __hash__(self) -> int:
        return hash(self.value[: _FRONT + DIGEST_BYTES])


def run_in(value: bytes) -> Joined:
    """Decodes the run in a block; raises `StoreError` if it is damaged."""
    return _decode(_Block(value))


@lru_cache(maxsize=BLOCKS_READ)
def _decode(block: _Block) -> Joined:
    value = block.value
    end = _FRONT + value[1] * DIGEST_BYTES
    try:
        ids: tuple[DeltaId, ...] = struct.unpack_from(f"{DIGEST_BYTES}s" * value[1], value, _FRONT)
        return parse_own_joined(value[end:], ids)
    except (MalformedFrame, ValueError, struct.error) as error:
        raise StoreDamaged(f"a block does not decode: {error}", hint=DAMAGED_HINT) from None


@lru_cache(maxsize=2)
def deltas_in(value: bytes, *, with_proof: bool = True) -> tuple[Delta, ...]:
    """The deltas in a block. Cached, because the indexer reads one block in several steps."""
    run = run_in(value)
    return tuple([run.delta_at(nth, with_proof=with_proof) for nth in range(run.count)])


def place_of(txn: Transaction, tables: Tables, row: bytes) -> Place | None:
    """The block that contains a row, or None."""
    wanted = number_of(row)
    with txn.cursor(db=tables.log) as cursor:
        # A cursor reads each value that it visits. This finds a full block without the next one.
        earliest = number_key(max(0, wanted + 1 - BATCH_COUNT_MAX))
        if cursor.set_range(earliest) and (
            place := _place_in(cursor.key(), cursor.value(), wanted)
        ):
            return place
        is_there = cursor.set_range(row)
        if not is_there or cursor.key() != row:
            is_there = cursor.prev() if is_there else cursor.last()
        return _place_in(cursor.key(), cursor.value(), wanted) if is_there else None


def _place_in(key: bytes, value: bytes, wanted: int) -> Place | None:
    first = number_of(key)
    if len(value) < _FRONT or not is_block(value) or not 0 <= wanted - first < count_in(value):
        return None
    return Place(first, value, wanted - first)


def pack_position(row: int, count: int) -> bytes:
    """Encodes a block's value in the `positions` table."""
    return number_key(row) + bytes((count,))


def rows_of_chain(txn: Transaction, tables: Tables, chain: int) -> Iterator[bytes]:
    """The rows of a log in its order, including those inside blocks. It reads only `positions`."""
    for _, value in under(txn, tables.positions, position_key(chain, 0)[:-_SEQUENCE_BYTES]):
        first = number_of(value[:_POSITION_BYTES])
        count = value[_POSITION_BYTES] if len(value) > _POSITION_BYTES else 1
        yield from map(number_key, range(first, first + count))


def positions_from(
    txn: Transaction, tables: Tables, chain: int, sequence: int
) -> Iterator[tuple[int, bytes, bool]]:
    """The sequence and row of a log's entries and blocks, and whether each is a block.

    It starts early enough to include the block that contains `sequence`.
    """
    start = position_key(chain, max(0, sequence + 1 - BATCH_COUNT_MAX))
    prefix = start[:-_SEQUENCE_BYTES]
    with txn.cursor(db=tables.positions) as cursor:
        for key, value in cursor if cursor.set_range(start) else ():
            if not key.startswith(prefix):
                return
            at = int.from_bytes(key[-_SEQUENCE_BYTES:])
            yield at, value[:_POSITION_BYTES], len(value) > _POSITION_BYTES


def row_at(txn: Transaction, tables: Tables, chain: int, sequence: int) -> bytes | None:
    """The row at a log position, whether it is a single entry or inside a block."""
    key = position_key(chain, sequence)
    with txn.cursor(db=tables.positions) as cursor:
        is_there = cursor.set_range(key)
        if is_there and cursor.key() == key:
            value: bytes = cursor.value()
            return value[:_POSITION_BYTES]
        if not (cursor.prev() if is_there else cursor.last()):
            return None
        found, value = cursor.key(), cursor.value()
    ahead = int.from_bytes(key, "big") - int.from_bytes(found, "big")
    if len(value) == _POSITION_BYTES or ahead >= value[_POSITION_BYTES]:
        return None
    return number_key(number_of(value[:_POSITION_BYTES]) + ahead)
