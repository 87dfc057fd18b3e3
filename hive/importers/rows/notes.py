"""Chooses the `pieces` of each note from what its source has stored and what was erased."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from hive.importers.model import Document, Edits
from hive.importers.rows.change import Change
from hive.importers.rows.history import History
from hive.importers.rows.identities import text_rows
from hive.importers.rows.locating.sources import Sources
from hive.importers.rows.pieces import Pieces, Test, never, possible_rows
from hive.importers.rows.planning import Action, Reason, Record, Row, State
from hive.importers.rows.rereading import same_rows
from hive.importers.rows.withholding.erasures import Erasures
from hive.importers.rows.withholding.sketches import passage_of, row_passage


def likely_rows(document: Document, sources: Sources) -> list[Row]:
    """The rows that a file at a new path had if it was imported from another one."""
    if document.edits is not Edits.DOCUMENT and not document.previous:
        return text_rows(document, ())[0]

    def as_stored(file: Document) -> tuple[int, list[Row]]:
        rows = text_rows(file, ())[0]
        had = sources.has_had(possible_rows(file, rows))

        def is_stored(row: Row) -> bool:
            return row.content in had

        if file.edits is Edits.DOCUMENT:
            rows = Pieces(file, rows, is_stored).rows(stays_apart=is_stored, stays_whole=never)
        return sum(map(is_stored, rows)), rows

    return max(map(as_stored, (document, *document.previous)), key=lambda found: found[0])[1]


def _among(records: Sequence[Record]) -> Test:
    """A piece keeps its record when its headings or fields change."""
    identities = {record.last.identity for record in records}
    passages = {passage_of(record.last) for record in records}
    return lambda row: (
        bool(records) and (row.identity in identities or row_passage(row) in passages)
    )


def _records(history: History, change: Change) -> list[Record]:
    records = history.records(change.source.id)
    return [record for record in records if record.state not in (State.ENDED, State.RELEASED)]


def unrecorded_pieces(history: History, change: Change) -> list[Row]:
    """Before `choose_pieces`: those that the history lacks, if nothing is withheld."""
    records = _records(history, change)
    contents = {record.last.content for record in records}
    pieces = Pieces(change.document, change.rows, _among(records))
    rows = pieces.rows(stays_apart=never, stays_whole=never)
    return [row for row in rows if row.content not in contents]


def choose_pieces(
    history: History,
    texts: Sequence[Change],
    plan: Callable[[Change], None],
    erasures_of: Callable[[Sequence[Change]], Erasures],
    *,
    may_update: bool,
) -> None:
    """Replaces the rows of the notes among `texts`, and plans them again."""
    notes = {x.source.id: _Note(history, x) for x in texts if x.is_note and x.document.name}
    notes = {id: note for id, note in notes.items() if note.has_choices}
    for note in notes.values():
        plan(note.trial)
    trials = [notes[x.source.id].trial if x.source.id in notes else x for x in texts]
    erasures = erasures_of(trials)
    for note in notes.values():
        note.choose(erasures, may_update=may_update)
        plan(note.change)


class _Note:
    """`trial` has the rows on which erasures are checked before any paragraph is joined."""

    def __init__(self, history: History, change: Change) -> None:
        self.change = change
        self._history = history
        self._records = _records(history, change)
        self._is_stored = is_stored = _among(self._records)
        self._pieces = pieces = Pieces(change.document, change.rows, is_stored)
        self._earlier = [
            (old, row)
            for previous in change.document.previous
            for old, row in same_rows(previous, text_rows(previous, ())[0], change)
            if old.content != row.content and not is_stored(row)
        ]
        """What a new paragraph was by earlier rules, under which it may have been erased."""
        self._outlines = {row: self._new_part(row) for row in pieces.outlines}
        joined = pieces.rows(stays_apart=never, stays_whole=never)
        unjoined = pieces.unjoined()
        self.has_choices = bool(self._earlier) or not joined == unjoined == change.rows
        wholes = (row for row in self._outlines.values() if row)
        self.trial = replace(change, rows=[*unjoined, *wholes, *(old for old, _ in self._earlier)])

    def _new_part(self, outline: Row) -> Row | None:
        items = self._pieces.outlines[outline]
        new = [item for item in items if not self._is_stored(item)]
        if len(new) < 2:
            return None
        return outline if len(new) == len(items) else self._pieces.together(outline, new)

    def choose(self, erasures: Erasures, *, may_update: bool) -> None:
        withheld = erasures.withheld(self.trial)
        hidden = self.change.hidden
        hidden |= {
            new.content: withheld[x.content] for x, new in self._earlier if x.content in withheld
        }
        whole = set()
        for outline, new in self._outlines.items():
            items = self._pieces.outlines[outline]
            reason = withheld.get(new.content) if new else None
            if new and reason in (Reason.WHOLE_TEXT, Reason.SUBJECT):
                reason = None if erasures.is_within(new, items) else reason
            if outline.content in hidden or (reason and new is outline):
                whole.add(outline)
            elif reason:
                hidden |= {item.content: reason for item in items if not self._is_stored(item)}
            else:
                self._pieces.drop_titles(outline, lambda item: item.content in withheld)
        is_fixed = _among([x for x in self._records if not may_update or self._is_fixed(x)])

        def stays_apart(row: Row) -> bool:
            is_out = row.content in withheld or row.content in hidden
            return is_out or (self._is_stored(row) and is_fixed(row))

        rows = self._pieces.rows(stays_apart=stays_apart, stays_whole=whole.__contains__)
        self._note_regrouped([row for row, new in self._outlines.items() if new is row])
        self.change.take_pieces(rows)

    def _note_regrouped(self, new_outlines: Sequence[Row]) -> None:
        """A joined paragraph has not left its file. Nor has one dropped text for each outline."""
        dropped = self.trial.plan.outdated[: len(new_outlines)]
        self.change.reread |= self.change.contents.union(old.last.content for old in dropped)

    def _is_fixed(self, record: Record) -> bool:
        """Whether joining its paragraph with an edited one would lose something."""
        is_special = record.admitted_marks or record.last.action == Action.BORROWED
        return bool(is_special) or self._history.is_changed_in_hive(record)
