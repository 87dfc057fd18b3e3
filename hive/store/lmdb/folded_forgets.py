"""Keeps an entry of the `forgets` table as five bytes in the `erased` row of its target.

An entry in `forgets` takes about 190 bytes, which is more than a short memory frees. So a
compaction *folds* it: the target's row refers to the forget's row, whose pack has the rest.

Both rows are in packs, and no write changes a packed row without splitting its pack first. A split
*unfolds* every entry that refers to one of its rows. So writes only ever deal with `forgets`.

If either pack is damaged, `recovered` rebuilds the entry from the indexes. Without it, a restore
from an older backup would bring the text back.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import starmap
from typing import Final

from hive.errors import MalformedFrame, StoreDamaged
from hive.memory.deltas.bodies import ForgetBody, parse_body_untrusted
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Head, Held
from hive.protocol.ports import Forget
from hive.store.lmdb import id_index
from hive.store.lmdb.blocks import is_pack, place_of, rows_of_chain
from hive.store.lmdb.packs import pack_in
from hive.store.lmdb.schema import (
    FOLDED_NAME,
    Tables,
    Transaction,
    number_key,
    pack_forget,
    under,
    unpack_head,
)
from hive.wire.ids import DeltaId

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


def is_folded(erased: bytes) -> bool:
    """Whether a value of `erased` has the reference."""
    return len(erased) == 1 + _ROW_BYTES


def _forget_row(erased: bytes) -> bytes:
    return number_key(int.from_bytes(erased[1:]))


def folded_entry(txn: Transaction, tables: Tables, target: bytes) -> Entry | None:
    """The folded entry of a target, if it has one."""
    row = id_index.row_of(txn, tables, target)
    return _entry(txn, tables, target, txn.get(row, b"", db=tables.erased)) if row else None


def folded_at(txn: Transaction, tables: Tables, row: bytes, erased: bytes) -> Entry | None:
    """The entry that is folded into a value of `erased`; None if one of its packs is damaged."""
    if (place := place_of(txn, tables, row)) and is_pack(place.value):
        with suppress(StoreDamaged):
            target = pack_in(txn, tables, place.value).id_at(place.nth)
            return _entry(txn, tables, target, erased)
    return None


def recovered(txn: Transaction, tables: Tables, erased: Sequence[Entry]) -> list[Entry]:
    """Rebuilds what is folded into these entries of `erased`. It reads two whole indexes.

    If the forget's author is lost, the entry names the target's author. That is the narrowest
    forget that erases the target, so the real one replaces it when it arrives again.
    """
    forget_rows = {row: _forget_row(value) for row, value in erased}
    if not forget_rows:
        return []
    wanted = {*forget_rows, *forget_rows.values()}
    ids = {row: DeltaId(id) for id, row in id_index.entries_under(txn, tables) if row in wanted}
    entries: list[Entry] = []
    for row, head in _logs_of(txn, tables, forget_rows):
        if row in ids and forget_rows[row] in ids:
            forget = Forget(ids[row], ids[forget_rows[row]], head.author, False, head.namespace)
            narrowest = forget.target + forget.forgetting, pack_forget(forget)
            entries.append(folded_entry(txn, tables, forget.target) or narrowest)
    return entries


def _logs_of(
    txn: Transaction, tables: Tables, rows: Container[bytes]
) -> Iterator[tuple[bytes, Head]]:
    """Each of these rows that is in a log, with the head of that log."""
    for number, head in starmap(unpack_head, under(txn, tables.chains, b"")):
        for row in rows_of_chain(txn, tables, number):
            if row in rows:
                yield row, head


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
    if not is_folded(erased):
        return None
    place = place_of(txn, tables, _forget_row(erased))
    if place is not None and is_pack(place.value):
        with suppress(StoreDamaged):
            forgetting, value = pack_in(txn, tables, place.value).forget_at(place.nth)
            return (target + forgetting, value) if value else None
    return None
