"""Finds the new rows of a file that an erasure keeps out, although their own record is not erased.

a row with an id    stays out if a related table has erased that id, in any of its `spellings`.
                    Its text counts only against records whose ids it cannot be compared with
any other row       stays out if its text was erased, or if `sketches` finds it alike
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from hive.importers.rows.change import Change
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.identities import id_digests, id_kind, with_erased_ids
from hive.importers.rows.planning import (
    Event,
    Record,
    Row,
    State,
    erased_keys,
    erased_marks,
    key_part,
)
from hive.importers.rows.sketches import (
    CELLS,
    PARAGRAPH,
    ErasedSketches,
    Sketch,
    continued_paragraphs,
    sketch_of,
)
from hive.importers.rows.sources import Sources
from hive.importers.rows.spellings import earlier_forms
from hive.importers.scope import Scope


class Erasures:
    """The erased texts of a namespace. `changes` are all the files of one import."""

    def __init__(
        self, history: History, sources: Sources, scope: Scope, changes: Sequence[Change]
    ) -> None:
        self._history = history
        self._sources = sources
        self._scope = scope
        self._changes = {change.source.id: change for change in changes}
        known = history.sources | {id: change.source for id, change in self._changes.items()}
        self._texts = {id: source for id, source in known.items() if not source.kind.has_links}

    def withheld(self, change: Change) -> set[str]:
        """The contents of the rows in `change.plan.added` that stay out."""
        new = [row for row, _ in change.plan.added]
        found = [row for row in new if change.erased_earlier and row.item in change.erased_earlier]
        if new and self._erased:
            related = {id for id in self._erased if self._is_related(change, self._texts[id])}
            # A returning paragraph has its own record, whatever was erased from an equal note.
            unknown = [row for row, old in change.plan.added if not (old and change.is_note)]
            found += self._by_id(change, unknown, related)
            found += (row for row in new if self._has_erased_text(row, related))
            found += self._changed(change, related)
        return {row.content for row in found}

    @cached_property
    def _erased(self) -> dict[str, list[Record]]:
        """The records with an erased version, by source."""
        self._history.records(*self._texts)  # one request for all
        found = defaultdict(list)
        for id in self._texts:
            for record in self._history.records(id):
                if record.state is State.ERASED or record.erased_marks:
                    found[id].append(record)
        return dict(found)

    @cached_property
    def _by_text(self) -> dict[str, list[tuple[str, Event]]]:
        """The source and last event of each record with an erased text that none still has."""
        marks = erased_marks(self._history.records(*self._texts))
        found = defaultdict(list)
        for id, records in self._erased.items():
            for record in records:
                for mark in marks & {record.last.erasure_mark, *record.erased_marks}:
                    found[mark].append((id, record.last))
        return found

    def _is_related(self, change: Change, other: Source) -> bool:
        """Whether an identity means the same record in both files."""
        source = change.source
        if other.id == source.id or other.location == source.location:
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
        new = [row for row, _ in (*plan.added, *plan.forgotten)]
        ids = related | {change.source.id}
        if change.document.records:
            ids.update(id for id in self._erased if self._scope.covers(self._texts[id].location))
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
        for id in self._texts:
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
