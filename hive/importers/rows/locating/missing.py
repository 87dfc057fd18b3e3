"""Finds the sources whose file or folder is missing, so that a sync can report them.

An unmounted disk looks like a deleted folder, so only the user may end such a source. The history
has no plain paths. Each missing path therefore gets a name, and a sync of nothing under that name
ends its sources.

A path means something only on the machine that imported it, so no other machine looks for it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from functools import cached_property
from typing import Final, NamedTuple

from hive.importers.rows.history import History, Source
from hive.importers.rows.locating.sources import Sources
from hive.importers.rows.planning import Action, Record, State
from hive.importers.scope import Scope
from hive.store.import_digests import digest_of
from hive.store.import_history import hash_path

_PIPES: Final = tuple(f"{hash_path(folder)}/" for folder in ("/dev/stdin", "/dev/fd", "/proc"))
"""A pipe's path ends with its command, so it is never missing."""


def machine_of(scope: Scope, source: Source) -> str:
    """It includes the path, because a standby can continue the source at another one."""
    return digest_of(scope.machine, source.location)


class MissingPath(NamedTuple):
    name: str
    folder: str
    """The nearest folder above it that still exists."""
    was_synced: bool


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
            machines = self._history.machines[source.id]  # empty if the history names none
            was_synced = machines.get(machine_of(self._scope, source))
            is_elsewhere = machines and was_synced is None
            if not (is_elsewhere or finder.may_exist(source.location)):
                folder, hashed = finder.split_missing(source.location)
                digest = digest_of(hashed, "synced") if was_synced else digest_of(hashed)
                found[MissingPath(f"missing:{digest[:12]}", folder, bool(was_synced))].append(
                    source
                )
        return found

    def note_import(self, source: Source, *, is_synced: bool) -> None:
        """Records that this machine has the source's path."""
        if source.author and self._scope.covers(source.location):
            machine = machine_of(self._scope, source)
            self._history.note_machine(source.id, machine, is_synced=is_synced)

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
