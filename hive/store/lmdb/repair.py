"""Takes a damaged entry out of the tables, so that a verified copy can take its position."""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

from hive.errors import DAMAGED_HINT, StoreDamaged
from hive.memory.deltas.delta import Delta, commitment_of
from hive.memory.deltas.log import Head, Held, State
from hive.store.lmdb import id_index
from hive.store.lmdb.blocks import deltas_in, row_at
from hive.store.lmdb.entries import EntryReader, pack_alone
from hive.store.lmdb.reindex import UNREADABLE
from hive.store.lmdb.schema import Tables, Transaction, number_key, number_of, position_key


class Remains(NamedTuple):
    """The body and erasure state recovered from a damaged entry."""

    body: bytes = b""
    """Empty unless it matches the commitment."""
    was_erased: bool = False
    was_forgotten: bool = False


def take_out(
    txn: Transaction, tables: Tables, chain: tuple[int, Head], delta: Delta, times_key: bytes
) -> Remains | None:
    """Removes the old entry of `delta`. None, and no change, if the log does not contain it."""
    number, head = chain
    sequence = delta.header.sequence
    row = id_index.row_of(txn, tables, delta.id)
    if sequence > head.sequence or (row is None and not _is_linked(txn, tables, chain, delta)):
        return None
    _split_block(txn, tables, number, sequence)
    row = row or row_at(txn, tables, number, sequence)
    old = _read(txn, tables, row)
    is_other = (
        old and old.delta.id != delta.id and id_index.row_of(txn, tables, old.delta.id) == row
    )
    if row is None or is_other:
        return Remains()
    body, entry = txn.pop(row, db=tables.bodies) or b"", txn.pop(row, db=tables.log) or b""
    txn.delete(row, db=tables.missing)
    was_erased = not txn.put(row, b"", db=tables.erased, overwrite=False)
    states = entry[:1], txn.get(times_key, db=tables.times)
    return Remains(
        body if commitment_of(body) == delta.header.commitment else b"",
        was_erased and not body,
        not body and bytes((State.FORGOTTEN,)) in states,
    )


def require_true_head(
    txn: Transaction,
    tables: Tables,
    by_author: bytes,
    chain: tuple[int, Head] | None,
    ids: id_index.IdWriter,
) -> None:
    """Raises `StoreError` if the stored head, or its absence, contradicts the other tables."""
    if chain is None:
        is_true = txn.get(by_author, db=tables.by_author) is None
    else:
        number, head = chain
        row = row_at(txn, tables, number, head.sequence)
        listed = ids.get(head.delta)
        is_last = row_at(txn, tables, number, head.sequence + 1) is None
        is_true = is_last and (listed == row if listed else _read(txn, tables, row) is None)
    if not is_true:
        raise StoreDamaged("the stored end of a log is damaged", hint=DAMAGED_HINT)


def _read(txn: Transaction, tables: Tables, row: bytes | None) -> Held | None:
    with suppress(*UNREADABLE):
        return EntryReader(txn, tables).held(row) if row else None
    return None


def _is_linked(txn: Transaction, tables: Tables, chain: tuple[int, Head], delta: Delta) -> bool:
    """Whether the head or the next delta names this one."""
    number, head = chain
    following = _read(txn, tables, row_at(txn, tables, number, delta.header.sequence + 1))
    return delta.id in (head.delta, following and following.delta.header.previous)


def _split_block(txn: Transaction, tables: Tables, chain: int, sequence: int) -> None:
    """Gives each position of the block around `sequence` its own row, if there is such a block.

    The rows of a block that does not decode stay empty until their deltas are fetched.
    """
    wanted = position_key(chain, sequence)
    with txn.cursor(db=tables.positions) as cursor:
        is_there = cursor.set_range(wanted + b"\0")
        if not (cursor.prev() if is_there else cursor.last()):
            return
        key, position = cursor.item()
    ahead, count = int.from_bytes(wanted) - int.from_bytes(key), int.from_bytes(position[8:9])
    if ahead >= count:
        return
    first, deltas = number_of(position[:8]), tuple[Delta, ...]()
    with suppress(*UNREADABLE):
        deltas = deltas_in(txn.pop(number_key(first), db=tables.log))
    for at in range(count):
        row = number_key(first + at)
        txn.put(position_key(chain, sequence - ahead + at), row, db=tables.positions)
        for delta in deltas[at : at + 1]:
            txn.put(row, pack_alone(delta, State.LIVE), db=tables.log)
            txn.put(row, delta.body, db=tables.bodies)
