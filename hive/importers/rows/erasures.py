"""Chooses the records of the history with which `sketches` compares the new rows of a file."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from hive.importers.rows.history import History
from hive.importers.rows.planning import Event, Record, Row
from hive.importers.rows.sketches import CELLS, PARAGRAPH, ErasedSketches, Sketch, sketch_of


class ChangedErasures:
    """A paragraph stays out of the whole namespace, and a row out of its table and its copies."""

    def __init__(self, history: History) -> None:
        self._history = history

    def among(self, new: Sequence[Row], rows: Sequence[Row], own: Sequence[Record]) -> list[Row]:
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
        for id in self._history.sources:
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
