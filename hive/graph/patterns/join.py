"""Joins one pattern to a table, reading its links from one end."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import chain, islice

from hive.graph.patterns.budget import PAUSE_STEP_COUNT
from hive.graph.patterns.chains import closure
from hive.graph.patterns.edges import Edges, Targets
from hive.graph.patterns.plan import Pattern
from hive.graph.patterns.table import Row, Table
from hive.graph.patterns.values import Value, all_names, common_names
from hive.graph.query.view import FAR_END, End

type _Start = tuple[Row, Collection[Value]]
"""A row that has met a near end, and the far ends that it leads to."""


class Join:
    """The table must have no variable of the pattern, or else the one at the `near` end."""

    def __init__(self, table: Table, pattern: Pattern, near: End, edges: Edges) -> None:
        self._table = table
        self._pattern = pattern
        self._edges = edges
        self._values = edges.ends.values
        self._budget = table.budget
        self._near = pattern.column(near)
        self._far = pattern.column(FAR_END[near])
        self._defines_near = self._near in pattern.defines
        self._defines_far = self._far in pattern.defines and self._far != self._near
        self._is_from_name = not pattern.term(near).is_variable
        self._may_repeat_rows = False

    def run(self) -> Table:
        is_scan = self._near not in self._table.columns
        triple = self._pattern.triple
        if is_scan and triple.length_min == triple.length_max == 1 and self._far != self._near:
            return self._with_every_link()
        if is_scan:
            self._bind_every_start()
        table = self._table
        self._edges.load(table.distinct(self._near))
        # After a scan, each end has its own row. Meeting the other ends would only repeat those.
        is_exact = is_scan and triple.length_min > 0
        others = {} if is_exact else self._other_ends()
        targets = self._targets(others)
        starts = self._starts(targets, others)
        is_bound = self._far in table.columns
        rows = self._checked(starts) if is_bound else self._extended(starts)
        if not triple.length_min:
            rows += self._without_links(rows)
            self._may_repeat_rows = True
        columns = table.columns if is_bound else (*table.columns, self._far)
        joined = Table(columns, rows, self._budget)
        if self._may_repeat_rows:
            return joined.with_rows(list(joined.first_rows(columns).values()))
        return joined

    def _with_every_link(self) -> Table:
        table = self._table
        self._edges.load_all()
        targets = self._edges.targets
        table.charge_rows(len(table.rows) * sum(map(len, targets.values())))
        rows = self._collected(
            (*row, near, far) for row in table.rows for near in targets for far in targets[near]
        )
        return Table((*table.columns, self._near, self._far), rows, self._budget)

    def _bind_every_start(self) -> None:
        table = self._table
        starts = self._edges.load_all()
        if not self._pattern.triple.length_min:
            starts = list(dict.fromkeys(chain(starts, *self._edges.targets.values())))
        table.charge_rows(len(table.rows) * len(starts))
        rows: list[Row] = []
        for row in table.rows:
            for batch in self._budget.paced(starts):
                rows += [(*row, start) for start in batch]
        self._table = Table((*table.columns, self._near), rows, self._budget)

    def _other_ends(self) -> dict[Value, list[Value]]:
        """For the values that meet near ends other than themselves, those ends."""
        found = {}
        for value in self._values.with_aliases(self._table.distinct(self._near)):
            ends = self._values.meeting(value)
            if others := [end for end in ends if end != value and end in self._edges.targets]:
                found[value] = others
        return found

    def _targets(self, others: dict[Value, list[Value]]) -> Targets:
        triple = self._pattern.triple
        if triple.length_max == 1:
            return self._edges.targets
        starts = chain(self._table.distinct(self._near), *others.values())
        return closure(self._edges, starts, triple, self._goals(others))

    def _goals(self, others: dict[Value, list[Value]]) -> dict[Value, set[Value]] | None:
        """The names at which each search may stop; None if a further chain could add a row."""
        table = self._table
        if self._far not in table.columns:
            return None
        names = [value for value in table.distinct(self._far) if isinstance(value, str)]
        if len(names) < len(table.distinct(self._far)):
            return None
        is_defined = self._far in self._pattern.defines
        if is_defined and self._edges.ends.with_other_names(names):
            return None
        goals: dict[Value, set[Value]] = {}
        for near, far in table.first_rows((self._near, self._far)):
            for start in (near, *others.get(near, ())):
                goals.setdefault(start, set()).add(far)
        return goals

    def _starts(self, targets: Targets, others: dict[Value, list[Value]]) -> list[_Start]:
        at = self._table.columns.index(self._near)
        found: list[_Start] = []
        for batch in self._budget.paced(self._table.rows):
            found += [(row, far) for row in batch if (far := targets.get(row[at]))]
            for row in [row for row in batch if row[at] in others] if others else ():
                self._table.charge_rows(len(others[row[at]]))
                for end in others[row[at]]:
                    value = self._values.meet(row[at], end, defines=self._defines_near)
                    found.append((_with(row, at, value), targets[end]))
        self._may_repeat_rows |= bool(others)
        return found

    def _extended(self, starts: list[_Start]) -> list[Row]:
        self._table.charge_rows(sum(len(targets) for _, targets in starts))
        return self._collected(row + end for row, targets in starts for end in zip(targets))

    def _collected(self, made: Iterator[Row]) -> list[Row]:
        rows: list[Row] = []
        while batch := list(islice(made, PAUSE_STEP_COUNT)):
            rows += batch
            self._budget.note_work(len(batch))
        return rows

    def _checked(self, starts: list[_Start]) -> list[Row]:
        """The rows whose far variable, which is already bound, meets one of the far ends."""
        at = self._table.columns.index(self._far)
        self._budget.charge(len(starts))
        rows: list[Row] = []
        for batch in self._budget.paced(starts):
            rows += [row for row, targets in batch if row[at] in targets]
            aliased = set(self._values.with_aliases(row[at] for row, _ in batch))
            for row, targets in batch if aliased else ():
                for end in self._values.meeting(row[at]) if row[at] in aliased else ():
                    if end != row[at] and end in targets:
                        self._table.charge_rows(1)
                        value = self._values.meet(row[at], end, defines=self._defines_far)
                        rows.append(_with(row, at, value))
                        self._may_repeat_rows = True
        return rows

    def _without_links(self, with_links: list[Row]) -> list[Row]:
        """The rows for a chain of no links, whose two ends are one name."""
        table = self._table
        if self._far == self._near:
            return table.rows
        at = table.columns.index(self._near)
        if self._is_from_name and self._defines_far:
            name = table.rows[0][at]
            if any(name in all_names(row[-1]) for row in with_links):
                return []  # a cycle has given this entity, under its canonical name
        table.charge_rows(len(table.rows))
        return [
            found
            for batch in self._budget.paced(table.rows)
            for row in batch
            for found in self._staying(row, at)
        ]

    def _staying(self, row: Row, at: int) -> Iterator[Row]:
        columns = self._table.columns
        names = common_names(row[at])
        if len(names) > 1:
            self._table.charge_rows(len(names))
        for name in names:
            value = self._values.narrowed(row[at], name)
            if self._far not in columns:
                yield (*_with(row, at, value), value)
            elif name in common_names(row[far_at := columns.index(self._far)]):
                yield _with(_with(row, at, value), far_at, self._values.narrowed(row[far_at], name))


def _with(row: Row, at: int, value: Value) -> Row:
    return row if row[at] is value else (*row[:at], value, *row[at + 1 :])
