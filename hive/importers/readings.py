"""Reads each table and JSON file as its source was read before.

A source remembers its `Reading`, because another one gives other memories for the same rows. When
the reading changes, the file is read in both ways, and `rows.rereading` matches the results.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Final

from hive.errors import LocalError
from hive.importers import files
from hive.importers.earlier import Marks, target_of
from hive.importers.model import Caller, Document, Reading, Rules
from hive.importers.rows.history import History, Kind
from hive.importers.rows.identities import text_rows
from hive.importers.rows.sources import Sources
from hive.importers.scope import Scope
from hive.importers.target import Target

TRIED_COUNT_MAX: Final = 8
"""A file at a new path is tried with this many readings of the latest sources."""
_LEGACY: Final = Reading(Rules.LEGACY)


class SourceReader:
    """`given` has the user's options. `location_of` is empty for a file without a source name."""

    def __init__(
        self,
        client: Caller,
        marks: Marks,
        given: Reading,
        *,
        namespace: str | None,
        agent: str | None,
        location_of: Callable[[Path], str],
    ) -> None:
        self._client = client
        self._marks = marks
        self._given = given
        self._place = {"namespace": namespace, "agent": agent}
        self._location_of = location_of

    @cached_property
    def _destination(self) -> tuple[History, Target, Sources]:
        found = self._client.call("destination", **self._place)
        history = History(self._client, found)
        target = target_of(found, history, self._marks)
        return history, target, Sources(history, target, Scope())

    def read(self, path: Path, name: str, encoding: str | None) -> Document:
        def read_as(reading: Reading) -> Document | None:
            with suppress(LocalError):  # then no import has stored this file in that way
                return files.read(path, name, encoding, reading._replace(skips_invalid=True))
            return None

        if not (files.has_reading(path) and path.is_file()):
            return files.read(path, name, encoding, self._given)
        before = self._stored_reading(path, name) or self._reading_of_original(read_as)
        reading = before.continued_with(self._given) if before else self._given
        document = files.read(path, name, encoding, reading)
        if before and before != reading._replace(skips_invalid=False):
            document.previous = read_as(before)
        return document

    def _stored_reading(self, path: Path, name: str) -> Reading | None:
        history, _, sources = self._destination
        source = sources.known(
            Kind.TEXTS, Document(path, name, named_location=self._location_of(path))
        )
        return history.readings.get(source.id, _LEGACY) if source else None

    def _reading_of_original(self, read_as: Callable[[Reading], Document | None]) -> Reading | None:
        """For a moved or copied file: that of a source which has had most of its rows."""
        history, target, sources = self._destination
        used = dict.fromkeys(history.readings.get(id, _LEGACY) for id in reversed(history.columns))
        used.pop(Reading(), None)
        tried = list(used)[:TRIED_COUNT_MAX]
        if _LEGACY not in tried and (_LEGACY in used or target.earlier.exists):
            tried.append(_LEGACY)
        for reading in tried:
            document = read_as(reading)
            if not (document and document.records):
                continue
            similar = sources.similar(Kind.TEXTS, text_rows(document, ())[0])
            if any(history.readings.get(source.id, _LEGACY) == reading for source in similar):
                return reading
            if reading == _LEGACY and any(map(target.earlier.has_item, document.items)):
                return reading
        return None
