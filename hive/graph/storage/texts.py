"""Finds the stored versions that have a passage (`hive.memory.erasure.passages`).

A key is a 32-bit checksum of the namespace, the organisation and a passage. So the rows are only
candidates, which readers check in the store. A key can confirm a guess of an erased text, but so
can the import history. Deleting one therefore needs no scrub.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from typing import Final
from zlib import crc32

from hive.graph.storage.deltas import Deltas, intact_body
from hive.memory.deltas.bodies import content_of
from hive.memory.deltas.log import Held, State
from hive.memory.erasure.passages import Passages
from hive.memory.life_cycle import VERSION_KINDS

SCHEMA: Final = """
CREATE TABLE texts (row INT, key INT, PRIMARY KEY (row, key)) WITHOUT ROWID;
CREATE INDEX texts_by_key ON texts (key);
"""
COUNTED_MAX: Final = 256
"""Passages that more versions have are equally common."""


def text_rows(batch: Iterable[Held], deltas: Deltas) -> Iterator[tuple[int, int]]:
    """The table's rows for new deltas. A memory that is not to be indexed has none."""
    for held in batch:
        delta = held.delta
        if held.state is State.LIVE and delta.body and delta.header.kind in VERSION_KINDS:
            content = content_of(intact_body(delta))
            if content and content.indexed and not content.is_removal:
                terms = Passages(content).index_terms()
                keys = _keys(delta.header.namespace, deltas.org(delta), terms)
                yield from ((held.row, key) for key in sorted(keys))


def rows_with(
    db: sqlite3.Connection, namespace: str, org: str, terms: Sequence[str]
) -> Iterator[int]:
    """The rows that may have all of these terms, newest first: those of the rarest one."""

    def count(key: int) -> int:
        sql = f"SELECT count(*) FROM (SELECT 1 FROM texts WHERE key = ? LIMIT {COUNTED_MAX})"
        return int(db.execute(sql, (key,)).fetchone()[0])

    keys = _keys(namespace, org, terms)
    if len(keys) > 1:
        keys = [min(keys, key=count)]
    for key in keys:
        sql = "SELECT row FROM texts WHERE key = ? ORDER BY row DESC"
        yield from (row for (row,) in db.execute(sql, (key,)))


def _keys(namespace: str, org: str, terms: Iterable[str]) -> list[int]:
    start = crc32(f"{namespace} {org} ".encode())
    return [crc32(term.encode("utf-8", "replace"), start) - 2**31 for term in terms]
