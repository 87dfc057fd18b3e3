"""Applies the inventory to a store, and finds what a restore, a move or a retirement would lose."""

from __future__ import annotations

from collections.abc import Iterator
from fnmatch import fnmatchcase
from itertools import zip_longest
from pathlib import Path
from typing import Final

from hive.node.inventory.declarations import INVENTORY
from hive.node.inventory.files import files_of
from hive.node.inventory.items import Item, Move, Restore, Retire
from hive.protocol.ports import PutMeta
from hive.store.lmdb.reader import LmdbReader
from hive.store.lmdb.schema import TABLE_NAMES, meta_key
from hive.wire.codec import encode

_CLEARED: Final = (b"", encode(()))


def meta_that_is(store: LmdbReader, treatment: Restore | Move) -> Iterator[PutMeta]:
    """The writes that copy the meta values with this treatment into another store."""
    for item in INVENTORY:
        if treatment in (item.restore, item.move):
            yield from _meta_of(item, store)


def lost_in_restore(newer: LmdbReader, backup: LmdbReader) -> list[str]:
    """Describes the reverted items that have changed since the backup."""
    return [
        item.contents
        for item in INVENTORY
        if item.restore is Restore.REVERTED
        if any(x != y for x, y in zip_longest(_state_of(item, newer), _state_of(item, backup)))
    ]


def lost_in_move(home: Path, store: LmdbReader) -> list[str]:
    """Describes the dropped items that this home has."""
    return [
        item.contents
        for item in INVENTORY
        if item.move is Move.DROPPED and (files_of(item, home) or any(_state_of(item, store)))
    ]


def items_that(treatment: Retire) -> list[Item]:
    return [item for item in INVENTORY if item.retire is treatment]


def left_in_retirement(home: Path, store: LmdbReader, *treatments: Retire) -> list[str]:
    """Describes the items with these treatments that a home or a backup has, with their files."""
    found = []
    for item in (item for item in INVENTORY if item.retire in treatments):
        if files := files_of(item, home):
            found.append(f"{item.contents} ({files[0].relative_to(home)})")
        elif any(_state_of(item, store)):
            found.append(item.contents)
    return found


def is_declared_meta(name: str) -> bool:
    return any(fnmatchcase(name, pattern) for item in INVENTORY for pattern in item.meta)


def undeclared_in(store: LmdbReader) -> list[str]:
    """The tables and meta values that no item declares."""
    with store.view() as (txn, tables), txn.cursor(db=tables.meta) as cursor:
        keys = [bytes(key) for key in cursor.iternext(values=False)]
    names = (key.removeprefix(meta_key("")).decode("latin-1") for key in keys)
    unknown_tables = set(TABLE_NAMES).difference(*(item.tables for item in INVENTORY))
    return [*sorted(unknown_tables), *(name for name in names if not is_declared_meta(name))]


def _meta_of(item: Item, store: LmdbReader) -> Iterator[PutMeta]:
    for pattern in item.meta:
        name = pattern.removesuffix("*")
        if (value := store.meta(name)) is not None:
            yield PutMeta(name, value)
        while (found := store.meta_after(name)) and fnmatchcase(name := found[0], pattern):
            yield PutMeta(*found)


def _state_of(item: Item, store: LmdbReader) -> Iterator[object]:
    """Values that differ between two stores if the item does; none if the store has none of it."""
    yield from (each for each in _meta_of(item, store) if each.value not in _CLEARED)
    if item.tables:
        yield store.last_row()
    for name in store.namespaces() if item.namespaces else ():
        if any(fnmatchcase(name, pattern) for pattern in item.namespaces):
            yield from (head.delta for head in store.heads(name))
