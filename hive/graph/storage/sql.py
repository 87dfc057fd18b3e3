"""Statements over many rows. In each, `{}` stands for the list of values."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import Any, Final

from hive.batches import batched

ROWS_PER_STATEMENT: Final = 512
"""`executemany` would reacquire the interpreter lock for every row, which is slow under load."""


def placeholders(values: Sequence[object]) -> str:
    return f"({','.join('?' * len(values))})"


def insert_rows(db: sqlite3.Connection, sql: str, rows: Sequence[tuple[object, ...]]) -> None:
    """Inserts in runs whose sizes are powers of two, so that SQLite reuses compiled statements."""
    start = 0
    while left_count := len(rows) - start:
        count = min(ROWS_PER_STATEMENT, 1 << left_count.bit_length() - 1)
        values = list(chain.from_iterable(rows[start : start + count]))
        db.execute(sql.format(",".join([placeholders(rows[0])] * count)), values)
        start += count


def select_in(db: sqlite3.Connection, sql: str, values: Iterable[Any]) -> list[Any]:
    """The rows of a query for a column `IN {}`."""
    ordered = sorted(values)
    rows = []
    for some in batched(ordered, ROWS_PER_STATEMENT):
        rows += db.execute(sql.format(placeholders(some)), some).fetchall()
    return rows
