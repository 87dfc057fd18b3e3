"""Copies a store entry by entry, and finds unreferenced receipts and audit paths.

LMDB's own copy takes whole pages, whose unused space may contain forgotten text. Receipts are
shared between logs without reference counts, so only a full scan finds those that a truncation
orphaned.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice
from pathlib import Path
from typing import Any, Final

import lmdb

from hive.errors import StoreError
from hive.store.lmdb import id_index
from hive.store.lmdb.blocks import is_pack
from hive.store.lmdb.entries import references_in
from hive.store.lmdb.folded_forgets import SCRUBBED, is_folded, recovered
from hive.store.lmdb.packing import Packing
from hive.store.lmdb.schema import (
    FOLDED_NAME,
    TABLE_COUNT_MAX,
    TABLE_NAMES,
    Tables,
    Transaction,
    is_packed,
    number_key,
    save_packed,
    under,
)
from hive.store.lmdb.transaction import WriteTransaction

ENTRIES_AT_ONCE: Final = 256
COMMIT_BYTES: Final = 8 << 20
"""The size of the keys and values in one transaction of the copy, which is held in memory."""


def copy_entries(
    source: Transaction,
    tables: Tables,
    directory: Path,
    map_bytes: int,
    *,
    checkpoint: Callable[[], None] = lambda: None,
    marks_erased: bool = False,
    packs: bool = False,
    packs_all: bool = False,
) -> None:
    """Writes what a transaction sees into an empty directory, and waits for the disk.

    `checkpoint` may raise to cancel. `marks_erased` marks the copy's erased rows as scrubbed.
    `packs` makes the copy as small as possible. Otherwise it has no packs, and the plain schema.
    `packs_all` ignores `packing.ROW_COUNT_MIN`. Raises `lmdb.Error`, `OSError` and `StoreError`.
    """
    env = lmdb.open(
        str(directory),
        map_size=map_bytes,
        max_dbs=TABLE_COUNT_MAX,
        sync=False,
        lock=False,
        mode=0o600,
        lib_version=0,
    )
    try:
        into = Tables(*(env.open_db(name.encode()) for name in TABLE_NAMES))
        copy = _Copy(env, checkpoint)
        packing = Packing(source, tables, checkpoint, packs_all=packs_all)
        for name in TABLE_NAMES:
            with source.cursor(db=getattr(tables, name)) as cursor:
                entries = id_index.entries_under(source, tables) if name == "ids" else iter(cursor)
                if marks_erased and name == "erased":
                    entries = ((key, SCRUBBED + value[1:]) for key, value in cursor)
                if packs:
                    entries = packing.entries(name, entries)
                copy.take(entries, getattr(into, name))
        copy.commit()
        with env.begin(write=True) as txn:
            id_index.drop_buffers(txn, into)
            packing.finish(txn, into)
        if not packs and is_packed(source, tables):
            _split_packs(env, into)
        env.sync(True)
    finally:
        env.close()


def _split_packs(env: Any, tables: Tables) -> None:
    """A damaged pack stays. Every release reads it as a damaged block, and finds its forgets."""
    with env.begin() as txn:
        rows = iter([row for row, value in under(txn, tables.log, b"") if is_pack(value)])
    while some := list(islice(rows, ENTRIES_AT_ONCE)):
        with env.begin(write=True) as txn:
            transaction = WriteTransaction(txn, tables)
            for row in some:
                transaction.split_pack(row)
            transaction.flush()
    with env.begin(write=True) as txn:
        still_folded = [entry for entry in under(txn, tables.erased, b"") if is_folded(entry[1])]
        for key, value in recovered(txn, tables, still_folded):
            txn.put(key, value, db=tables.forgets, overwrite=False)
        txn.delete(FOLDED_NAME, db=tables.meta)
        save_packed(txn, tables, is_packed=False)


class _Copy:
    """An environment that takes entries in ascending order, in few transactions."""

    def __init__(self, env: Any, checkpoint: Callable[[], None]) -> None:
        self._checkpoint = checkpoint
        self._env = env
        self._txn: Transaction = None
        self._bytes = 0

    def take(self, entries: Iterator[tuple[bytes, bytes]], into: object) -> None:
        while some := list(islice(entries, ENTRIES_AT_ONCE)):
            self._checkpoint()
            self._txn = self._txn or self._env.begin(write=True)
            with self._txn.cursor(db=into) as end:
                _, added_count = end.putmulti(some, append=True)
            if added_count != len(some):  # LMDB skips a key that is out of order
                raise StoreError(
                    "the copy of the store would lack entries, because their keys are out of order",
                    hint="the store is unchanged; run `hive doctor`, and report this",
                )
            self._bytes += sum([len(key) + len(value) for key, value in some])
            if self._bytes > COMMIT_BYTES:
                self.commit()
                self._env.sync(True)  # one sync of the whole copy would delay all other syncs

    def commit(self) -> None:
        if self._txn is not None:
            self._txn.commit()
        self._txn, self._bytes = None, 0


def sweep(txn: Transaction, tables: Tables, checkpoint: Callable[[], None] = lambda: None) -> int:
    """Deletes unreferenced receipts and audit paths. Returns the number of receipts deleted."""
    receipts: set[bytes] = set()
    groves: set[bytes] = set()
    with txn.cursor(db=tables.log) as cursor:
        for number, (_, value) in enumerate(cursor):
            if not number % ENTRIES_AT_ONCE:
                checkpoint()
            found = references_in(txn, tables, value)
            receipts.update(found.receipts)
            groves.update(found.groves)
    count = _keep_only(txn, tables.receipts, receipts)
    _keep_only(txn, tables.groves, groves)
    with txn.cursor(db=tables.receipt_ids) as cursor:
        gone = [
            bytes(key)
            for key, value in cursor
            if bytes(value[: len(number_key(0))]) not in receipts
        ]
    for key in gone:
        txn.delete(key, db=tables.receipt_ids)
    return count


def _keep_only(txn: Transaction, table: object, wanted: set[bytes]) -> int:
    with txn.cursor(db=table) as cursor:
        gone = [bytes(key) for key in cursor.iternext(values=False) if bytes(key) not in wanted]
    for key in gone:
        txn.delete(key, db=table)
    return len(gone)
