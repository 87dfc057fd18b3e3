"""CSV and TSV: one memory a row. Without a text column, the text is the row as `column: value`."""

from __future__ import annotations

import csv
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import Any, Final

from hive.api.calls.content import normalised
from hive.errors import ConfigError
from hive.importers.formats import records
from hive.importers.formats.numbers import NumberColumn
from hive.importers.formats.summary_rows import summary_warnings
from hive.importers.model import Document, Item, LastRow, UnknownFormat, located
from hive.importers.text import lines_with_ends
from hive.importers.values import is_missing
from hive.memory.deltas.metadata import METADATA_BYTES_MAX, encode_metadata, parse_metadata

HEADER_ROW_MAX: Final = 20
"""The header may follow a few title rows."""
_QUOTE_HINT: Final = "put double quotes around a value that contains the delimiter or a line break"
UNIT_CHARACTERS_MAX: Final = 24
_NUMBER: Final = re.compile(r"[-+$€£]?\.?\d[\d.,:/ TZ+%-]*")
"""A number, date or time."""
_MARKED_UNIT: Final = re.compile(r"\(.*\)|\[.*\]|units?|text|string|name|date", re.IGNORECASE)

_Row = tuple[int, list[str]]


def read(document: Document, text: str) -> None:
    text = re.sub(r"\r\n?", "\n", text)
    if not text.strip():
        return
    csv.field_size_limit(max(csv.field_size_limit(), len(text)))
    delimiter, (first, header) = _header(document.name, text)
    first_use = {name: at for at, name in reversed(list(enumerate(header)))}
    columns = [
        name if name and first_use[name] == at else f"{name or 'column'} {at + 1}"
        for at, name in enumerate(header)
    ]
    below = (row for row in _rows(document.name, text, delimiter) if row[0] > first)
    units = _units_line(list(islice(below, HEADER_ROW_MAX)))
    numbers = {name: NumberColumn() for name in columns if records.field_of(name) is None}
    for number, cells in _rows(document.name, text, delimiter) if numbers else ():
        for name, cell in zip(columns, cells, strict=False):
            if number > first and name in numbers:
                numbers[name].observe(cell)
    NumberColumn.reconcile(numbers.values(), delimiter)
    widths: list[int] = []
    for number, cells in _rows(document.name, text, delimiter, widths):
        place = f"{document.name}:{number}"
        if number < first:
            document.left_out["row above the header"] += 1
            widths.clear()
        elif number == units:
            document.skip(place, f"a row of units ({', '.join(filter(None, cells))[:80]})")
        elif cells != header:
            with located(place):
                if len(cells) > len(columns):
                    raise ConfigError(f"more than {len(columns)} columns", hint=_QUOTE_HINT)
                row = {name: cell for name, cell in zip(columns, cells, strict=False) if cell}
                values, others = records.split(document, row)
                found = _numbers_in(document, row, numbers)
                if "text" not in values:
                    values["text"] = "\n".join(f"{name}: {cell}" for name, cell in row.items())
                    values["passages"] = ["\n".join(sorted(row.values()))]
                    others = {}
                records.add_row(document, row, values, others | found, place)
    document.note_last_row(LastRow.of(number, widths, text))
    document.warnings += summary_warnings(document.records, numbers)


def with_cells(item: Item, cells: Mapping[str, Any]) -> Item:
    """Copies the cells of a `column: value` text to its metadata, as far as they fit.

    The writer does this, not the reader, because digests in the history cover the metadata.
    """
    metadata = dict(parse_metadata(item.metadata))
    room = METADATA_BYTES_MAX - len(item.metadata)
    for name in sorted(cells, key=lambda name: len(cells[name])):
        room -= len(encode_metadata({name: cells[name]}))
        if room >= 0 and _is_in_text(item, name, cells[name]):
            metadata.setdefault(name, cells[name])
    return replace(item, metadata=encode_metadata(metadata))


def without_cells(item: Item) -> Item:
    """Reverses `with_cells`."""
    members = parse_metadata(item.metadata).items()
    kept = {name: value for name, value in members if not _is_in_text(item, name, value)}
    return replace(item, metadata=encode_metadata(kept))


def _is_in_text(item: Item, name: str, value: object) -> bool:
    return isinstance(value, str) and normalised(f"{name}: {value}") in item.text


def _numbers_in(
    document: Document, row: Mapping[str, str], columns: Mapping[str, NumberColumn]
) -> dict[str, float]:
    found = {}
    for name, cell in row.items():
        value = columns[name].value(cell) if name in columns else cell
        if value is None:
            document.left_out[f"an unclear number in `{name}`, kept as text"] += 1
        elif not isinstance(value, str):
            found[name] = value
    return found


def _units_line(rows: Sequence[_Row]) -> int | None:
    """The first row's line if it holds units: short words above numbers, and no data elsewhere."""
    if len(rows) < 2:
        return None
    (line, first), rest = rows[0], [cells for _, cells in rows[1:]]
    is_unit = []
    for at, cell in enumerate(first):
        if not is_missing(cell):
            below = [each for cells in rest for each in cells[at : at + 1] if not is_missing(each)]
            is_numeric = bool(below) and all(map(_NUMBER.fullmatch, below))
            is_word = len(cell) <= UNIT_CHARACTERS_MAX and not _NUMBER.match(cell)
            is_marked = _MARKED_UNIT.fullmatch(cell) and not any(map(_MARKED_UNIT.fullmatch, below))
            is_unit.append(is_word and (is_numeric or is_marked))
    return line if is_unit and all(is_unit) else None


def _header(name: str, text: str) -> tuple[str, _Row]:
    """The delimiter and header: the first row with a text column, else of the usual width."""
    candidates = []
    for delimiter in "\t;,|":
        rows: list[_Row] = []
        with suppress(
            ConfigError
        ):  # a wrong delimiter misplaces quotes; `read` reports real faults
            rows.extend(islice(_rows(name, text, delimiter), HEADER_ROW_MAX))
        widths = Counter(len(cells) for _, cells in rows if len(cells) > 1)
        usual, count = widths.most_common(1)[0] if widths else (2, 0)
        for at, row in enumerate(rows):
            has_text = "text" in map(records.field_of, row[1]) and (len(row[1]) > 1 or at == 0)
            if (
                not has_text
                and "" in row[1][1:]
                and any(
                    len(cells) >= len(row[1])
                    and all(cells)
                    and "text" in map(records.field_of, cells)
                    for _, cells in rows[at + 1 : at + 2]
                )
            ):
                continue  # merged cells that group the columns of the next row
            if has_text or len(row[1]) >= usual:
                candidates.append(
                    ((has_text, count if len(row[1]) > 1 else 0, -at), delimiter, row)
                )
                break
    if not candidates:
        raise UnknownFormat(f"{name} has no header", hint="add a first row such as `text,tags`")
    return max(candidates, key=lambda each: each[0])[1:]


def _rows(name: str, text: str, delimiter: str, widths: list[int] | None = None) -> Iterator[_Row]:
    """Non-empty rows with their line numbers, without trailing empty cells.

    It appends each row's full number of cells to `widths`.
    """
    reader = csv.reader(
        lines_with_ends(text), delimiter=delimiter, skipinitialspace=True, strict=True
    )
    number = 1
    try:
        for row in reader:
            cells = [cell.strip() for cell in row]
            while cells and not cells[-1]:
                cells.pop()
            if cells:
                if widths is not None:
                    widths.append(len(row))
                yield number, cells
            number = reader.line_num + 1
    except csv.Error as error:
        raise ConfigError(f"{name}:{number}: invalid CSV ({error})", hint=_QUOTE_HINT) from None
