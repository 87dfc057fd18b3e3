"""Reads each file as its source was read before.

A source remembers its `Reading`, because another one gives other memories for the same rows. When
the reading changes, the file is read in both ways, and `rows.rereading` matches the results.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from hive.errors import LocalError
from hive.importers import files
from hive.importers.destinations import Destination, Destinations
from hive.importers.formats.front_matter import keys_with_synonyms, may_lose_spelling
from hive.importers.model import Document, Reading, Rules
from hive.importers.rows.history import Kind
from hive.importers.rows.identities import text_rows
from hive.importers.text import decode

TRIED_COUNT_MAX: Final = 8
"""A file at a new path is tried with this many readings of the latest sources."""
_LEGACY: Final = Reading(Rules.LEGACY)


class SourceReader:
    """`given` has the user's options, and `paths` all the files, also the unchanged ones."""

    def __init__(
        self,
        destinations: Destinations,
        given: Reading,
        paths: Iterable[Path],
        encoding: str | None,
    ) -> None:
        self._destinations = destinations
        self._given = given
        notes = list(filter(_is_note, paths))
        self._text_keys = {path: self._remembered_keys(path) for path in notes}
        if len(notes) == 1 and any(map(may_lose_spelling, _texts_of(notes, encoding))):
            with suppress(OSError):  # a file can be readable in a folder that cannot be listed
                notes += filter(_is_note, notes[0].parent.iterdir())
        keys = keys_with_synonyms(_texts_of(notes, encoding))
        keys.update(*filter(None, self._text_keys.values()))
        self._of_notes = given._replace(columns=tuple(sorted(keys)) or None)

    def _remembered_keys(self, note: Path) -> tuple[str, ...] | None:
        """They still count if the note is imported without the one that had the other spelling."""
        found = self._destinations.find(note)
        return found[0].reading_of(found[1]).columns if found else None

    def has_new_reading(self, path: Path) -> bool:
        """Whether another file has changed how a note is read."""
        return self._text_keys.get(path, self._of_notes.columns) != self._of_notes.columns

    def read(self, path: Path, name: str, encoding: str | None) -> Document:
        def read_as(reading: Reading) -> Document | None:
            with suppress(LocalError):  # then no import has stored this file in that way
                return files.read(path, name, encoding, reading._replace(skips_invalid=True))
            return None

        before: Reading | None
        given = self._given if files.has_reading(path) else self._of_notes
        if not (files.has_reading(path) and path.is_file()):
            before = (
                given._replace(columns=self._text_keys[path]) if path in self._text_keys else None
            )
        elif found := self._destinations.find(path):
            destination, source = found
            before = destination.reading_of(source)
        else:
            readings = (_reading_of_original(x, read_as) for x in self._destinations.all.values())
            before = next(filter(None, readings), None)
        reading = before.continued_with(given) if before and files.has_reading(path) else given
        document = files.read(path, name, encoding, reading)
        if before and before[:-1] != reading[:-1] and (previous := read_as(before)):
            is_other = previous.items != document.items or files.has_reading(path)
            document.previous = [previous] * is_other + previous.previous
        return document


def _is_note(path: Path) -> bool:
    return path.suffix.lower() in files.MARKDOWN and path.is_file()


def _texts_of(notes: Iterable[Path], encoding: str | None) -> Iterator[str]:
    for path in notes:
        with suppress(LocalError):  # `SourceReader.read` reports it
            yield decode(str(path), files.read_bytes(path), encoding)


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
