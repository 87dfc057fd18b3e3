"""Decides which new or changed rows an erasure or an expiry keeps out, and why.

a row with an id    stays out if its table or a related one has erased that id, in any of its
                    `spellings`. Its text counts only against records with incomparable ids
any other row       stays out if its text or one of its list items was erased, or if `sketches`
                    finds it alike
a link              stays out if its subject, relation and object were erased
an expired entry    keeps out only an identical one

Some of these rules are guesses. That is harmless, because the import names every row that they
withhold. A text that was erased in one place is allowed while a current record still has it. A
record that the user admitted with `--again` allows it only in its own file.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property

from hive.importers.model import Edits, Item
from hive.importers.rows.change import Change
from hive.importers.rows.edits import find_edits
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.identities import id_digests, id_kind, with_erased_ids
from hive.importers.rows.planning import Event, Reason, Record, Row, State, erased_keys, key_part
from hive.importers.rows.sketches import (
    CELLS,
    PARAGRAPH,
    ErasedSketches,
    Sketch,
    continued_paragraphs,
    items_in,
    items_of,
    shorter_lists,
    sketch_of,
)
from hive.importers.rows.sources import Sources
from hive.importers.rows.spellings import earlier_forms
from hive.importers.scope import Scope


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
        return reasons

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
        for row in self._with_new_text(change, new):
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
        yield from ((row, Reason.SIMILAR) for row in self._changed(change, related))
        yield from ((row, Reason.SAME_ITEM) for row in self._with_erased_items(change, new))

    def _edited_to_erased_text(self, change: Change) -> Iterator[Row]:
        """The rows of current records that now have the text of an erased one.

        An erased id alone does not count here, because the source has a current record for it.
        """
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
        """The source and last event of each record with an erased text that none still has."""
        stated = {record.last.erasure_mark for record in self._still_stated}
        found = defaultdict(list)
        for id, records in self._erased.items():
            for record in records:
                last = [record.last.erasure_mark] if record.state is State.ERASED else []
                for mark in {*last, *record.erased_marks} - stated:
                    found[mark].append((id, record.last))
        return found

    def _with_erased_items(self, change: Change, new: Sequence[Row]) -> Iterator[Row]:
        lists = [(row, items) for row in new if (items := items_of(row))]
        if not lists:
            return
        own = self._history.records(change.source.id)
        erased = _erased_items(own)
        stated = _stated_items(_current(own))
        for row, items in lists:
            marks = {*items, *shorter_lists(row)} - stated
            if not (marks.isdisjoint(erased) and marks.isdisjoint(self._items)):
                yield row

    @cached_property
    def _items(self) -> set[str]:
        return _erased_items(self._records) - _stated_items(self._still_stated)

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
                respelt |= {key_part(event.identity), *Sketch.parse(event.sketch).parts}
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

    def _changed(self, change: Change, related: set[str]) -> list[Row]:
        """The erased rows that neither their identity nor their text reveals."""
        plan = change.plan
        new = [row for row, _ in plan.added]
        ids = related | {change.source.id}
        if change.document.records:
            ids.update(id for id in self._erased if self._scope.covers(self._all[id].location))
        if passages := self._sources.known(Kind.PASSAGES, change.document):
            ids.add(passages.id)
        records = self._history.records(*sorted(ids))
        if change.is_note:
            records = [record for record in records if record.state is State.ERASED]
            records += continued_paragraphs(plan.outdated, new)
        found = self._alike(new, change.rows, records)
        before = self._history.sources.get(change.source.id)
        if (
            before
            and change.document.records
            and (before.key != change.source.key or not before.key)
        ):
            own = self._history.records(*sorted(related))
            found += with_erased_ids(change.document, change.rows, own, before.key)
        return found

    def _alike(self, new: Sequence[Row], rows: Sequence[Row], own: Sequence[Record]) -> list[Row]:
        """`rows` are all that the file has, and `own` are the records of its source."""
        present = {row.erasure_mark for row in rows}
        found = ErasedSketches(own).find(new, present)
        if any(row.cells for row in new):
            return found + ErasedSketches(self._records_of_copies(present)).find(new, present)
        if known := [row for row in new if self._has_known_passage(row)]:
            found += self._paragraphs.find(known, present)
        return found

    def _records_of_copies(self, present: set[str]) -> list[Record]:
        counts = Counter(id for mark in present for id in self._tables_by_mark.get(mark, ()))
        copies = (id for id, count in counts.items() if 2 * count > len(present))
        return self._history.records(*sorted(copies))

    def _has_known_passage(self, row: Row) -> bool:
        return not self._passages.isdisjoint(Sketch.parse(sketch_of(row)).main)

    def _events(self, kind: str) -> Iterator[tuple[str, Event]]:
        """Those with this kind of sketch, and the ids of their sources."""
        for id in self._all:
            yield from (
                (id, event) for event in self._history.events(id) if event.sketch[:1] == kind
            )

    @cached_property
    def _tables_by_mark(self) -> dict[str, set[str]]:
        tables = defaultdict(set)
        for id, event in self._events(CELLS):
            tables[event.erasure_mark].add(id)
        return tables

    @cached_property
    def _passages(self) -> set[str]:
        sketches = (Sketch.parse(event.sketch) for _, event in self._events(PARAGRAPH))
        return {passage for sketch in sketches for passage in sketch.main}

    @cached_property
    def _paragraphs(self) -> ErasedSketches:
        sources = dict.fromkeys(id for id, _ in self._events(PARAGRAPH))
        return ErasedSketches(self._history.records(*sources))


def _current(records: Iterable[Record]) -> list[Record]:
    return [record for record in records if record.state is State.CURRENT]


def _erased_items(records: Iterable[Record]) -> set[str]:
    """A list that was only withheld marks none of its items, because some of them are new."""
    return _items_and_passages(sketch for record in records for sketch in record.erased_sketches)


def _stated_items(records: Iterable[Record]) -> set[str]:
    return _items_and_passages(record.last.sketch for record in records)


def _items_and_passages(sketches: Iterable[str]) -> set[str]:
    paragraphs = (sketch for sketch in sketches if sketch.startswith(PARAGRAPH))
    return {mark for text in paragraphs for mark in (*items_in(text), *Sketch.parse(text).main)}
