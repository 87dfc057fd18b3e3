"""The released methods of the Postgres `Shortlist`, which took their rows as arguments."""

from __future__ import annotations

from collections.abc import Sequence

from hive.search.columns import Columns
from hive.search.postgres.conditions import Condition
from hive.search.postgres.shortlist import Shortlist
from hive.store.postgres.schema import Connection


def init(self: Shortlist, connection: Connection, condition: Condition) -> None:
    def neighbours(rows: Sequence[int]) -> set[tuple[int, int]]:
        self.fetch(rows)
        return {x for x in Shortlist.neighbours(self, rows) if not set(x).isdisjoint(rows)}

    Shortlist.__init__(self, connection, condition, lambda rows: condition.values["namespaces"])
    vars(self)["neighbours"] = neighbours


def everything(self: Shortlist, count_max: int) -> list[int] | None:
    rows: list[int] = self.passing(count_max + 1).tolist()
    return rows if len(rows) <= count_max else None


def load(
    self: Shortlist, rows: list[int], pairs: set[tuple[int, int]] | None, dimensions: int
) -> Columns:
    self._included.clear()
    self.include(set(rows).union(*pairs or ()))
    return self.columns(pairs) if self.count else Columns(dimensions)
