"""Finds rows of totals or units. Unless that is certain, they are pointed out and imported."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Final

from hive.importers.formats.headers import Row
from hive.importers.formats.numbers import NumberColumn
from hive.importers.model import FileRecord
from hive.importers.values import is_missing

NAMED_COUNT_MAX: Final = 5
SUMMED_COUNT_MIN: Final = 3
SAMPLE_COUNT: Final = 20
UNIT_CHARACTERS_MAX: Final = 24
_NUMBER: Final = re.compile(r"[-+$€£]?\.?\d[\d.,:/ TZ+%-]*")
"""A number, date or time."""
_MARKED_UNIT: Final = re.compile(r"\(.*\)|\[.*\]|units?|text|string|name|date", re.IGNORECASE)
_TOTAL: Final = re.compile(
    r"(?:grand |sub-?)?tota(?:ls?|le|al)(?: \S+)?|\S+ total|sum|(?:gesamt|zwischen)?summe|gesamt"
    r"|итого|合計|合计|总计",
    re.IGNORECASE,
)
_AMOUNT: Final = re.compile(r"[-+($€£¥ ]*\.?\d")


def units_line(rows: Sequence[Row]) -> int | None:
    """The first row's line if it holds units: short words above numbers, and no data elsewhere."""
    if len(rows) < 2:
        return None
    is_unit = []
    for at, cell in enumerate(rows[0].cells):
        if not is_missing(cell):
            below = [x for row in rows[1:] for x in row.cells[at : at + 1] if not is_missing(x)]
            is_numeric = bool(below) and all(map(_NUMBER.fullmatch, below))
            is_word = len(cell) <= UNIT_CHARACTERS_MAX and not _NUMBER.match(cell)
            is_marked = _MARKED_UNIT.fullmatch(cell) and not any(map(_MARKED_UNIT.fullmatch, below))
            is_unit.append(is_word and (is_numeric or is_marked))
    return rows[0].line if is_unit and all(is_unit) else None


def summary_warnings(
    rows: Sequence[FileRecord], columns: Mapping[str, NumberColumn]
) -> Iterator[str]:
    if len(rows) < 2 or not columns:
        return
    labelled = islice(filter(_is_labelled_total, rows[1:]), NAMED_COUNT_MAX)
    found = {row.place: "totals" for row in labelled}
    if _ends_with_sums(rows, columns):
        found[rows[-1].place] = "totals"
    if _starts_with_units(rows[:SAMPLE_COUNT], columns):
        found[rows[0].place] = "units"
    for place, kind in found.items():
        yield f"{place} looks like a row of {kind}, and is imported like any other row"


def _is_labelled_total(row: FileRecord) -> bool:
    label = next((cell for cell in row.cells.values() if not _AMOUNT.match(cell)), "")
    return bool(_TOTAL.fullmatch(label.strip(":* "))) and any(
        map(_AMOUNT.match, row.cells.values())
    )


def _ends_with_sums(rows: Sequence[FileRecord], columns: Mapping[str, NumberColumn]) -> bool:
    for name, column in columns.items():
        total = column.value(rows[-1].cells.get(name, ""))
        if total and not isinstance(total, str):
            values = (column.value(row.cells.get(name, "")) for row in rows[:-1])
            numbers = [value for value in values if value and not isinstance(value, str)]
            if len(numbers) >= SUMMED_COUNT_MIN and math.isclose(sum(numbers), total):
                return True
    return False


def _starts_with_units(rows: Sequence[FileRecord], columns: Mapping[str, NumberColumn]) -> bool:
    """Whether the first row has only words in the columns of amounts."""
    above_amounts = []
    for name, cell in rows[0].cells.items():
        below = [row.cells[name] for row in rows[1:] if not is_missing(row.cells.get(name))]
        if name in columns and below and all(map(_AMOUNT.match, below)) and not is_missing(cell):
            above_amounts.append(cell)
    return bool(above_amounts) and not any(map(_AMOUNT.match, above_amounts))
