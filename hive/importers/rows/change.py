"""The rows of one file, and what an import does to its source."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from hive.graph.model import Fact
from hive.importers.formats.tables import with_cells
from hive.importers.model import Document, Edits, Item
from hive.importers.rows.conflicts import Conflict
from hive.importers.rows.history import Kind, Source
from hive.importers.rows.identities import column_digests, counter_column
from hive.importers.rows.locating.sources import names_of
from hive.importers.rows.planning import Action, Event, Reason, Record, Row, RowPlan
from hive.store.import_history import hash_name


@dataclass
class Change:
    """What an import does to one source."""

    source: Source
    document: Document
    rows: list[Row]
    similar: set[str] = field(default_factory=set)
    """The sources that are copies of its table. What was erased there stays out here."""
    has_moved: bool = False
    obsolete: set[str] = field(default_factory=set)
    """The ids of outdated records that end even without a sync, because new ones replace them."""
    erased_earlier: set[Item | Fact] = field(default_factory=set)
    """What was erased according to `taken.marks`."""
    admitted: set[str] = field(default_factory=set)
    """The contents that would be withheld without `--again`."""
    stale: list[tuple[Row, Record]] = field(default_factory=list)
    """Known rows whose memory has another file's name, or lacks their cells as metadata."""
    repeats: list[tuple[Row, Item]] = field(default_factory=list)
    """New rows, each with the item of another file whose memory it shares."""
    earlier: list[tuple[Item, Record]] = field(default_factory=list)
    """New items, each with a dropped record that a forget of it names as a copy."""
    copied_edits: dict[Item, dict[str, Any]] = field(default_factory=dict)
    """For new items that replace a memory which was changed in hive: its current version."""
    hidden: dict[str, Reason] = field(default_factory=dict)
    """The contents that stay out for the paragraph that they come from."""
    reread: set[str] = field(default_factory=set)
    """The contents that the file has in other pieces. A sync may end them without asking."""
    plan: RowPlan = field(default_factory=RowPlan)
    ended: list[Record] = field(default_factory=list)
    replaced: list[Record] = field(default_factory=list)
    """Links that have a new version."""
    released: list[Record] = field(default_factory=list)
    """What would be ended or replaced, if nobody else stated it."""
    conflicts: list[Conflict] = field(default_factory=list)
    """The surplus versions that a sync ends."""

    def take_pieces(self, rows: list[Row]) -> None:
        """Replaces the paragraphs of a note; see `pieces`."""
        passages = {row.item: row.passages for row in rows}
        self.document = replace(self.document, items=[row.item for row in rows], passages=passages)
        self.rows = rows
        for cached in ("contents", "places"):
            vars(self).pop(cached, None)

    def release(self, is_kept: Callable[[Record], bool]) -> None:
        kept = dict.fromkeys(filter(is_kept, (*self.replaced, *self.ended)))
        self.released += kept
        self.replaced = [record for record in self.replaced if record not in kept]
        self.ended = [record for record in self.ended if record not in kept]

    def renew(self, known: Sequence[tuple[Row, Record]]) -> None:
        """Writes known rows as new memories, and leaves their old ones to another source."""
        old = {record for _, record in known}
        self.plan.known = [step for step in self.plan.known if step[1] not in old]
        self.stale = [step for step in self.stale if step[1] not in old]
        self.plan.added += [(row, None) for row, _ in known]
        self.admitted |= {row.content for row, record in known if record.admitted_marks}
        self.released += (record for _, record in known)

    @property
    def is_note(self) -> bool:
        return self.source.kind is Kind.TEXTS and self.document.edits is Edits.DOCUMENT

    @property
    def new_rows(self) -> list[Row]:
        return [row for row, _ in (*self.plan.added, *self.plan.updated)]

    @cached_property
    def contents(self) -> set[str]:
        return {row.content for row in self.rows}

    @cached_property
    def columns(self) -> list[str]:
        return column_digests(self.document, self.source.key)

    @cached_property
    def hashed_name(self) -> str:
        return hash_name(self.document.name)

    @cached_property
    def names(self) -> set[str]:
        return names_of(self.document)

    @cached_property
    def places(self) -> list[str]:
        """The `FILE:LINE` of each row."""
        document = self.document
        return document.link_places if self.source.kind.has_links else document.item_places()

    def contents_at(self, places: Collection[str]) -> set[str]:
        rows = zip(self.rows, self.places, strict=True) if places else ()
        return {row.content for row, place in rows if place in places}

    @property
    def withheld(self) -> list[tuple[str, Reason]]:
        """The place of each row that stays out, also of one that repeats another."""
        reasons = {row.content: reason for row, reason in self.plan.withheld}
        rows = zip(self.rows, self.places, strict=True) if reasons else ()
        return [(place, reasons[row.content]) for row, place in rows if row.content in reasons]

    def cites_file(self, row: Row) -> bool:
        """False if the row gives its memory a source of its own."""
        return row.item.source_name == self.document.name

    def is_from_other_file(self, row: Row, stored: Event) -> bool:
        """Whether the memory names a file that is not the row's."""
        return stored.name not in self.names and self._has_file_name and self.cites_file(row)

    @property
    def _has_file_name(self) -> bool:
        """False if the name of the source stands for the file, whatever that is called."""
        return bool(self.source.author) or "/" in self.document.named_location

    def is_misnamed(self, row: Row, stored: Event) -> bool:
        if self.has_moved and stored.name != self.hashed_name:
            return self._has_file_name and self.cites_file(row)
        return self.is_from_other_file(row, stored)

    def find_stale(self, *, lacks_cells: bool) -> None:
        self.stale = [
            (row, record)
            for row, record in self.plan.known
            if record.last.action != Action.BORROWED
            if self.is_misnamed(row, record.last)
            or (lacks_cells and self.to_store(row) != row.item)
        ]

    def to_store(self, row: Row) -> Item:
        cells = self.document.shown_cells.get(row.item, {})
        counter = self.counter_column if row.key else ""
        return with_cells(row.item, cells, counter) if cells or counter else row.item

    @cached_property
    def counter_column(self) -> str:
        return counter_column(self.document, self.source.key)
