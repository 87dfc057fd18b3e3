"""Reads each table and JSON file as its source was read before.

A source remembers its `Reading`, because another one gives other memories for the same rows. When
the reading changes, the file is read in both ways, and `rows.rereading` matches the results.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from hive.errors import LocalError
from hive.importers import files
from hive.importers.destinations import Destination, Destinations
from hive.importers.model import Document, Reading, Rules
from hive.importers.rows.history import Kind
from hive.importers.rows.identities import text_rows

TRIED_COUNT_MAX: Final = 8
"""A file at a new path is tried with this many readings of the latest sources."""
_LEGACY: Final = Reading(Rules.LEGACY)


class SourceReader:
    """`given` has the user's options."""

    def __init__(self, destinations: Destinations, given: Reading) -> None:
        self._destinations = destinations
        self._given = given

    def read(self, path: Path, name: str, encoding: str | None) -> Document:
        def read_as(reading: Reading) -> Document | None:
            with suppress(LocalError):  # then no import has stored this file in that way
                return files.read(path, name, encoding, reading._replace(skips_invalid=True))
            return None

        if not (files.has_reading(path) and path.is_file()):
            return files.read(path, name, encoding, self._given)
        before: Reading | None
        if found := self._destinations.find(path):
            destination, source = found
            before = destination.reading_of(source)
        else:
            readings = (_reading_of_original(x, read_as) for x in self._destinations.all.values())
            before = next(filter(None, readings), None)
        reading = before.continued_with(self._given) if before else self._given
        document = files.read(path, name, encoding, reading)
        if before and before != reading._replace(skips_invalid=False):
            document.previous = read_as(before)
        return document


def _reading_of_original(
    at: Destination, read_as: Callable[[Reading], Document | None]
) -> Reading | None:
    """For a moved or copied file: that of a source which has had most of its rows."""
    history = at.history
    used = dict.fromkeys(history.readings.get(id, _LEGACY) for id in reversed(history.columns))
    used.pop(Reading(), None)
    tried = list(used)[:TRIED_COUNT_MAX]
    if _LEGACY not in tried and (_LEGACY in used or at.target.earlier.exists):
        tried.append(_LEGACY)
    for reading in tried:
        document = read_as(reading)
        if not (document and document.records):
            continue
        similar = at.sources.similar(Kind.TEXTS, text_rows(document, ())[0])
        if any(at.reading_of(source) == reading for source in similar):
            return reading
        if reading == _LEGACY and any(map(at.target.earlier.has_item, document.items)):
            return reading
    return None
