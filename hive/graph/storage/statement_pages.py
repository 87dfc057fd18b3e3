"""Lists the ids of a namespace's statements, table by table, and oldest first within each."""

from __future__ import annotations

from typing import Final, NamedTuple

from hive.graph.storage.index import GraphIndex
from hive.wire.ids import DeltaId

_TABLES: Final = ("links", "unknown_links", "names", "invalidations")


class Position(NamedTuple):
    table: int = 0
    hlc: int = -1
    row: int = -1


def statement_page(
    index: GraphIndex, namespace: str, after: Position, count: int
) -> tuple[list[DeltaId], Position | None]:
    """Up to `count` ids, and the position of the last one if more may follow."""
    space = index.spaces.get(namespace)
    ids: list[DeltaId] = []
    for table in range(after.table, len(_TABLES)):
        start = after if table == after.table else Position(table)
        sql = f"""SELECT DISTINCT hlc, row, id FROM {_TABLES[table]}
            WHERE space = ? AND (hlc, row) > (?, ?) AND row NOT IN hidden_rows
            ORDER BY hlc, row LIMIT ?"""
        rows = index.db.execute(sql, (space, start.hlc, start.row, count - len(ids))).fetchall()
        ids += (id for _, _, id in rows)
        if len(ids) == count:
            return ids, Position(table, *rows[-1][:2])
    return ids, None
