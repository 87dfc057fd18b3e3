"""Reads links for a pattern query, many names in each statement.

Steps are charged for the names asked and the links in scope, however they are read. The reader may
therefore choose a statement by the size of a table, which depends on links that the caller may not
read. That choice changes only the time.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from operator import itemgetter
from typing import Any, Final

from hive.batches import batched
from hive.graph.model import OPEN_END, Edge, Scope
from hive.graph.patterns.budget import Budget
from hive.graph.query.sorting import sorted_in_runs
from hive.graph.query.view import FAR_END, End, Naming, Sharing, View
from hive.graph.storage.index import GraphIndex

LINK_STEP_COUNT: Final = 4
STATEMENT_STEP_COUNT: Final = 16
CHARACTERS_PER_STEP: Final = 64
NAMES_PER_STATEMENT: Final = 1_024
FETCH_COUNT: Final = 128
SCAN_NAME_COUNT_MIN: Final = 64
"""For fewer names, it is not worth asking whether the whole relation is smaller."""
SCAN_LINK_COUNT_MAX: Final = 250_000
"""Counting more would delay a pause."""
NAMING_LOOKUP_COST: Final = 6
"""One statement about a name takes as long as reading so many rows of the whole table."""
LOOKUPS_PER_ENTITY: Final = 4
"""An entity with one alias has two names, and each is looked up in both directions."""

Pair = tuple[str, str, int]
"""A link's near name, far name and origin."""


