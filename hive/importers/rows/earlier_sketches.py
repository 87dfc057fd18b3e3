"""Recognises what a release before 0.12 erased. It recorded no passages, only these digests. Pure.

Each event has the *erasure mark* of its whole text, and a *sketch*: a letter, and short digests.

    c   a row without an id: each of its cells. The first cell with a letter is its *main* part
    p   a paragraph: its main parts, and its nearest heading. Its list items follow, each after `,-`
    k   a row with an id: all its other cells together
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from hive.importers.formats.records import field_of
from hive.importers.passages import canonical
from hive.importers.rows.identities import digest_of
from hive.importers.rows.planning import Event, Row
from hive.importers.rows.sketches import PARAGRAPH, PART_COUNT_MAX, sketch_of

LINE_COUNT_MAX: Final = 200
"""`_list_parts` takes quadratic time, so it does not shorten a longer list."""
_CELLS: Final = "c"
_ITEM: Final = ",-"
_ITEM_START: Final = re.compile(r"^[ \t]*(?:(?:[-*+]|\d{1,9}[.)])[ \t]+(?:\[[ xX]\] )?|\|)", re.M)
_LABELS: Final = ("tags", "kind", "source", "priority", "confidence")


class _Sketch(NamedTuple):
    kind: str
    main: frozenset[str]
    parts: frozenset[str]
    """Including the main ones."""

    @classmethod
    def parse(cls, text: str) -> _Sketch:
        head, *items = text[1:].split(_ITEM)
        first, _, rest = head.partition(";")
        main = frozenset((*first.split(","), *items)) - {""}
        return cls(text[:1], main, main.union(rest.split(",")) - {""})

    def closeness(self, parts: frozenset[str]) -> int:
        """0 unless they share a main part, or for cells most of them, or half with the main one."""
        shares_main = not self.main.isdisjoint(parts)
        score = 2 * len(self.parts & parts) + shares_main
        return score if (score > len(self.parts) if self.kind == _CELLS else shares_main) else 0


class ErasedSketches:
    """`stated` are the last events of the current records."""

    def __init__(self, erased: Sequence[Event], stated: Sequence[Event]) -> None:
        paragraphs = (event.sketch for event in stated if event.sketch.startswith(PARAGRAPH))
        self._stated = frozenset[str]().union(*(_Sketch.parse(text).main for text in paragraphs))
        self._by_part: dict[str, list[tuple[_Sketch, str]]] = defaultdict(list)
        for text, mark in dict.fromkeys((event.sketch, event.erasure_mark) for event in erased):
            sketch = _Sketch.parse(text)
            for part in sketch.parts if sketch.kind == _CELLS else sketch.main:
                self._by_part[part].append((sketch, mark))

    def find(self, new: Sequence[Row], rows: Sequence[Row]) -> Iterator[Row]:
        """The erased ones among the `new` rows of a file, which has `rows`.

        Cells, and a paragraph that is still stated, recur in other records. So they only keep out
        the rows that are closest to the erased one, and none while the file has that unchanged.
        """
        present = {row.erasure_mark for row in rows}
        contents = {row.content for row in new}
        claims: dict[_Sketch, dict[int, list[Row]]] = defaultdict(lambda: defaultdict(list))
        stored_scores: dict[_Sketch, int] = defaultdict(int)
        for row in rows if self._by_part else ():
            parts = _parts_of(row)
            for old, mark in {found for part in parts for found in self._by_part.get(part, ())}:
                score = old.closeness(parts)
                if row.content not in contents:
                    stored_scores[old] = max(stored_scores[old], score)
                elif old.kind == PARAGRAPH and (old.main & parts) - self._stated:
                    yield row
                elif score and mark not in present:
                    claims[old][score].append(row)
        for old, by_score in claims.items():
            score = max(by_score)
            if score > stored_scores[old] or score % 2:  # an odd score includes a main part
                yield from by_score[score]


def _parts_of(row: Row) -> frozenset[str]:
    if row.passages:
        return _Sketch.parse(sketch_of(row)).parts.union(_list_parts(row))
    values = _values_of(row)
    return frozenset((*_cell_digests(values), digest_of(*sorted(values))))


def cell_sketch(row: Row) -> str:
    """For a row that resembles an erased one, so that it stays out when it changes further."""
    digests = [] if row.passages or row.key else _cell_digests(_values_of(row))
    return f"{_CELLS}{digests[0]};{','.join(sorted(digests[1:]))}" if len(digests) > 1 else ""


def _cell_digests(values: Sequence[str]) -> list[str]:
    return [digest_of(value)[:8] for value in values[:PART_COUNT_MAX]]


def _values_of(row: Row) -> list[str]:
    values = [
        canonical(str(value)).casefold()
        for name, value in (row.cells or {}).items()
        if value not in (None, "") and field_of(name) not in _LABELS
    ]
    return sorted(values, key=lambda value: not any(map(str.isalpha, value)))


def _list_parts(row: Row) -> Iterator[str]:
    """Its items. Releases before 0.11 recorded only whole lists, so shorter lists follow."""
    for passage in row.passages:
        yield from (digest_of(canonical(item)) for item in _ITEM_START.split(passage)[1:])
    lines = row.passages[0].split("\n")
    for at in range(len(lines)) if 1 < len(lines) <= LINE_COUNT_MAX else ():
        for kept in (lines[:at], lines[at + 1 :], lines[:at] + lines[at + 1 :]):
            yield digest_of(canonical(" ".join(kept)))
