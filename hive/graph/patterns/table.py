"""The bindings of variables while patterns are joined."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from operator import itemgetter
from typing import Any, Final

from hive.graph.patterns.budget import Budget
from hive.graph.patterns.values import Value

COLUMNS_PER_STEP: Final = 12

type Row = tuple[Any, ...]


class Table:
    """A row keeps the variables that no later step needs, because its proof has them."""

    def __init__(self, columns: tuple[str, ...], rows: list[Row], budget: Budget) -> None:
        self.columns = columns
        self.rows = rows
        self.budget = budget
        self._distinct: dict[str, dict[Value, None]] = {}

    def charge_rows(self, count: int) -> None:
        """Charges for rows of about this table's width, before they are made."""
        self.budget.charge(count * (1 + len(self.columns) // COLUMNS_PER_STEP))

    def distinct(self, column: str) -> Collection[Value]:
        if column not in self._distinct:
            value_of = itemgetter(self.columns.index(column))
            found: dict[Value, None] = {}
            for batch in self.budget.paced(self.rows):
                found.update(dict.fromkeys(map(value_of, batch)))
            self._distinct[column] = found
        return self._distinct[column]

    def getter(self, columns: Sequence[str]) -> Callable[[Row], Row]:
        """A function that returns these values of a row, always as a tuple."""
        positions = [self.columns.index(column) for column in columns]
        if len(positions) > 1:
            return itemgetter(*positions)
        return itemgetter(slice(positions[0], positions[0] + 1) if positions else slice(0))

    def first_rows(self, columns: Sequence[str]) -> dict[Row, Row]:
        """The first row for each combination of values in these columns."""
        key_of = self.getter(columns)
        found: dict[Row, Row] = {}
        self.budget.charge(len(self.rows))
        for batch in self.budget.paced(self.rows):
            for key, row in zip(map(key_of, batch), batch, strict=True):
                if key not in found:
                    found[key] = row
        return found

    def with_rows(self, rows: list[Row]) -> Table:
        return Table(self.columns, rows, self.budget)

    def filtered(self, columns: Sequence[str], accepts: Callable[[Row], bool]) -> Table:
        """The rows whose values in these columns are accepted. Each combination is tested once."""
        key_of = self.getter(columns)
        verdicts: dict[Row, bool] = {}
        rows: list[Row] = []
        for batch in self.budget.paced(self.rows):
            keys = list(map(key_of, batch))
            new = [key for key in dict.fromkeys(keys) if key not in verdicts]
            self.budget.charge(len(new))
            verdicts.update(zip(new, map(accepts, new), strict=True))
            rows += [row for key, row in zip(keys, batch, strict=True) if verdicts[key]]
        return self.with_rows(rows)
