"""Searches the bodies in the store. Headers and proofs are decoded only for the hits."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field

from hive.errors import StoreError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import commitment_of
from hive.memory.deltas.log import Held, State
from hive.store.lmdb.blocks import count_in, is_block, is_pack, place_of, run_in
from hive.store.lmdb.entries import EntryReader
from hive.store.lmdb.reader import LmdbReader
from hive.store.lmdb.schema import number_key, number_of


@dataclass(slots=True)
class ScannedPage:
    last_row: int
    """The last row examined. It stays at the starting row if the log has no later one."""
    hits: list[Held] = field(default_factory=list)
    damaged_count: int = 0
    """Entries and blocks that do not decode, or in which a body has changed on disk."""


def scan_bodies(
    reader: LmdbReader, after: int, count: int, is_wanted: Callable[[bytes], bool]
) -> ScannedPage:
    """Examines about `count` rows after a row, in one snapshot."""
    page = ScannedPage(after)
    with reader.view() as (txn, tables), txn.cursor(db=tables.log) as cursor:
        entries = EntryReader(txn, tables)
        begun = place_of(txn, tables, number_key(after + 1))
        is_there = cursor.set_range(number_key(begun.first_row if begun else after + 1))
        for key, value in cursor if is_there else ():
            row = number_of(key)
            page.last_row = row + count_in(value) - 1 if is_block(value) else row
            try:
                if is_pack(value):
                    rows = entries.unpack_all(key, value) if any(entries.bodies_in(value)) else []
                    kept = [held for held in rows if held.delta.body and held.row > after]
                    page.hits += [held for held in kept if is_wanted(held.delta.body)]
                    page.damaged_count += not all(held.delta.is_its_own for held in kept)
                elif is_block(value):
                    run = run_in(value)
                    page.hits += [
                        Held(row + nth, run.delta_at(nth), State.LIVE)
                        for nth, body in enumerate(run.columns.bodies)
                        if row + nth > after and is_wanted(body)
                    ]
                    page.damaged_count += not run.matches_ids()
                elif body := txn.get(key, db=tables.bodies):
                    if is_wanted(body):
                        page.hits.append(entries.unpack(key, value))
                    # The row contains the encoded header, and with it the body's commitment.
                    page.damaged_count += commitment_of(body) not in value
            except StoreError:
                page.damaged_count += 1
            if page.last_row - after >= count:
                break
    return page
