"""Turns the joined table into distinct rows, counts them and sorts them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from decimal import Decimal
from itertools import chain
from typing import Final

from hive.graph.patterns.conditions import number_in
from hive.graph.patterns.plan import COUNT, Plan
from hive.graph.patterns.table import Row, Table
from hive.graph.patterns.values import NULL, shown_name
from hive.graph.query.sorting import sorted_in_runs

PROVED_MEMBER_COUNT: Final = 10


class Answer:
    """The rows of a query. A cell is a name, `NULL` or a count."""

    def __init__(self, plan: Plan, table: Table, *, has_entities: bool) -> None:
        self._plan = plan
        self._budget = table.budget
        self.table_columns = table.columns
        self._witnesses: dict[Row, Row] = {}
        self._members: dict[Row, list[Row]] = {}
        self.is_emptied_by_count = False
        if table.rows:
            self._witnesses = table.first_rows(plan.needed)
        if has_entities:
            self._witnesses = self._by_shown_names(self._witnesses)
        if plan.count_of:
            rows = self._counted(table)
            ordered = self._sorted(rows, plan.columns)
        else:
            rows = list(self._witnesses)
            ordered = self._sorted(rows, plan.needed)
        if not plan.count_of and plan.needed != plan.columns:
            rows = self._without_order_columns(ordered)
            ordered = iter(rows)
        self.row_count = len(rows)
        self.rows = ordered
        """Those that no page has returned yet."""

    def witnesses(self, row: Row) -> list[Row]:
        """The rows of the table that prove a row: one, or some of those that it counts."""
        return self._members[self.key_of(row)] if self._plan.count_of else [self._witnesses[row]]

    def key_of(self, row: Row) -> Row:
        """The row without its count."""
        if not self._plan.count_of:
            return row
        at = self._plan.columns.index(COUNT)
        return row[:at] + row[at + 1 :]

    def _by_shown_names(self, witnesses: dict[Row, Row]) -> dict[Row, Row]:
        found: dict[Row, Row] = {}
        self._budget.charge(len(witnesses))
        for batch in self._budget.paced(list(witnesses)):
            for values in batch:
                found.setdefault(tuple(map(shown_name, values)), witnesses[values])
        return found

    def _counted(self, table: Table) -> list[Row]:
        plan = self._plan
        counts: dict[Row, int] = {} if plan.keys else {(): 0}
        members = self._members
        members.update((key, []) for key in counts)
        for batch in self._budget.paced(list(self._witnesses)):
            for values in batch:
                key = values[:-1]
                is_member = values[-1] != NULL
                count = counts[key] = counts.get(key, 0) + is_member
                if count <= 1 and (is_member or not count):  # a member replaces a row without one
                    members[key] = [self._witnesses[values]]
                elif is_member and count <= PROVED_MEMBER_COUNT:
                    members[key].append(self._witnesses[values])
        self._witnesses = {}
        at = plan.columns.index(COUNT)
        table.charge_rows(2 * len(counts))
        keys = chain.from_iterable(self._budget.paced(list(counts)))
        rows = [(*key[:at], counts[key], *key[at:]) for key in keys]
        counted = Table(plan.columns, rows, self._budget)
        for test in plan.count_conditions:
            counted = counted.filtered(test.variables, _on_texts(test.accepts))
        self.is_emptied_by_count = bool(rows) and not counted.rows
        return counted.rows

    def _sorted(self, rows: list[Row], columns: tuple[str, ...]) -> Iterator[Row]:
        """By `order`, and then by the code points of each column in turn."""
        table = Table(columns, rows, self._budget)
        table.charge_rows(len(rows) if self._plan.order else 0)
        ranks = [
            (columns.index(name), self._ranks(table.distinct(name), is_descending))
            for name, is_descending in self._plan.order
        ]

        def sort_key(row: Row) -> Row:
            return *[rank[row[at]] for at, rank in ranks], row

        return sorted_in_runs(rows, self._budget.note_work, sort_key if ranks else None)

    def _ranks(self, cells: Iterable[object], is_descending: bool) -> dict[object, int]:
        """Numbers come first, then other names, then nulls, in either direction."""
        numbers: dict[Decimal, list[object]] = {}
        names: list[str] = []
        for cell in cells:
            self._budget.note_work(1)
            if (number := number_in(str(cell))) is not None:
                numbers.setdefault(number, []).append(cell)
            elif cell != NULL:
                names.append(str(cell))
        step = -1 if is_descending else 1
        note_work = self._budget.note_work
        ties: list[Sequence[object]] = [
            *[numbers[number] for number in sorted_in_runs(list(numbers), note_work)][::step],
            *[(name,) for name in sorted_in_runs(names, note_work)][::step],
            (NULL,),
        ]
        return {cell: rank for rank, equal in enumerate(ties) for cell in equal}

    def _without_order_columns(self, ordered: Iterator[Row]) -> list[Row]:
        """If `order` has variables that are not selected, a row takes its first place."""
        width = len(self._plan.columns)
        found: dict[Row, Row] = {}
        for row in ordered:
            found.setdefault(row[:width], self._witnesses[row])
        self._witnesses = found
        return list(found)


def _on_texts(accepts: Callable[[Sequence[str]], bool]) -> Callable[[Row], bool]:
    """A condition reads a count as a decimal name."""
    return lambda cells: accepts([str(cell) for cell in cells])
