"""Joins the patterns of a plan.

The order of joins is found by trial. Each pattern that could come next gets a few steps in each
direction, then four times as many, and the first to finish is joined. Statistics would be quicker,
but they would reveal unreadable links and differ between nodes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final, NamedTuple

from hive.errors import ConfigError
from hive.graph.model import Origin, Scope
from hive.graph.patterns.budget import Budget
from hive.graph.patterns.conditions import Condition
from hive.graph.patterns.edges import Edges
from hive.graph.patterns.ends import Ends
from hive.graph.patterns.join import Join
from hive.graph.patterns.plan import ENDS, Group, Pattern, Plan
from hive.graph.patterns.reader import LinkReader
from hive.graph.patterns.table import Row, Table
from hive.graph.patterns.values import NULL, Value, Values
from hive.graph.query.view import FAR_END, End, Sharing, WorkLimitReached
from hive.graph.storage.index import GraphIndex

FIRST_TRIAL_STEP_COUNT: Final = 4_096
TRIAL_GROWTH: Final = 4
RIVAL_SHARE: Final = 8
"""The join that looks cheapest gets so many times more steps than each of the others."""
_KEY: Final = "key"
"""In an optional or negated group, the column with the values that `match` gave."""
_NARROWING: Final = (
    "name an entity at one end, share a variable with another pattern, limit a repetition as in "
    "{1,3}, or give `org` or `prefix`"
)


class Candidate(NamedTuple):
    """A join that could come next."""

    pattern: Pattern
    near: End


class DeadEnd(NamedTuple):
    """The part of the request that left no rows."""

    place: str
    pattern: Pattern | None = None
    values: Collection[Value] = ()
    """What other patterns had bound at the pattern's near end."""


class Evaluator:
    """Evaluates one plan, and keeps what its proofs need."""

    def __init__(self, index: GraphIndex, sharing: Sharing, budget: Budget) -> None:
        self._index = index
        self._sharing = sharing
        self.budget = budget
        self.values = Values(budget)
        self.dead_end: DeadEnd | None = None
        self.near_ends: dict[str, End] = {}
        """By a pattern's place, the end from which it was read."""
        self.columns: dict[str, tuple[str, ...]] = {}
        """By the place of an optional group, the columns of the rows that it adds as one value."""
        self._ends: dict[Scope, Ends] = {}
        self._edges: dict[tuple[Scope, tuple[str, ...], End], Edges] = {}

    def ends(self, pattern: Pattern) -> Ends:
        if pattern.scope not in self._ends:
            reader = LinkReader(self._index, pattern.scope, self._sharing, self.budget)
            self._ends[pattern.scope] = Ends(reader, self.values)
        return self._ends[pattern.scope]

    def edges(self, pattern: Pattern, near: End) -> Edges:
        if (key := (pattern.scope, pattern.triple.relations, near)) not in self._edges:
            self._edges[key] = Edges(self.ends(pattern), pattern.triple.relations, near)
        return self._edges[key]

    def readers(self) -> list[LinkReader]:
        return [ends.reader for ends in self._ends.values()]

    def origins_read(self) -> list[Origin]:
        numbers = {number for reader in self.readers() for number in reader.origins_read}
        return sorted(self._index.origins[number] for number in numbers)

    def evaluate(self, plan: Plan) -> Table:
        """Raises `ConfigError` at the work limit."""
        early = [test for test in plan.conditions if set(test.variables) <= set(plan.match.own)]
        late = [test for test in plan.conditions if test not in early]
        needed = {*plan.needed, *(name for test in late for name in test.variables)}
        needed.update(name for group in (*plan.without, *plan.optional) for name in group.shared)
        table = self._solve(plan.match, Table((), [()], self.budget), needed, early)
        for group in plan.without:
            if table.rows:
                with refusing(group.place):
                    table = self._noting_end(group.place, self._without(table, group))
        for group in plan.optional:
            if table.rows:
                with refusing(group.place):
                    table = self._with_optional(table, group, needed)
        return self._filtered(table, late)

    def _solve(
        self, group: Group, table: Table, needed: set[str], conditions: Sequence[Condition] = ()
    ) -> Table:
        """Joins the group's patterns. It keeps one row for each combination of `needed` values."""
        table = self._with_names(table, group)
        remaining = list(group.patterns)
        waiting = list(conditions)
        defined = set(group.shared)
        while remaining and table.rows:
            (pattern, near), joined = self._next_join(table, remaining)
            remaining.remove(pattern)
            self.near_ends[pattern.place] = near
            if not joined.rows and group.place == "match":
                bound = [name for name in pattern.variables if name in table.columns]
                self.dead_end = DeadEnd(
                    pattern.place, pattern, table.distinct(bound[0]) if bound else ()
                )
            defined.update(pattern.defines)
            ready = [test for test in waiting if defined.issuperset(test.variables)]
            waiting = [test for test in waiting if test not in ready]
            table = self._filtered(joined, ready)
            users = [*(x.variables for x in remaining), *(test.variables for test in waiting)]
            live = needed.union(*users)
            used = (*pattern.variables, *(name for test in ready for name in test.variables))
            if not live.issuperset(used):
                with refusing(pattern.place, pattern.text):
                    kept = table.first_rows([name for name in table.columns if name in live])
                table = table.with_rows(list(kept.values()))
        return table

    def _with_names(self, table: Table, group: Group) -> Table:
        """Adds a column for each end that is a name."""
        with refusing(group.place):
            names = {
                pattern.column(end): self.ends(pattern).newest(pattern.term(end).text)
                for pattern in group.patterns
                for end in ENDS
                if not pattern.term(end).is_variable
            }
        if not names:
            return table
        rows = [(*row, *names.values()) for batch in self.budget.paced(table.rows) for row in batch]
        return Table((*table.columns, *names), rows, self.budget)

    def _next_join(self, table: Table, remaining: Sequence[Pattern]) -> tuple[Candidate, Table]:
        def join(candidate: Candidate) -> tuple[Candidate, Table]:
            return candidate, Join(table, *candidate, self.edges(*candidate)).run()

        first, *rivals = _candidates(table, remaining)
        steps = FIRST_TRIAL_STEP_COUNT
        while rivals and steps * (1 + len(rivals) / RIVAL_SHARE) <= self.budget.steps_left / 3:
            for candidate in (first, *rivals):
                share = steps if candidate is first else steps // RIVAL_SHARE
                with suppress(WorkLimitReached), self.budget.limited(share):
                    return join(candidate)
            steps *= TRIAL_GROWTH
        with refusing(first.pattern.place, first.pattern.text):
            return join(first)

    def _filtered(self, table: Table, conditions: Sequence[Condition]) -> Table:
        for test in conditions:
            if table.rows:
                with refusing("where"):
                    table = self._noting_end("where", table.filtered(test.variables, test.accepts))
        return table

    def _noting_end(self, place: str, table: Table) -> Table:
        if not table.rows:
            self.dead_end = DeadEnd(place)
        return table

    def _matches(self, table: Table, group: Group, needed: set[str]) -> Table:
        """The group's rows for each combination of the values that it shares with the table."""
        keys = list(table.first_rows(group.shared))
        rows: list[Row] = []
        for batch in self.budget.paced(keys):
            if self.values.has_entities:
                rows += [(key, *map(self.values.widened, key)) for key in batch]
            else:
                rows += [(key, *key) for key in batch]
        seed = Table((_KEY, *group.shared), rows, self.budget)
        return self._solve(group, seed, {_KEY, *needed.intersection(group.own)})

    def _without(self, table: Table, group: Group) -> Table:
        excluded: Collection[object] = self._matches(table, group, set()).distinct(_KEY)
        key_of = table.getter(group.shared)
        batches = self.budget.paced(table.rows)
        return table.with_rows([x for batch in batches for x in batch if key_of(x) not in excluded])

    def _with_optional(self, table: Table, group: Group, needed: set[str]) -> Table:
        """Adds the group's own variables, and its whole row in a column named after its place."""
        matches = self._matches(table, group, needed)
        self.columns[group.place] = matches.columns
        additions: dict[Row, list[Row]] = {}
        for batch in self.budget.paced(matches.rows):
            own_values = matches.getter(group.own)
            for row in batch:
                additions.setdefault(row[0], []).append((*own_values(row), row))
        absent = [(*(NULL for _ in group.own), None)]
        key_of = table.getter(group.shared)
        joined = Table((*table.columns, *group.own, group.place), [], self.budget)
        found: list[list[Row]] = []
        for batch in self.budget.paced(table.rows):
            found += [additions.get(key, absent) for key in map(key_of, batch)]
        joined.charge_rows(sum(map(len, found)))
        for row, extras in zip(table.rows, found, strict=True):
            joined.rows += [row + extra for extra in extras]
            self.budget.note_work(len(extras))
        return joined


