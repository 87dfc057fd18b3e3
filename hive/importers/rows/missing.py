"""Finds the sources whose file or folder is missing, so that a sync can report them.

An unmounted disk looks like a deleted folder, so only the user may end such a source. The history
has no plain paths. Each missing path therefore gets a name, and a sync of nothing under that name
ends its sources.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from functools import cached_property
from typing import Final, NamedTuple

from hive.importers.rows.history import History, Source
from hive.importers.rows.identities import digest_of
from hive.importers.rows.planning import Action, Record, State
from hive.importers.rows.sources import Sources
from hive.importers.scope import Scope
from hive.store.import_history import hash_path

_PIPES: Final = tuple(f"{hash_path(folder)}/" for folder in ("/dev/stdin", "/dev/fd", "/proc"))
"""A pipe's path ends with its command, so it is never missing."""


class MissingPath(NamedTuple):
    name: str
    folder: str
    """The nearest folder above it that still exists."""


class MissingSources:
    """Use it after every file of the import has got its source."""

    def __init__(self, history: History, sources: Sources, scope: Scope) -> None:
        self._history = history
        self._sources = sources
        self._scope = scope

    @cached_property
    def _by_path(self) -> dict[MissingPath, list[Source]]:
        finder = self._sources.finder
        vanished = {source.id for source in self._sources.vanished()}
        found = defaultdict(list)
        for source in self._sources.unreached():
            if source.id in vanished or source.location.startswith(_PIPES):
                continue
            if not finder.may_exist(source.location):
                folder, hashed = finder.split_missing(source.location)
                found[MissingPath(f"missing:{digest_of(hashed)[:12]}", folder)].append(source)
        return found

    def given_up(self) -> Iterator[Source]:
        """The sources that the user has named in order to end them."""
        for path, sources in self._by_path.items():
            if self._scope.is_named(path.name):
                yield from sources

    def with_entries(self) -> Iterator[tuple[MissingPath, list[Source], list[Record]]]:
        """The other missing paths that still have current entries."""
        others = {
            path: x for path, x in self._by_path.items() if not self._scope.is_named(path.name)
        }
        self._history.records(*(source.id for sources in others.values() for source in sources))
        for path, sources in others.items():
            records = [
                record
                for record in self._history.records(*(source.id for source in sources))
                if record.state is State.CURRENT and record.last.action != Action.BORROWED
            ]
            if records:
                yield path, sources, records
