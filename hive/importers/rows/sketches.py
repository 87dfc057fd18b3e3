"""Recognises an erased row or paragraph that has no id and has changed. Pure.

The erased text is gone, so the history keeps a *sketch* of each row: a letter, and short digests.

    c   a row without an id: each of its cells. The first cell with a letter is its *main* part
    p   a paragraph: its passages, which are its main parts, and its nearest heading. The digests
        of its list items follow, each after `,-`. They are no parts, and are compared one by one
    k   a row with an id: all its other cells together, in case the table loses its ids, and
        the other `spellings` of its id

A new row is an erased one if they are alike, no other new row is closer to the erased one, and no
stored row is as close to the new one. This only leaves rows out. It never replaces a record.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence, Set
from itertools import chain, islice
from typing import Final, NamedTuple

from hive.importers.formats.records import field_of
from hive.importers.model import Item
from hive.importers.passages import canonical, list_items, nearest_heading
from hive.importers.rows.identities import column_name, digest_of, id_digests
from hive.importers.rows.planning import Action, Event, Record, Row, State, key_part
from hive.importers.rows.spellings import later_forms

CELLS: Final = "c"
PARAGRAPH: Final = "p"
KEYED: Final = "k"
PART_COUNT_MAX: Final = 32
CANDIDATE_COUNT_MAX: Final = 64
"""A row is compared with this many records: those that share its rarest parts."""
LINE_COUNT_MAX: Final = 200
"""`shorter_lists` takes quadratic time, so it skips a longer list."""
_ITEM: Final = ",-"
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
    if row.passages and isinstance(row.value, Item):
        main = (digest_of(canonical(passage)) for passage in row.passages[:PART_COUNT_MAX])
        parts = f"{PARAGRAPH}{','.join(main)};{digest_of(nearest_heading(row.value))[:5]}"
        return _ITEM.join((parts, *items_of(row)))
    return _keyed_sketch(row) if row.key else _cell_sketch(row)


def items_of(row: Row) -> list[str]:
    """The digests of a paragraph's list items."""
    return [digest_of(item) for passage in row.passages for item in list_items(passage)]


def items_in(sketch: str) -> list[str]:
    return sketch.split(_ITEM)[1:]


def lacks_items(stored: Event, row: Row) -> bool:
    """Whether the row is a list that a release before 0.11 recorded."""
    return bool(row.passages and _ITEM not in stored.sketch and items_of(row))


def shorter_lists(row: Row) -> Iterator[str]:
    """Digests of what a list was before it gained lines at one end, or one line anywhere.

    Releases before 0.11 recorded only the digest of a whole list.
    """
    lines = row.passages[0].split("\n")
    for at in range(len(lines)) if 1 < len(lines) <= LINE_COUNT_MAX else ():
        for kept in (lines[:at], lines[at + 1 :], lines[:at] + lines[at + 1 :]):
            yield digest_of(canonical(" ".join(kept)))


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


def _keyed_sketch(row: Row) -> str:
    cells = KEYED + digest_of(*sorted(_values(row, without=row.key)))
    spellings = id_digests(row, later_forms) - {key_part(row.identity)}
    return f"{cells};{','.join(sorted(spellings))}" if spellings else cells


def _cell_sketch(row: Row) -> str:
    values = sorted(_values(row), key=lambda value: not any(map(str.isalpha, value)))
    digests = [digest_of(value)[:8] for value in values[:PART_COUNT_MAX]]
    return f"{CELLS}{digests[0]};{','.join(sorted(digests[1:]))}" if len(digests) > 1 else ""


def _queries(row: Row) -> Iterator[Sketch]:
    """A table may have gained or lost its ids since the erasure."""
    yield Sketch.parse(sketch_of(row) if row.passages else _cell_sketch(row))
    if row.cells and not row.key:
        yield Sketch.parse(_keyed_sketch(row))


class _Index:
    def __init__(self, records: Iterable[Record]) -> None:
        self.by_part: dict[str, list[tuple[Sketch, Event]]] = defaultdict(list)
        for record in records:
            earlier = record.erased_sketches if record.state is State.ERASED else ()
            for sketch in map(Sketch.parse, dict.fromkeys((record.last.sketch, *earlier))):
                for part in sketch.parts:
                    self.by_part[part].append((sketch, record.last))

    def alike(self, new: Sketch) -> dict[Event, int]:
        """The last events of the records, with their closeness."""
        holders = sorted((self.by_part.get(part, []) for part in sorted(new.parts)), key=len)
        candidates = islice(chain.from_iterable(holders), CANDIDATE_COUNT_MAX)
        scores: dict[Event, int] = {}
        for old, event in candidates:
            if (score := old.closeness(new)) > scores.get(event, 0):
                scores[event] = score
        return scores


class ErasedSketches:
    def __init__(self, records: Sequence[Record]) -> None:
        self._erased = _Index(record for record in records if record.state is State.ERASED)
        self._records = records
        self._stored: _Index | None = None

    def find(self, new: Iterable[Row], present: Set[str]) -> list[Row]:
        """`present` has the file's erasure marks. An erased row with one of them is unchanged."""
        claims: dict[Event, dict[int, list[Row]]] = defaultdict(lambda: defaultdict(list))
        for row in new if self._erased.by_part else ():
            for sketch in _queries(row):
                alike = self._erased.alike(sketch)
                rival_score = self._closest_stored(sketch) if alike else 0
                for event, score in alike.items():
                    if score > rival_score and event.erasure_mark not in present:
                        claims[event][score].append(row)
        return [row for by_score in claims.values() for row in by_score[max(by_score)]]

    def _closest_stored(self, sketch: Sketch) -> int:
        if self._stored is None:
            self._stored = _Index(old for old in self._records if old.state is State.CURRENT)
        return max(self._stored.alike(sketch).values(), default=0)


def continued_paragraphs(dropped: Sequence[Record], new: Sequence[Row]) -> list[Record]:
    """The dropped paragraphs that account for a new one with their passage.

    They keep their nearest heading, or the file has not gained an occurrence of the passage.
    """
    sketches = Counter(Sketch.parse(sketch_of(row)) for row in new) if dropped else Counter()
    old = {record: Sketch.parse(record.last.sketch) for record in dropped}
    gained = Counter(sketch.main for sketch in sketches.elements())
    gained -= Counter(sketch.main for sketch in old.values())
    return [
        record for record, sketch in old.items() if sketch in sketches or not gained[sketch.main]
    ]