def _candidates(table: Table, remaining: Sequence[Pattern]) -> list[Candidate]:
    """The joins to try, the most promising first. A whole relation is read only to make a start."""
    places = {pattern.place for pattern in remaining}
    ready = [pattern for pattern in remaining if places.isdisjoint(pattern.after)]
    found = [
        Candidate(pattern, end)
        for pattern in ready
        for end in ENDS
        if pattern.column(end) in table.columns
    ]

    def expected_cost(candidate: Candidate) -> tuple[bool, bool, bool, int]:
        pattern, near = candidate
        adds_variable = pattern.column(FAR_END[near]) not in table.columns
        is_cross_product = adds_variable and not pattern.term(near).is_variable
        is_chain = pattern.triple.length_max != 1
        # Hubs are usually objects, so a chain between two known ends is searched forwards.
        is_backwards = is_chain and not adds_variable and near == "object"
        start_count = len(table.distinct(pattern.column(near)))
        return is_cross_product, adds_variable, is_chain, is_backwards * 2**32 + start_count

    found.sort(key=expected_cost)
    if not any(pattern.term(near).is_variable for pattern, near in found):
        scans = [
            Candidate(pattern, "subject")
            for pattern in ready
            if not any(pattern.column(end) in table.columns for end in ENDS)
            if pattern.triple.length_min or pattern.defines
        ]
        single = [scan for scan in scans if scan.pattern.triple.length_max == 1]
        found += single if single or found else scans
    return found


@contextmanager
def refusing(place: str, text: str = "", hint: str = _NARROWING) -> Iterator[None]:
    """Turns the work limit into an error that names a part of the request."""
    try:
        yield
    except WorkLimitReached:
        part = f"{place} {text[:120]!r}" if text else f"`{place}`"
        raise ConfigError(
            f"the query reached its work limit at {part}, so it has no answer", hint=hint
        ) from None
