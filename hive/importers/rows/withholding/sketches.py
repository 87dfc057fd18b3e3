"""Recognises an erased row or paragraph that has no id and has changed. Pure.

The erased text is gone, so the history keeps a *sketch* of each row: a letter, and short digests.

    c   a row without an id: each of its cells. The first cell with a letter is its *main* part
    p   a paragraph: its text, which is its main part, and its nearest heading. Front matter has a
        main part for each line. The digests of list items may follow, each after `,-`
    k   a row with an id: all its other cells together, in case the table loses its ids, and
        the other `spellings` of its id

A new row is an erased one if they are alike, no other new row is closer to the erased one, and no
stored row is as close to the new one. This only leaves rows out. It never replaces a record.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from functools import cached_property, wraps
from itertools import chain, islice
from typing import Final, NamedTuple

from hive.importers.formats.records import field_of
from hive.importers.passages import nearest_heading
from hive.importers.rows.identities import DEFAULT_KEYS, column_name, id_digests
from hive.importers.rows.planning import NO_MARK, Action, Event, Record, Row, State, key_part
from hive.importers.rows.withholding.spellings import later_forms
from hive.store.import_digests import canonical, digest_of

CELLS: Final = "c"
PARAGRAPH: Final = "p"
KEYED: Final = "k"
PART_COUNT_MAX: Final = 32
CANDIDATE_COUNT_MAX: Final = 64
"""A row is compared with this many records: those that share its rarest parts."""
LINE_COUNT_MAX: Final = 200
"""`list_parts` takes quadratic time, so it does not shorten a longer list."""
_ITEM: Final = ",-"
_ITEM_START: Final = re.compile(r"^[ \t]*(?:(?:[-*+]|\d{1,9}[.)])[ \t]+(?:\[[ xX]\] )?|\|)", re.M)
_LABELS: Final = ("tags", "kind", "source", "priority", "confidence")
"""Unrelated texts often agree in these fields."""


class Sketch(NamedTuple):
    kind: str
    main: frozenset[str]
    parts: frozenset[str]
    """Including the main ones."""

    @classmethod
    def parse(cls, text: str) -> Sketch:
        first, _, rest = text[1:].partition(_ITEM)[0].partition(";")
        main = frozenset(first.split(",")) - {""}
        return cls(text[:1], main, main.union(rest.split(",")) - {""})

    def closeness(self, new: Sketch) -> int:
        """0 unless they share a passage, most cells, or half of the cells with the main one."""
        shares_main = not self.main.isdisjoint(new.parts)
        score = 2 * len(self.parts & new.parts) + shares_main
        is_alike = score > len(self.parts) if self.kind == CELLS else shares_main
        return score if is_alike else 0


def event_for(action: Action, row: Row, record: Record | None = None, id: str = "") -> Event:
    """Without `record`, the event begins one."""
    return Event(action, record.last.record if record else "", *row[:3], id, sketch_of(row))


def sketch_of(row: Row) -> str:
    if row.passages:
        main = (digest_of(canonical(passage)) for passage in row.passages[:PART_COUNT_MAX])
        return f"{PARAGRAPH}{','.join(main)};{digest_of(nearest_heading(row.item))[:5]}"
    return _keyed_sketch(row) if row.key else _cell_sketch(row)


def lacks_cells(stored: Event, row: Row) -> bool:
    """Whether it is a row without an id that was recorded without a sketch."""
    return not (stored.sketch or row.key) and len(row.cells or ()) > 1 and bool(sketch_of(row))


def items_in(sketch: str) -> set[str]:
    """Of a paragraph: its list items if the sketch has them, or else its whole text."""
    return set(sketch.split(_ITEM)[1:]) or set(Sketch.parse(sketch).main)


def list_parts(row: Row) -> set[str]:
    """The `items_in` of the lists that a paragraph has grown from."""
    items = (item for passage in row.passages for item in _ITEM_START.split(passage)[1:])
    parts = {digest_of(canonical(item)) for item in items}
    lines = row.passages[0].split("\n") if parts else []
    for at in range(len(lines)) if 1 < len(lines) <= LINE_COUNT_MAX else ():
        for kept in (lines[:at], lines[at + 1 :], lines[:at] + lines[at + 1 :]):
            parts.add(digest_of(canonical(" ".join(kept))))
    return parts


def passage_of(event: Event) -> str:
    """A digest of the text that ignores a paragraph's headings."""
    return event.sketch.partition(";")[0] if event.sketch[:1] == PARAGRAPH else event.erasure_mark


def row_passage(row: Row) -> str:
    return sketch_of(row).partition(";")[0] if row.passages else row.erasure_mark


def _values(row: Row, without: Sequence[str] = ()) -> list[str]:
    return [
        canonical(str(value)).casefold()
        for name, value in (row.cells or {}).items()
        if value not in (None, "") and field_of(name) not in _LABELS
        if column_name(name) not in without
    ]


