"""Keeps a few unfinished queries between their pages."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final
from weakref import WeakSet

from hive.graph.model import Scope

SUSPENDED_COUNT_MAX: Final = 2


class Watch:
    """Notes whether the index has changed for a query. Create it before the query reads."""

    def __init__(self, scopes: Sequence[Scope]) -> None:
        self.scopes = tuple(scopes)
        self.is_outdated = any(scope.unlisted for scope in scopes)


class SuspendedQueries:
    """A query continues only in the scope in which it began, so other rights start it again."""

    def __init__(self) -> None:
        self._watches = WeakSet[Watch]()
        self._states: dict[tuple[str, tuple[Scope, ...]], Any] = {}

    def watch(self, scopes: Sequence[Scope]) -> Watch:
        watch = Watch(scopes)
        self._watches.add(watch)
        return watch

    def resume(self, cursor: str | None, watch: Watch) -> Any:
        """The state that was suspended with this cursor, or None."""
        return self._states.pop((cursor or "", watch.scopes), None)

    def suspend(self, cursor: str, watch: Watch, state: object) -> None:
        if not watch.is_outdated:
            self._states[cursor, watch.scopes] = state
            if len(self._states) > SUSPENDED_COUNT_MAX:
                del self._states[next(iter(self._states))]

    def reset(self) -> None:
        self._states.clear()
        for watch in self._watches:
            watch.is_outdated = True
