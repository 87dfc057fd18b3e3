"""Runs a query over a graph whose statements are on other nodes.

The query runs on an index in memory that starts empty, and its lookups are recorded. The caller
fetches the statements behind the new lookups and runs it again. Once a run makes no new lookup, it
has read what it would have read in the whole graph, so results, digest and cursor are the same.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, TypeVar

from hive.errors import StateError
from hive.graph.model import Edge, Origin, Scope
from hive.graph.query.paging import Page, Pager, Query
from hive.graph.query.view import End, NameUse, Naming, View, WorkLimitReached
from hive.graph.storage.deltas import Deltas, FetchedDeltas
from hive.graph.storage.index import GraphIndex
from hive.graph.words import ID, folded, key_of, plain_spelling
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import Version

T = TypeVar("T")

Lookup = tuple[str, str]
"""`subject`, `object`, `name`, `spelling` or `versions` with a name; `all`; or a kind of
`hive.graph.evidence.lookups`."""


def statements(
    index: GraphIndex, scope: Scope, lookups: Iterable[Lookup], count_max: int
) -> tuple[list[bytes], bool]:
    """The ids of the deltas that these lookups read, and whether the list was truncated.

    Entity statements and invalidations precede the links, so that truncation changes no meaning.
    """
    view, found = View(index, scope), dict[bytes, None]()
    try:
        for lookup in sorted(lookups, key=lambda each: each[0] not in ("name", "versions")):
            for id in _read(view, *lookup):
                if id not in found and len(found) == count_max:
                    return list(found), True
                found[id] = None
    except WorkLimitReached:
        return list(found), True
    return list(found), False


def _read(view: View, what: str, name: str) -> Iterator[bytes]:
    if what == "name":
        yield from view.naming_ids(name)
        return
    if what == "spelling":
        yield from (id for _, id, _ in (*view.spellings(name), *view.case_variants(name)))
        return
    if what == "versions":
        yield from (each.id for each in reversed(view.versions(name)))
        return
    end: End = "subject" if what == "subject" else "object"
    for link in view.links_by_subject() if what == "all" else view.links_at(end, name, None):
        yield from filter(None, (link.invalidated_by, link.id))


class _RecordingView(View):
    def __init__(
        self, lookups: dict[Lookup, None], index: GraphIndex, scope: Scope, steps: int
    ) -> None:
        super().__init__(index, scope, steps)
        self._lookups = lookups
        self.has_names = True

    def _look_up(
        self, columns: str, end: End, name: str, org: str | None
    ) -> Iterator[tuple[Any, ...]]:
        self._lookups[end, name] = None
        return super()._look_up(columns, end, name, org)

    def link_ids_at(self, end: End, names: Sequence[str]) -> Iterator[bytes]:
        self._lookups.update(dict.fromkeys((end, name) for name in names))
        return super().link_ids_at(end, names)

    def edges_by_subject(self) -> Iterator[Edge]:
        self._lookups["all", ""] = None
        return super().edges_by_subject()

    def with_namings(self, names: Iterable[str]) -> set[str]:
        """Any name may have statements that are not fetched yet."""
        return set(names)

    def namings(self, name: str) -> list[Naming]:
        self._lookups["name", name] = None
        return super().namings(name)

    def spellings(self, name: str) -> list[tuple[str, bytes, Origin]]:
        if not ID.fullmatch(name):
            self._lookups["spelling", name] = None
        return super().spellings(name)

    def case_variants(self, name: str) -> list[NameUse]:
        if not ID.fullmatch(name):
            self._lookups["spelling", name] = None
        return super().case_variants(name)

    def versions(self, name: str) -> list[Version]:
        if ID.fullmatch(name):
            self._lookups["versions", name] = None
        return super().versions(name)

    def names_given_to(self, entity: str, org: str) -> Iterator[str]:
        self._lookups["name", entity] = None
        return super().names_given_to(entity, org)


class PartialGraph:
    """The statements fetched so far for one query. Nothing is written to disk."""

    def __init__(self, local: Deltas | None = None) -> None:
        self._deltas = FetchedDeltas(local)
        self.index = GraphIndex(None, self._deltas)
        self._fetched: set[Lookup] = set()

    def __len__(self) -> int:
        return len(self._deltas)

    def close(self) -> None:
        self.index.close()

    def add(self, lookups: Iterable[Lookup], found: Sequence[tuple[Delta, Origin | None]]) -> None:
        """Adds the verified deltas that some lookups gave."""
        self._fetched.update(lookups)
        batch = []
        for delta, origin in found:
            if delta.id not in self._deltas:
                held = Held(len(self._deltas) + 1, delta, State.LIVE)
                self._deltas.add(held, origin.org if origin else "")
                batch.append((held, origin))
        if batch:
            self.index.add(batch)

    def lacks(self, lookup: Lookup) -> bool:
        return lookup not in self._fetched

    def sources(self, names: Iterable[str]) -> dict[str, set[str]]:
        """For each name, the namespaces of the fetched statements that mention it.

        Other cases and accents count too: asking for one would disclose a private name.
        """
        spaces, db = list(self.index.spaces), self.index.db
        sql = """SELECT space FROM links WHERE subject = :name OR object = :name
            UNION SELECT space FROM names WHERE name = :name OR entity = :name
            UNION SELECT space FROM marks WHERE target = :name"""
        found = {
            name: {
                spaces[number]
                for variant in self._with_case_variants(name)
                for (number,) in db.execute(sql, {"name": variant})
            }
            for name in names
        }
        for name in filter(ID.fullmatch, found):
            if family := self.index.versions.family_of(bytes.fromhex(name)):
                found[name].add(self.index.versions.owner(family)[0])
        return found

    def _with_case_variants(self, name: str) -> list[str]:
        sql = "SELECT DISTINCT name FROM spellings WHERE key = ? AND name != ?"
        rows = self.index.db.execute(sql, (key_of(plain_spelling(name)), name))
        return [name, *(other for (other,) in rows if folded(other) == folded(name))]

    def run(
        self, scope: Scope, query: Query[T], count: int, cursor: str | None
    ) -> tuple[Page[T] | StateError, list[Lookup]]:
        """The page so far, or the error of a cursor not yet reached, and the lookups to fetch."""
        lookups: dict[Lookup, None] = {}
        page: Page[T] | StateError
        try:
            page = self._page(lookups, scope, query._replace(has_depth=False), count, cursor)
        except StateError as error:
            page = error
        return page, list(filter(self.lacks, lookups))

    def look_beyond(
        self, scope: Scope, query: Query[T], count: int, cursor: str | None
    ) -> tuple[bool | None, list[Lookup]]:
        """For the last page of a walk: its `beyond_depth`, or None and the lookups to fetch."""
        lookups: dict[Lookup, None] = {}
        try:
            goes_on = self._page(lookups, scope, query, count, cursor).beyond_depth
        except StateError:  # a holder has sent a statement that changes the earlier pages
            return None, []
        if goes_on is False and (missing := list(filter(self.lacks, lookups))):
            return None, missing
        return goes_on, []

    def _page(
        self,
        lookups: dict[Lookup, None],
        scope: Scope,
        query: Query[T],
        count: int,
        cursor: str | None,
    ) -> Page[T]:
        """Adds the lookups that the query makes to `lookups`."""
        scope = replace(scope, namespaces=tuple((name, 0) for name in self.index.spaces))
        pager = Pager(view=partial(_RecordingView, lookups))
        return pager.page(self.index, scope, query, count, cursor)
