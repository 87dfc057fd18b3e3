"""Keeps the index of trust records (`hive.trust.verification.archive`) in the meta table.

Releases without the index carry its entries along and ignore them. A watermark names the last
indexed record, so whatever they add is indexed when the store is next opened.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice, takewhile
from typing import Any, Final

from hive.store.lmdb.schema import Tables, Transaction, number_key, stored_orgs, under
from hive.trust.verification.archive import index_entries, removed_entries

PREFIX: Final = b"\0records/"
RECORDS_PER_COMMIT: Final = 50_000
_WATERMARK: Final = b"\0records"
_AFTER_ALL: Final = b"\xff" * 128


def index_new_records(txn: Transaction, tables: Tables, count_max: int | None = None) -> bool:
    """Indexes the records above the watermark. Returns whether there were any."""
    meta, org_of = tables.meta, stored_orgs(txn, tables)
    last = int.from_bytes(txn.get(_WATERMARK, b"", db=meta))
    with txn.cursor(db=tables.records) as cursor:
        if not cursor.set_range(number_key(last + 1)):
            return False
        for order, envelope in islice(cursor, count_max):
            last = int.from_bytes(order)
            new = index_entries(last, envelope, lambda key: txn.get(PREFIX + key, db=meta), org_of)
            for key, value in new.items():
                txn.put(PREFIX + key, value, db=meta)
    txn.put(_WATERMARK, number_key(last), db=meta)
    return True


def drop_record(txn: Transaction, tables: Tables, id: bytes) -> None:
    """Deletes a record and its index entries."""
    if (order := txn.get(id, db=tables.record_ids)) is None:
        return

    def index(prefix: bytes) -> Iterator[tuple[bytes, bytes]]:
        entries = under(txn, tables.meta, PREFIX + prefix)
        return ((key[len(PREFIX + prefix) :], value) for key, value in entries)

    envelope = txn.get(order, b"", db=tables.records)
    changes = removed_entries(int.from_bytes(order), envelope, index, stored_orgs(txn, tables))
    for key, value in changes.items():
        if value is None:
            txn.delete(PREFIX + key, db=tables.meta)
        else:
            txn.put(PREFIX + key, value, db=tables.meta)
    txn.delete(order, db=tables.records)
    txn.delete(id, db=tables.record_ids)


def is_caught_up(txn: Transaction, tables: Tables) -> bool:
    """Whether every record is indexed."""
    last = int.from_bytes(txn.get(_WATERMARK, b"", db=tables.meta))
    with txn.cursor(db=tables.records) as cursor:
        return not cursor.set_range(number_key(last + 1))


def catch_up(env: Any, tables: Tables) -> None:
    """Indexes the records that the index lacks. An interrupted run resumes at its last commit."""
    has_more = True
    while has_more:
        with env.begin(write=True) as txn:
            has_more = index_new_records(txn, tables, RECORDS_PER_COMMIT)


def index_page(
    cursor: Any, prefix: bytes, after: bytes | None, count: int, *, descending: bool
) -> list[tuple[bytes, bytes]]:
    """The next entries under a prefix. Their keys, like `after`, lack the prefix."""
    prefix = PREFIX + prefix
    if descending:
        is_inside = cursor.set_range(prefix + (_AFTER_ALL if after is None else after))
        entries = cursor.iterprev() if (cursor.prev() if is_inside else cursor.last()) else ()
    else:
        entries = (
            cursor if cursor.set_range(prefix + (b"" if after is None else after + b"\0")) else ()
        )
    page = takewhile(lambda entry: entry[0].startswith(prefix), islice(entries, count))
    return [(key[len(prefix) :], value) for key, value in page]