def _once_per_record(function: Callable[[Row], str]) -> Callable[[Row], str]:
    """The pieces of a wide row follow each other, and each has all of its cells."""
    last: tuple[object, Sequence[str], str] = (object(), (), "")

    @wraps(function)
    def cached(row: Row) -> str:
        nonlocal last
        cells, key, result = last
        if row.cells is not cells or row.key != key:
            result = function(row)
            last = row.cells, row.key, result
        return result

    return cached


@_once_per_record
def _keyed_sketch(row: Row) -> str:
    cells = KEYED + digest_of(*sorted(_values(row, without=row.key)))
    spellings = id_digests(row, later_forms) - {key_part(row.identity)}
    return f"{cells};{','.join(sorted(spellings))}" if spellings else cells


@_once_per_record
def _cell_sketch(row: Row) -> str:
    values = sorted(_values(row), key=lambda value: not any(map(str.isalpha, value)))
    digests = [digest_of(value)[:8] for value in values[:PART_COUNT_MAX]]
    return f"{CELLS}{digests[0]};{','.join(sorted(digests[1:]))}" if len(digests) > 1 else ""


def _queries(row: Row) -> Iterator[Sketch]:
    """A table may have gained or lost its ids since the erasure."""
    yield Sketch.parse(sketch_of(row) if row.passages else _cell_sketch(row))
    if row.cells and list(row.key) not in DEFAULT_KEYS:  # the node knows only these as ids
        yield Sketch.parse(_keyed_sketch(row))


class _Index[T]:
    def __init__(self, sketches: Iterable[tuple[str, T]], *, is_exact: bool = False) -> None:
        """If it `is_exact`, paragraphs are alike only if all their main parts are equal."""
        self._is_exact = is_exact
        self.by_part: dict[str, list[tuple[Sketch, T]]] = defaultdict(list)
        for text, owner in sketches:
            sketch = Sketch.parse(text)
            for part in sketch.parts:
                self.by_part[part].append((sketch, owner))

    def alike(self, new: Sketch) -> dict[T, int]:
        """The owners of the sketches, with their closeness."""
        holders = sorted((self.by_part.get(part, []) for part in sorted(new.parts)), key=len)
        scores: dict[T, int] = {}
        for old, owner in islice(chain.from_iterable(holders), CANDIDATE_COUNT_MAX):
            score = 0 if self._is_exact and old.main != new.main else old.closeness(new)
            if score > scores.get(owner, 0):
                scores[owner] = score
        return scores


class ErasedSketches:
    """Compares new rows with the erased ones among some records. See `_Index` for `is_exact`."""

    def __init__(self, records: Sequence[Record], *, is_exact: bool = False) -> None:
        erased = (
            (sketch, record.last)
            for record in records
            if record.state is State.ERASED and record.last.erasure_mark != NO_MARK
            for sketch in dict.fromkeys(x.sketch for x in (record.last, *record.erased_events))
        )
        self._erased = _Index(erased, is_exact=is_exact)
        self._records = records

    def find(self, new: Iterable[Row], present: Set[str]) -> list[Row]:
        """`present` has the file's erasure marks. An erased row with one of them is unchanged."""
        claims: dict[Event, dict[int, list[Row]]] = defaultdict(lambda: defaultdict(list))
        for row in new if self._erased.by_part else ():
            for sketch in _queries(row):
                alike = self._erased.alike(sketch)
                rival_score = max(self._stored.alike(sketch).values(), default=0) if alike else 0
                for event, score in alike.items():
                    is_changed = event.erasure_mark not in present
                    is_same = event.erasure_mark == row.erasure_mark and bool(row.passages)
                    if score > rival_score and (is_changed or is_same):
                        claims[event][score].append(row)
        return [row for by_score in claims.values() for row in by_score[max(by_score)]]

    @cached_property
    def _stored(self) -> _Index[Event]:
        current = (record.last for record in self._records if record.state is State.CURRENT)
        return _Index((event.sketch, event) for event in current)


def keeps_most_cells(row: Row, old: Event) -> bool:
    return Sketch.parse(old.sketch).closeness(Sketch.parse(_cell_sketch(row))) > 0


def later_rows(dropped: Sequence[Record], rows: Sequence[Row]) -> Iterator[tuple[Row, Record]]:
    """For each dropped row without an id: the only closest row, if it has the same main cell."""
    without_id = [record for record in dropped if record.last.sketch.startswith(CELLS)]
    if not without_id:
        return
    index = _Index((_cell_sketch(row), at) for at, row in enumerate(rows))
    for record in without_id:
        old = Sketch.parse(record.last.sketch)
        scores = index.alike(old)
        best = max(scores.values(), default=0)
        closest = [rows[at] for at, score in scores.items() if score == best]
        if len(closest) == 1 and Sketch.parse(_cell_sketch(closest[0])).main == old.main:
            yield closest[0], record
