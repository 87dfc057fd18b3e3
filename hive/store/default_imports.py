"""Reads from the import history which sources went to a project by default.

A source records that when it begins, in a `BY_DEFAULT` entry. For a source without one, the list of
projects in the home's history decides: the source counts if it began after its project was listed.
A project that was listed without a time counts with all its sources.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Container, Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from hive.memory.sharing import PRIVATE_SUFFIX
from hive.store.import_log import (
    BY_DEFAULT,
    EVENTS,
    IDS,
    PROJECT,
    SOURCE,
    ImportLog,
    ImportLogEntry,
    entries_in,
    is_id,
)
from hive.wire.ids import DeltaId

_MALFORMED = (ValueError, TypeError, LookupError, RecursionError)
"""An agent can add any content."""
_STORING_ACTIONS = ("s ", "a ")
"""The starts of the events in which an import stored a row."""


class Batch(NamedTuple):
    """What an import recorded before a batch's first write."""

    source: str
    name: str
    """The hashed name of the file."""
    marks: dict[int, str]
    """The `text_mark` of each event that stores a row, by the event's position."""


class DefaultImport(NamedTuple):
    """One source."""

    ids: list[DeltaId]
    """Its stored versions, without those that a source with a named namespace has too."""
    own_ids: list[DeltaId]
    """Those that no other source has. Two exports of one chat have the same memories."""
    is_recorded: bool
    """False if only the list of projects shows how it was imported."""
    unfinished: list[Batch]
    """The batches that were interrupted, so that their ids are unknown."""
    listed_ids: Container[str]
    """The ids that any source of the project has, in hexadecimal. No such batch wrote them."""


def default_imports(log: ImportLog, namespaces: Collection[str]) -> dict[str, DefaultImport]:
    """By source id, for the namespaces of one project. Raises `OSError`."""
    parents = {name.rpartition("/")[0] for name in namespaces}
    contents: dict[str, list[str]] = defaultdict(list)
    for block, _ in log.read():
        is_list = block.namespace in parents and f'["{PROJECT}",' in block.content
        if is_list or block.namespace in namespaces:
            contents[block.namespace].append(block.content)
    listed_ms: dict[str, int] = {}
    for parent in parents:
        for _, kind, values in _parsed(contents[parent]):
            with suppress(*_MALFORMED):
                if kind == PROJECT:
                    name, since_ms = [*values, 0][:2]
                    namespace = f"{parent}/{name}"
                    listed_ms[namespace] = min(int(since_ms), listed_ms.get(namespace, since_ms))
    history = _History()
    for namespace in namespaces:
        # A move can add the suffix to a project's namespace.
        names = listed_ms.keys() & {namespace, namespace.removesuffix(PRIVATE_SUFFIX)}
        since_ms = min(map(listed_ms.__getitem__, names), default=None)
        for entry, kind, values in _parsed(contents[namespace]):
            with suppress(*_MALFORMED):
                history.apply(entry, kind, values, since_ms)
    return history.default_imports()


def _parsed(contents: list[str]) -> Iterator[tuple[ImportLogEntry, str, list[Any]]]:
    for entry in entries_in(contents):
        with suppress(*_MALFORMED):
            kind, *values = json.loads(entry.json_text)
            yield entry, kind, values


class _History:
    def __init__(self) -> None:
        self._recorded: dict[str, bool] = {}
        self._beginnings: dict[str, tuple[int, bool]] = {}
        """By source: when it began, and whether its namespace was listed by then."""
        self._batches: dict[str, Batch] = {}
        self._ids: dict[str, list[tuple[int, str]]] = {}
        """By batch, each id with the position of its event."""

    def apply(
        self, entry: ImportLogEntry, kind: str, values: list[Any], listed_ms: int | None
    ) -> None:
        if kind == SOURCE:
            beginning = entry.clock, listed_ms is not None and listed_ms <= entry.clock
            self._beginnings[values[0]] = min(beginning, self._beginnings.get(values[0], beginning))
        elif kind == BY_DEFAULT:
            self._recorded[values[0]] = self._recorded.get(values[0]) or bool(values[1])
        elif kind == EVENTS:
            source, names, events = values
            marks = {
                at: "".join(event.split(" ")[4:5])
                for at, event in enumerate(map(str, events))
                if event.startswith(_STORING_ACTIONS)
            }
            self._batches[entry.id] = Batch(str(source), "".join(names[-1:]), marks)
        elif kind == IDS:
            found = ((at, id) for at, id in enumerate(values[1]) if is_id(id))
            self._ids.setdefault(values[0], []).extend(found)

    def default_imports(self) -> dict[str, DefaultImport]:
        holders: dict[str, set[str]] = defaultdict(set)
        found = {
            source: DefaultImport([], [], source in self._recorded, [], holders)
            for source, (_, is_listed) in self._beginnings.items()
            if self._recorded.get(source, is_listed)
        }
        for batch_id, batch in self._batches.items():
            if batch.source in found and batch_id not in self._ids:
                found[batch.source].unfinished.append(batch)
            for at, id in self._ids.get(batch_id, ()):
                if at in batch.marks:
                    holders[id].add(batch.source)
        for id, sources in holders.items():
            for source in sources if sources <= found.keys() else ():
                found[source].ids.append(DeltaId(bytes.fromhex(id)))
                if len(sources) == 1:
                    found[source].own_ids.append(DeltaId(bytes.fromhex(id)))
        return found
