"""Finds rows by their id or by their body, without decoding the other rows."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import islice
from operator import indexOf
from typing import Final

from hive.memory.deltas.log import Held, State
from hive.store.lmdb import id_index
from hive.store.lmdb.blocks import is_block, is_pack, place_of
from hive.store.lmdb.entries import EntryReader
from hive.store.lmdb.reader import LmdbReader
from hive.store.lmdb.schema import (
    Tables,
    Transaction,
    number_key,
    number_of,
    space_name,
    split_time_key,
)
from hive.wire.ids import DeltaId

JOINED_COUNT: Final = 64
"""Single bodies that are tested together."""
_TIME_KEY_COUNT: Final = 2_048
"""The keys of the time index that one snapshot reads."""
_ERASED_KEY_COUNT: Final = 65_536
"""The keys of erased deltas that one snapshot passes over."""


Matcher = Callable[[bytes], bool]
"""If it is true for a body, it must be true for any bytes that contain the body."""


def rows_with(reader: LmdbReader, matches: Matcher, rows: range, count: int) -> list[int]:
    """The first `count` of `rows` whose body matches. Raises `StoreDamaged`."""
    with reader.view() as (txn, tables):
        found = list(islice(_in_blocks(txn, tables, matches, rows), count))
        if len(found) == count:
            rows = range(rows.start, found[-1])
        found += islice(_in_single_entries(txn, tables, matches, rows), count)
    return sorted(found)[:count]


def _in_blocks(txn: Transaction, tables: Tables, matches: Matcher, rows: range) -> Iterator[int]:
    begun, end = place_of(txn, tables, number_key(rows.start)), number_key(rows.stop)
    with txn.cursor(db=tables.log) as cursor:
        is_there = cursor.set_range(number_key(begun.first_row if begun else rows.start))
        for key, value in cursor if is_there else ():
            if key >= end:
                return
            if is_block(value) and matches(value):
                bodies = enumerate(EntryReader(txn, tables).bodies_in(value), number_of(key))
                yield from (row for row, body in bodies if body and row in rows and matches(body))


def _in_single_entries(
    txn: Transaction, tables: Tables, matches: Matcher, rows: range
) -> Iterator[int]:
    with txn.cursor(db=tables.bodies) as cursor:
        if not cursor.set_range(number_key(rows.start)):
            return
        remaining: Iterator[tuple[bytes, bytes]] = iter(cursor)
        while (bodies := dict(islice(remaining, JOINED_COUNT))) and number_of(min(bodies)) in rows:
            if matches(b"".join(bodies.values())):
                found = (number_of(key) for key, body in bodies.items() if matches(body))
                yield from (row for row in found if row in rows)


def rows_of(reader: LmdbReader, ids: Iterable[DeltaId]) -> list[int]:
    """The rows of those ids that are stored."""
    with reader.view() as (txn, tables):
        return [number_of(key) for id in ids if (key := id_index.row_of(txn, tables, id))]


def entries_at(reader: LmdbReader, rows: Iterable[int]) -> list[Held]:
    with reader.view() as (txn, tables):
        return list(filter(None, map(EntryReader(txn, tables).held, map(number_key, rows))))


def _has_block_body(txn: Transaction, tables: Tables, row: bytes) -> bool:
    place = place_of(txn, tables, row)
    if place is None or not is_pack(place.value):
        return place is not None
    return bool(EntryReader(txn, tables).bodies_in(place.value)[place.nth])


def without_body(reader: LmdbReader, ids: Iterable[DeltaId]) -> set[DeltaId]:
    """The ids that are not stored, or whose body is erased or missing."""
    with reader.view() as (txn, tables):

        def has_body(row: bytes | None) -> bool:
            if row is None:
                return False
            if txn.get(row, db=tables.bodies):
                return True
            return txn.get(row, db=tables.erased) is None and _has_block_body(txn, tables, row)

        return {id for id in ids if not has_body(id_index.row_of(txn, tables, id))}


def live_ids(reader: LmdbReader, namespace: str) -> Iterator[DeltaId]:
    """A namespace's deltas that are neither forgotten nor void, oldest first.

    The time index has each delta's state, so no delta is read.
    """
    start: bytes | None = b""
    while start is not None:
        ids, start = _live_page(reader, namespace, start)
        yield from ids


def _live_page(
    reader: LmdbReader, namespace: str, start: bytes
) -> tuple[list[DeltaId], bytes | None]:
    """Also returns where the next page starts, as a key without its namespace."""
    live = bytes((State.LIVE,))
    ids: list[DeltaId] = []
    with reader.view() as (txn, tables), txn.cursor(db=tables.times) as cursor:
        space = txn.get(space_name(namespace), db=tables.spaces)
        if space is None or not cursor.set_range(space + start):
            return [], None
        states = islice(cursor.iternext(keys=False), _ERASED_KEY_COUNT)
        with suppress(ValueError):  # `states` has no further live delta
            while len(ids) < _TIME_KEY_COUNT:
                indexOf(states, live)  # moves the cursor, without a Python step for each key
                if not cursor.key().startswith(space):
                    break
                ids.append(split_time_key(cursor.key())[2])
        last = cursor.key()
        return ids, last[len(space) :] + b"\0" if last.startswith(space) else None
