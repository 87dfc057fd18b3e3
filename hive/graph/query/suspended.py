"""Keeps a few unfinished queries between their pages.

A kept query continues only if starting it again would give the same further results. It ends with:

- Any erasure, hidden delta or revocation (`reset`).
- A new statement in one of its namespaces, or the end of a statement's retention.
- Other rights or policies, because the next page then comes with another scope.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Any, Final
from weakref import WeakSet

from hive.graph.model import Scope
from hive.graph.query.view import View
from hive.graph.storage.index import GRAPH_KINDS, GraphIndex
from hive.memory.deltas.delta import Kind

SUSPENDED_COUNT_MAX: Final = 2


class RunningQuery:
    """One query, from its first read to its last page."""

    def __init__(self, scopes: Sequence[Scope], *, reads_new_links: bool) -> None:
        """If it `reads_new_links`, it finds those after its position as if it had started again."""
        self.scopes = tuple(scopes)
        self.views: list[View] = []
        self.state: Any = None
        self._reads_new_links = reads_new_links
        self._namespaces = {name for scope in scopes for name, _ in scope.namespaces}
        self._added_kinds: set[int] = set()
        self.is_reset = any(scope.unlisted for scope in scopes)

    def note_added(self, added: Collection[tuple[str, int]]) -> None:
        self._added_kinds.update(kind for name, kind in added if name in self._namespaces)

    @property
    def is_outdated(self) -> bool:
        if self.is_reset or self._depends_on_any_write:
            return self.is_reset or bool(self._added_kinds)
        return not self._added_kinds.isdisjoint(
            [Kind.ENTITY] if self._reads_new_links else GRAPH_KINDS
        )

    @property
    def _depends_on_any_write(self) -> bool:
        return any(view.depends_on_any_write for view in self.views)

    def fits(self, index: GraphIndex, scopes: Sequence[Scope]) -> bool:
        """Whether the scopes of a later page have the same statements as this query's."""
        if self.scopes == tuple(scopes):
            return True
        if self._depends_on_any_write or len(scopes) != len(self.scopes):
            return False
        return all(_is_equivalent(index, *pair) for pair in zip(self.scopes, scopes, strict=True))


def _is_equivalent(index: GraphIndex, old: Scope, new: Scope) -> bool:
    """They may differ in namespaces without statements, and in how much has expired by now."""
    if replace(old, namespaces=()) != replace(new, namespaces=()):
        return False
    before, after = ({x: ms for x, ms in one.namespaces if x in index.spaces} for one in (old, new))
    return before.keys() == after.keys() and not any(
        index.has_statements_between(name, *sorted((before[name], after[name])))
        for name in before
        if before[name] != after[name]
    )


class SuspendedQueries:
    """Call `note_added` or `reset` before the index changes."""

    def __init__(self) -> None:
        self._running = WeakSet[RunningQuery]()
        self._suspended: dict[str, RunningQuery] = {}

    def begin(self, scopes: Sequence[Scope], *, reads_new_links: bool = False) -> RunningQuery:
        query = RunningQuery(scopes, reads_new_links=reads_new_links)
        self._running.add(query)
        return query

    def resume(
        self, index: GraphIndex, cursor: str | None, scopes: Sequence[Scope]
    ) -> RunningQuery | None:
        """The query that was suspended with this cursor, if it may continue."""
        query = self._suspended.get(cursor or "")
        if query is None or query.is_outdated or not query.fits(index, scopes):
            return None
        return self._suspended.pop(cursor or "")

    def suspend(self, cursor: str, query: RunningQuery) -> None:
        if query.is_outdated:
            return
        for view in query.views:
            view.close_scans()
        self._suspended[cursor] = query
        if len(self._suspended) > SUSPENDED_COUNT_MAX:
            del self._suspended[next(iter(self._suspended))]

    def note_added(self, added: Collection[tuple[str, int]]) -> None:
        """Takes the namespaces and kinds of new deltas."""
        for query in self._running:
            query.note_added(added)
        self._suspended = {key: x for key, x in self._suspended.items() if not x.is_outdated}

    def reset(self) -> None:
        self._suspended.clear()
        for query in self._running:
            query.is_reset = True
