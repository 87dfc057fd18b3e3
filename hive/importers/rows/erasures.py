"""Decides which new or changed rows an erasure or an expiry keeps out, and why.

    any text            stays out if it has an erased passage (`hive.memory.erasure.passages`)
    an erased record    stays out of its own file and of related ones: by its id in any of its
                        `spellings`, or if it has none, by its exact content. A whole paragraph
                        stays out of every file, however short it is
    a link              stays out if its subject, relation and object were erased
    an expired entry    keeps out only an identical one

The import names every row that it withholds. A record that the user admitted with `--again` keeps
its passages through its own edits, and allows them nowhere else.

What a release before 0.12 erased has no passages. It stays out by its exact text, unless a current
record still has that, and by `earlier_sketches`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property

from hive.importers.model import Edits, Item
from hive.importers.rows.change import Change
from hive.importers.rows.earlier_sketches import ErasedSketches
from hive.importers.rows.edits import find_edits
from hive.importers.rows.history import History, Source
from hive.importers.rows.identities import id_digests, id_kind, with_erased_ids
from hive.importers.rows.planning import Event, Reason, Record, Row, State, erased_keys, key_part
from hive.importers.rows.sketches import spellings_in
from hive.importers.rows.sources import Sources
from hive.importers.rows.spellings import earlier_forms
from hive.importers.scope import Scope
from hive.memory.erasure.passages import PassageFinder


class Erasures:
    """The erased and expired entries of a namespace.

    `changes` are all the texts of one import, or all its links. `items_of_records` reads memories.
    """

    def __init__(
        self,
        history: History,
        sources: Sources,
        scope: Scope,
        changes: Sequence[Change],
        items_of_records: Callable[[Sequence[Record]], Iterable[Item]],
    ) -> None:
        self._history = history
        self._sources = sources
        self._scope = scope
        self._changes = {change.source.id: change for change in changes}
        self._items_of_records = items_of_records
        self._has_links = any(change.source.kind.has_links for change in changes)
        known = history.sources | {id: change.source for id, change in self._changes.items()}
        self._all = {id: one for id, one in known.items() if one.kind.has_links == self._has_links}

    def withheld(self, change: Change) -> dict[str, Reason]:
        """The first reason for each content. The plan of `change` must withhold nothing yet."""
        reasons: dict[str, Reason] = {}
        if not change.new_rows:
            return reasons
        for row, reason in self._by_own_records(change):
            reasons.setdefault(row.content, reason)
        added = [step for step in change.plan.added if step[0].content not in reasons]
        contents = {row.content for row, _ in added}
        for row, reason in self._by_any_record(change, added) if added else ():
            if row.content in contents:
                reasons.setdefault(row.content, reason)
        for row in self._edited_to_erased_text(change):
            reasons.setdefault(row.content, Reason.SAME_TEXT)
        for row in self._with_erased_passages(change):
            reasons.setdefault(row.content, Reason.SAME_PASSAGE)
        return reasons

    @cached_property
    def _finders(self) -> list[PassageFinder]:
        return [] if self._has_links else self._history.passage_finders()

    def _with_erased_passages(self, change: Change) -> Iterator[Row]:
        for finder in self._finders:
            if found := [(row, some) for row in change.new_rows if (some := finder.find(row.item))]:
                allowed = {x for item in self._admitted_items(change) for x in finder.find(item)}
                back = {
                    row.content for row, old in change.plan.added if self._was_admitted(row, old)
                }
                for row, passages in found:
                    if not (passages <= allowed or row.content in back):
                        yield row

    def _admitted_items(self, change: Change) -> Iterable[Item]:
        """What the import replaces in a file with admitted rows. An edit may have a new record."""
        if not any(record.admitted_marks for record in self._history.records(change.source.id)):
            return ()
        plan = change.plan
        return self._items_of_records([*plan.outdated, *(old for _, old in plan.updated)])

    def _by_own_records(self, change: Change) -> Iterator[tuple[Row, Reason]]:
        records = self._history.records(change.source.id)
        erased: dict[str, list[Record]] = defaultdict(list)
        for record in records:
            if record.has_erasure:
                erased[record.last.identity].append(record)
        keys = erased_keys(records)
        for row, old in (*change.plan.added, *change.plan.updated):
            same_id = erased.get(row.identity, [])
            equal = [record for record in same_id if record.last.content == row.content]
            if row.value in change.erased_earlier:
                yield row, Reason.ERASED
            elif any(record.state is State.ERASED for record in equal):
                yield row, Reason.ERASED if any(x.erased_marks for x in equal) else Reason.SIMILAR
            elif old and old.state is State.CURRENT:
                if same_id and self._may_be_erased_record(row, old, same_id):
                    yield row, Reason.SAME_ID
            elif keys and key_part(row.identity) in keys and not self._was_admitted(row, old):
                yield row, Reason.SAME_TRIPLE if self._has_links else Reason.SAME_ID

    def _may_be_erased_record(self, row: Row, current: Record, erased: Sequence[Record]) -> bool:
        """Whether a changed row may be an erased record with its id, and not the current one."""
        if row.erasure_mark == current.last.erasure_mark:
            return False
        if any(row.erasure_mark in record.erased_marks for record in erased):
            return True
        others = (
            record
            for record in erased
            if record.state is State.ERASED
            if record.last.erasure_mark not in current.admitted_marks
        )
        return any(others) and not find_edits(
            list(self._items_of_records([current])), [row.item], Edits.DOCUMENT
        )

    def _was_admitted(self, row: Row, old: Record | None) -> bool:
        """Whether the row returns as it was, and no record with that content was erased."""
        is_equal = old is not None and old.admitted_marks and old.last.content == row.content
        return bool(is_equal) and row.content not in self._erased_contents

    def _by_any_record(
        self, change: Change, added: Sequence[tuple[Row, Record | None]]
    ) -> Iterator[tuple[Row, Reason]]:
        new = [row for row, _ in added]
        yield from ((row, Reason.EXPIRED) for row in new if row.content in self._expired)
        if not self._erased:
            return
        if self._has_links:
            for row, old in added:
                if row.erasure_mark in self._by_text and not self._was_admitted(row, old):
                    yield row, Reason.SAME_TRIPLE
            return
        related = self._related(change)
        for row in self._with_new_text(change, new) if self._by_text else ():
            if self._has_erased_text(row, related):
                yield row, Reason.SAME_TEXT
        # A returning paragraph has its own record, whatever was erased from an equal note.
        unknown = [
            row
            for row, old in added
            if not ((old and change.is_note) or self._was_admitted(row, old))
        ]
        for row in self._by_id(change, unknown, related):
            yield row, Reason.SAME_ID if row.has_id else Reason.SAME_TEXT
        for row in self._with_new_text(change, new) if not change.document.records else ():
            if not row.has_id and row.erasure_mark in self._erased_texts:
                yield row, Reason.SAME_TEXT
        yield from ((row, Reason.SAME_ID) for row in self._under_former_key(change, related))
        if self._sketches:
            yield from ((row, Reason.SIMILAR) for row in self._sketches.find(new, change.rows))

    def _edited_to_erased_text(self, change: Change) -> Iterator[Row]:
        """The rows of current records that now have the text of an erased one.

        An erased id alone does not count here, because the source has a current record for it.
        """
        if not (change.plan.updated and self._by_text):
            return
        edited = self._with_new_text(change, [row for row, _ in change.plan.updated])
        rows = [row for row in edited if row.erasure_mark in self._by_text]
        related = self._related(change) if rows else set()
        for row in rows:
            ids = {erased.identity for _, erased in self._by_text[row.erasure_mark]}
            if row.identity in ids or self._has_erased_text(row, related):
                yield row

    def _with_new_text(self, change: Change, rows: Sequence[Row]) -> list[Row]:
        """The rows whose text no current record of their source has."""
        current = _current(self._history.records(change.source.id))
        texts = {record.last.erasure_mark for record in current}
        return [row for row in rows if row.erasure_mark not in texts]

    @cached_property
    def _records(self) -> list[Record]:
        return self._history.records(*self._all)

    @cached_property
    def _still_stated(self) -> list[Record]:
        return [record for record in _current(self._records) if not record.admitted_marks]

    @cached_property
    def _expired(self) -> set[str]:
        expired = {record.last.content for record in self._records if record.state is State.EXPIRED}
        return expired and expired - {record.last.content for record in self._still_stated}

    @cached_property
    def _erased(self) -> dict[str, list[Record]]:
        """The records with an erased version, by source."""
        self._history.records(*self._all)  # one request for all
        found = defaultdict(list)
        for id in self._all:
            for record in self._history.records(id):
                if record.has_erasure:
                    found[id].append(record)
        return dict(found)

    @cached_property
    def _erased_contents(self) -> set[str]:
        erased = (record for record in self._records if record.state is State.ERASED)
        return {record.last.content for record in erased if record.erased_marks}

    @cached_property
    def _by_text(self) -> dict[str, list[tuple[str, Event]]]:
        """By erasure mark, the source and last event of each record that has no passages."""
        stated = {record.last.erasure_mark for record in self._still_stated}
        found = defaultdict(list)
        for id, records in self._erased.items():
            for record in records:
                for mark in {event.erasure_mark for event in record.without_passages} - stated:
                    found[mark].append((id, record.last))
        return found

    @cached_property
    def _erased_texts(self) -> set[str]:
        """The marks of erased texts that no record still has. One word is too short a passage."""
        records = (record for records in self._erased.values() for record in records)
        marks = {mark for record in records for mark in record.erased_marks}
        return marks - {record.last.erasure_mark for record in self._still_stated}

    @cached_property
    def _sketches(self) -> ErasedSketches | None:
        records = (record for records in self._erased.values() for record in records)
        erased = [event for record in records for event in record.without_passages]
        return ErasedSketches(erased, [old.last for old in self._still_stated]) if erased else None

    def _related(self, change: Change) -> set[str]:
        return {id for id in self._erased if self._is_related(change, self._all[id])}

    def _is_related(self, change: Change, other: Source) -> bool:
        """Whether an identity means the same record in both files."""
        source = change.source
        is_same_file = source.author and other.author and other.path == source.path
        if other.id == source.id or other.location == source.location or is_same_file:
            return True
        if source.key and other.key == source.key:
            is_namesake = any(old.last.name in change.names for old in self._erased[other.id])
            is_near = self._share_folder(source, other) or (
                is_namesake and other.author != source.author
            )
            if is_near and self._have_same_columns(source, other):
                return True
        records = self._history.records(other.id)
        if change.is_note:  # a note from the same template has most of them too
            kept = (old for old in records if old.state in (State.CURRENT, State.ERASED))
            return all(old.last.content in change.contents for old in kept)
        shared_count = sum(old.last.content in change.contents for old in records)
        return other.id in change.similar or 2 * shared_count > len(change.contents)

    def _share_folder(self, table: Source, other: Source) -> bool:
        """Also true if a table is imported alone, and the other came with a folder above it."""
        folder = self._history.folders.get(other.id)
        is_in_folder = folder is not None and table.location.startswith(f"{folder}/")
        return is_in_folder or self._scope.covers(other.location)

    def _have_same_columns(self, *tables: Source) -> bool:
        """Whether they share most columns of the narrower one. True if its columns are unknown."""
        narrow, wide = sorted(map(self._columns_of, tables), key=len)
        return not narrow or 2 * len(set(narrow).intersection(wide)) > len(narrow)

    def _columns_of(self, table: Source) -> list[str]:
        change = self._changes.get(table.id)
        return (change.columns if change else []) or self._history.columns.get(table.id, [])

    def _by_id(self, change: Change, new: Sequence[Row], related: set[str]) -> Iterator[Row]:
        """While the file has an erased id exactly, another spelling is another record."""
        records = [old for id in related for old in self._erased[id] if old.state is State.ERASED]
        exact = erased_keys(records)
        present = {key_part(row.identity) for row in change.rows}
        respelt: set[str] = set()
        for event in (record.last for record in records):
            if id_kind(event.identity) and key_part(event.identity) not in present:
                respelt |= {key_part(event.identity), *spellings_in(event)}
        for row in new:
            erased = self._all_keys if row.has_id and not row.key else exact
            is_respelt = respelt and not respelt.isdisjoint(id_digests(row, earlier_forms))
            if is_respelt or key_part(row.identity) in erased:
                yield row

    @cached_property
    def _all_keys(self) -> set[str]:
        """For the ids of other products, which are unique across their exports."""
        return erased_keys(record for records in self._erased.values() for record in records)

    def _has_erased_text(self, row: Row, related: set[str]) -> bool:
        def has_other_id(source: str, erased: Event) -> bool:
            have_ids = row.has_id and erased.identity != erased.content
            is_comparable = id_kind(erased.identity) == id_kind(row.identity)
            return have_ids and is_comparable and (source in related or not row.key)

        return not all(has_other_id(*found) for found in self._by_text.get(row.erasure_mark, ()))

    def _under_former_key(self, change: Change, related: set[str]) -> list[Row]:
        """The rows that have an erased id in a column that is no longer the key."""
        before = self._history.sources.get(change.source.id)
        if not (before and change.document.records) or (before.key == change.source.key != []):
            return []
        own = self._history.records(*sorted(related))
        return with_erased_ids(change.document, change.rows, own, before.key)


def _current(records: Iterable[Record]) -> list[Record]:
    return [record for record in records if record.state is State.CURRENT]
