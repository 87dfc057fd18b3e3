"""Adds stored memories to a source whose history lacks them, as after a restored backup."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from hive.importers.model import Item
from hive.importers.rows.adoption import Adoption
from hive.importers.rows.change import Change
from hive.importers.rows.history import History
from hive.importers.rows.identities import possible_contents, stored_row
from hive.importers.rows.planning import Action, Event, Record, Row
from hive.importers.rows.withholding.sketches import event_for
from hive.importers.stored import Stored, StoredVersions, VersionChains
from hive.memory.deltas.bodies import REMOVED
from hive.store.import_history import hash_name

SAMPLE_COUNT: Final = 16


def adopted_event(action: Action, row: Row, old: Stored, record: Record | None = None) -> Event:
    return event_for(action, row, record, old.id)._replace(name=hash_name(old.item.source_name))


def has_unlisted_texts(versions: StoredVersions, adoption: Adoption, new: Sequence[Row]) -> bool:
    """Whether a sample of the new rows is stored, as after a revert of the whole disk."""
    sample = {(row.item.text, row.item.source_name) for row in new[:: 1 + len(new) // SAMPLE_COUNT]}
    found = versions.with_texts(sorted(text for text, _ in sample))
    unlisted = (old.item for old in found if not adoption.is_row(old.id))
    return any((item.text, item.source_name) in sample for item in unlisted)


class TextAdoption:
    """`is_reserved` tells the memories that only `taken.marks` records, perhaps of other files."""

    def __init__(
        self,
        history: History,
        adoption: Adoption,
        stored: Sequence[Stored],
        is_reserved: Callable[[Item], bool],
    ) -> None:
        self._history = history
        self._adoption = adoption
        self._chains = VersionChains(stored)
        self._is_reserved = is_reserved
        self._by_content: dict[tuple[str, str], Stored] = {}
        self._by_name: dict[str, list[Stored]] = defaultdict(list)
        for old in stored:
            if self._chains.newest(old) is old and old.item.text != REMOVED and self._is_free(old):
                self._by_content.update(dict.fromkeys(possible_contents(old.item), old))
                self._by_name[old.item.source_name].append(old)

    def adopt(self, change: Change) -> None:
        for find in (self._later_versions, self._equal, self._dropped):
            self._adoption.note(change.source, change.document.name, list(find(change)))

    def _is_free(self, old: Stored) -> bool:
        return not any(map(self._adoption.is_row, self._chains.ids(old)))

    def _later_versions(self, change: Change) -> Iterator[Event]:
        """Updates of the source's records that its history lacks."""
        if change.source.id not in self._history.sources:
            return
        by_content = {row.content: row for row in change.rows}
        for record in self._history.records(change.source.id):
            id = self._history.current_id(record.last.id)
            newest = self._chains.newest(Stored(id, Item(""), None))
            if not id or self._adoption.is_row(newest.id) or record.last.action == Action.BORROWED:
                continue
            equal = (by_content.get(content) for content, _ in possible_contents(newest.item))
            if newest.item.text == REMOVED:
                yield record.event(Action.ENDED, newest.id)
            elif row := next(filter(None, equal), None):
                yield adopted_event(Action.STORED, row, newest, record)
            elif change.source.key:
                row = stored_row(newest.item, ())._replace(identity=record.last.identity)
                yield adopted_event(Action.STORED, row, newest, record)

    def _equal(self, change: Change) -> Iterator[Event]:
        document = change.document
        known = {record.last.identity for record in self._history.records(change.source.id)}
        ids = document.ids.items()
        originals = {item: self._chains.by_id[id] for id, item in ids if id in self._chains.by_id}
        for row in {row.content: row for row in change.rows if row.identity not in known}.values():
            name = document.name if change.cites_file(row) else ""
            old = self._by_content.get((row.content, name))
            if (
                originals
                and (original := originals.get(row.item))
                and original.item.text == row.item.text
            ):
                yield adopted_event(Action.BORROWED, row, original)
            elif old and self._is_free(old):
                is_imported = (name and old.item.source != name) or old.item.import_id
                yield adopted_event(Action.STORED if is_imported else Action.BORROWED, row, old)

    def _dropped(self, change: Change) -> Iterator[Event]:
        """Rows that the file gained after the backup, and no longer has."""
        name = change.document.name
        for old in self._by_name[name] if change.source.id in self._history.sources else ():
            if old.item.source != name and self._is_free(old) and not self._is_reserved(old.item):
                row = stored_row(old.item, change.source.key, is_paragraph=change.is_note)
                yield adopted_event(Action.STORED, row, old)
