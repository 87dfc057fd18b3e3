"""Keeps an entry of the `forgets` table as five bytes in the `erased` row of its target.

An entry in `forgets` takes about 190 bytes, which is more than a short memory frees. So a
compaction *folds* it: the target's row refers to the forget's row, whose pack has the rest.

Both rows are in packs, and no write changes a packed row without splitting its pack first. A split
*unfolds* every entry that refers to one of its rows. So writes only ever deal with `forgets`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Final

from hive.errors import MalformedFrame, StoreDamaged
from hive.memory.deltas.bodies import ForgetBody, parse_body_untrusted
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Held
from hive.store.lmdb import id_index
from hive.store.lmdb.blocks import is_pack, place_of
from hive.store.lmdb.packs import pack_in
from hive.store.lmdb.schema import FOLDED_NAME, Tables, Transaction, number_key

SCRUBBED: Final = b"\1"
"""The first byte of a value in `erased`, once the file has no trace of the row's body."""
_ROW_BYTES: Final = 5

Entry = tuple[bytes, bytes]
"""A key and a value of the `forgets` table."""


def has_folded(txn: Transaction, tables: Tables) -> bool:
    """False if no entry is folded, which saves the lookups."""
    return txn.get(FOLDED_NAME, db=tables.meta) is not None


def folded_value(erased: bytes, forget_row: int) -> bytes:
    """Adds the reference to a value of `erased`."""
    return (erased[:1] or b"\0") + forget_row.to_bytes(_ROW_BYTES)


def folded_entry(txn: Transaction, tables: Tables, target: bytes) -> Entry | None:
    """The folded entry of a target, if it has one."""
    row = id_index.row_of(txn, tables, target)
    return _entry(txn, tables, target, txn.get(row, b"", db=tables.erased)) if row else None


def folded_in(txn: Transaction, tables: Tables, erased: Iterable[Entry]) -> Iterator[Entry]:
    """The folded entries among some entries of `erased`."""
    for row, value in erased:
        if value[1:] and (place := place_of(txn, tables, row)) and is_pack(place.value):
            with suppress(StoreDamaged):
                target = pack_in(txn, tables, place.value).id_at(place.nth)
                yield from filter(None, [_entry(txn, tables, target, value)])


def unfold(txn: Transaction, tables: Tables, rows: Iterable[Held], ids: id_index.IdWriter) -> None:
    """Moves the entries that refer to these rows of a pack back into `forgets`."""
    for held in rows:
        _unfold(txn, tables, held.delta.id, number_key(held.row))
        for target in targets_of(held.delta):
            if row := ids.get(target):
                _unfold(txn, tables, target, row)


def targets_of(delta: Delta) -> tuple[bytes, ...]:
    """The targets that the body of a forget names. Only their entries can be folded."""
    if delta.header.kind == Kind.FORGET:
        with suppress(MalformedFrame):
            body = parse_body_untrusted(Kind.FORGET, delta.body)
            return body.targets if isinstance(body, ForgetBody) else ()
    return ()


def _unfold(txn: Transaction, tables: Tables, target: bytes, row: bytes) -> None:
    value = txn.get(row, b"", db=tables.erased)
    if entry := _entry(txn, tables, target, value):
        txn.put(*entry, db=tables.forgets, overwrite=False)
        txn.put(row, value[:1].strip(b"\0"), db=tables.erased)


def _entry(txn: Transaction, tables: Tables, target: bytes, erased: bytes) -> Entry | None:
    """None also if the forget's pack is damaged. Its repair derives the entries again."""
    if len(erased) != 1 + _ROW_BYTES:
        return None
    place = place_of(txn, tables, number_key(int.from_bytes(erased[1:])))
    if place is not None and is_pack(place.value):
        with suppress(StoreDamaged):
            forgetting, value = pack_in(txn, tables, place.value).forget_at(place.nth)
            return (target + forgetting, value) if value else None
    return None