class LinkReader(View):
    """The view of one pattern. It charges its query's budget."""

    def __init__(self, index: GraphIndex, scope: Scope, sharing: Sharing, budget: Budget) -> None:
        super().__init__(index, scope)
        self.share_index(sharing)
        self.budget = budget
        self.origins_read: set[int] = set()
        self._found_relations: set[str] = set()
        self._named: set[str] = set()
        self._checked: set[str] | None = set()
        """The names for which `_named` is right; None if it is for all."""
        self._naming_cost = 0
        self._all_namings: dict[str, list[Naming]] | None = None
        self._all_given: dict[tuple[str, str], list[str]] = {}
        # `ends_at` is in the indexes, so a link that nothing has ended needs no further lookup.
        holds = self._holds
        if scope.valid_at_ms is None:
            holds = f"(l.ends_at = {OPEN_END} OR {holds})"
        self._is_match = f"{self._is_wanted} AND {holds}"

    def charge(self, steps: int = 1) -> None:
        self.budget.charge(steps)

    def pairs(self, relations: Sequence[str], near: End, names: Sequence[str] | None) -> list[Pair]:
        """The links with one of the names at the `near` end, or all links.

        The links of one name are in order of relation and far name.
        """
        budget = self.budget
        budget.charge((STATEMENT_STEP_COUNT + len(names or ())) * len(relations))
        found: list[Pair] = []
        character_count = steps = 0
        for relation in relations:
            for batch in self._batches(relation, near, names):
                found += batch
                if batch:
                    self._found_relations.add(relation)
                character_count += sum(map(len, map(itemgetter(0), batch)))
                character_count += sum(map(len, map(itemgetter(1), batch)))
                steps = LINK_STEP_COUNT * len(found) + character_count // CHARACTERS_PER_STEP
                if steps > budget.available:
                    budget.charge(budget.available)  # the same wherever the batch ended
                    budget.charge(1)
        budget.charge(steps)
        self.origins_read.update(map(itemgetter(2), found))
        return found

    def _batches(
        self, relation: str, near: End, names: Sequence[str] | None
    ) -> Iterator[list[Pair]]:
        if names is None:
            yield from self._fetched(relation, near, None)
        elif self._is_smaller(relation, len(names)):
            wanted = set(names)
            for batch in self._fetched(relation, near, None):
                yield [pair for pair in batch if pair[0] in wanted]
        else:
            for some in batched(names, NAMES_PER_STATEMENT):
                yield from self._fetched(relation, near, sorted(some))

    def _is_smaller(self, relation: str, name_count: int) -> bool:
        """Whether reading the whole relation is faster than looking up so many names."""
        if name_count < SCAN_NAME_COUNT_MIN:
            return False
        sql = """SELECT 1 FROM links INDEXED BY relations_by_subject
            WHERE relation = ? AND origin >= 0 LIMIT 1 OFFSET ?"""
        count = min(name_count, SCAN_LINK_COUNT_MAX)
        return not self._index.db.execute(sql, (relation, count)).fetchall()

    def _fetched(self, relation: str, near: End, names: list[str] | None) -> Iterator[list[Pair]]:
        tables = f"links l INDEXED BY relations_by_{near}"
        lookup = "l.relation = :asked AND l.origin >= 0"
        if names is not None:
            tables = f"json_each(:names) j CROSS JOIN {tables}"
            lookup += f" AND l.{near} = j.value"
        sql = f"""SELECT l.{near}, l.{FAR_END[near]},
            CASE WHEN NOT ({self._is_heartbeat}) OR ({self._is_match}) THEN l.origin END
            FROM {tables} WHERE {lookup} AND ({self._is_match} OR {self._is_heartbeat})"""
        cursor = self._execute(sql, {"asked": relation, "names": json.dumps(names)})
        while batch := cursor.fetchmany(FETCH_COUNT):
            self.note_work(len(batch))
            if None in map(itemgetter(2), batch):
                batch = [pair for pair in batch if pair[2] is not None]
                self._note_heartbeat()
            yield batch

    def edges_between(
        self, relations: Sequence[str], subjects: Sequence[str], objects: Sequence[str]
    ) -> list[Edge]:
        """The links from one of the subjects to one of the objects, oldest first."""
        self.charge(STATEMENT_STEP_COUNT + len(relations) * len(subjects) * len(objects))
        sql = f"""SELECT l.hlc, l.id, l.row, l.subject, l.relation, l.object, l.origin
            FROM json_each(:relations) r CROSS JOIN json_each(:subjects) s
            CROSS JOIN json_each(:objects) o CROSS JOIN links l INDEXED BY relations_by_subject
            WHERE l.relation = r.value AND l.subject = s.value AND l.object = o.value
            AND l.origin >= 0 AND {self._is_match}"""
        lists = {"relations": relations, "subjects": subjects, "objects": objects}
        rows = self._execute(sql, {key: json.dumps(names) for key, names in lists.items()})
        return sorted(self._as_edges(self._charged(rows)))

    def has_relation(self, relation: str) -> bool:
        """Whether a link in scope has the relation. It charges no steps."""
        return relation in self._found_relations or any(self._fetched(relation, "subject", None))

    # Entity statements. A query that asks about many names reads the whole table once.

    def with_namings(self, names: Iterable[str]) -> set[str]:
        asked = list(names) if self.has_names else []
        if self._checked is not None:
            if len(self._checked) + len(asked) <= self._naming_count:
                new = [name for name in asked if name not in self._checked]
                self._checked.update(new)
                for batch in self.budget.paced(new):
                    self._named |= super().with_namings(batch)
            else:
                self._checked = None
                self._named.update(name for (name,) in self._all_rows("name FROM names n WHERE 1"))
        return self._named.intersection(asked)

    def expect_entities(self, count: int) -> None:
        """Reads all statements now, if single lookups for so many entities would cost more."""
        cost = self._naming_cost + count * LOOKUPS_PER_ENTITY * NAMING_LOOKUP_COST
        if self._all_namings is None and cost > self._naming_count:
            self._read_all_namings()

    def namings(self, name: str) -> list[Naming]:
        known = self._namings_in_memory()
        found = list(self._namings(name)) if known is None else known.get(name, [])
        self.charge(len(found))
        return found

    def names_given_to(self, entity: str, org: str) -> Iterator[str]:
        if self._namings_in_memory() is None:
            found = sorted(self._names_given_to(entity, org))
        else:
            found = sorted(self._all_given.get((entity, org), ()))
        self.charge(len(found))
        return iter(found)

    @cached_property
    def _naming_count(self) -> int:
        return self._index.db.execute("SELECT max(rowid) FROM names").fetchone()[0] or 0

    def _namings_in_memory(self) -> dict[str, list[Naming]] | None:
        """All statements by name, once single lookups would have cost as much as reading them."""
        if self._all_namings is None:
            self._naming_cost += NAMING_LOOKUP_COST
            if self._naming_cost > self._naming_count:
                self._read_all_namings()
        return self._all_namings

    def _all_rows(self, selection: str) -> Iterator[tuple[Any, ...]]:
        sql = f"SELECT {selection} AND n.rowid BETWEEN :first AND :last"
        for first in range(1, self._naming_count + 1, NAMES_PER_STATEMENT):
            last = first + NAMES_PER_STATEMENT - 1
            yield from self._execute(sql, {"first": first, "last": last}).fetchall()
            self.note_work(NAMES_PER_STATEMENT)

    def _read_all_namings(self) -> None:
        origins = self._index.origins
        rows = list(self._all_rows(f"hlc, id, name, entity, origin {self._names_sql}"))
        namings: dict[str, list[Naming]] = {}
        for _, id, name, entity, number in sorted_in_runs(rows, self.note_work, itemgetter(0, 1)):
            origin = origins[number]
            namings.setdefault(name, []).append(Naming(entity, id, origin))
            self._all_given.setdefault((entity, origin.org), []).append(name)
        self._all_namings = namings
