"""CSV and TSV: one memory a row. Without a text column, the text is the row as `column: value`."""

from __future__ import annotations

import csv
import io
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Final

from hive.errors import ConfigError
from hive.importers import records
from hive.importers.model import Document, UnknownFormat, located
from hive.importers.text import lines_of

HEADER_ROW_MAX: Final = 20
"""The header may follow a few title rows."""
_QUOTE_HINT: Final = "put double quotes around a value that contains the delimiter or a line break"
_SLASH_DATE: Final = re.compile(r"\b(\d\d?)/(\d\d?)/(\d{4})\b")

_Row = tuple[int, list[str]]


def read(document: Document, text: str) -> None:
    text = "\n".join(lines_of(text))
    if not text.strip():
        return
    csv.field_size_limit(max(csv.field_size_limit(), len(text)))
    delimiter, (first, header) = _header(document.name, text)
    columns = [
        name if name and name not in header[:at] else f"{name or 'column'} {at + 1}"
        for at, name in enumerate(header)
    ]
    order = _date_order(text)
    times = [name for name in columns if (records.field_of(name) or "").endswith("_ms")]
    for number, cells in _rows(document.name, text, delimiter):
        if number < first:
            document.left_out["row above the header"] += 1
        elif cells != header:
            with located(place := f"{document.name}:{number}"):
                if len(cells) > len(columns):
                    raise ConfigError(f"more than {len(columns)} columns", hint=_QUOTE_HINT)
                row = {name: cell for name, cell in zip(columns, cells, strict=False) if cell}
                dates = {name: _SLASH_DATE.sub(order, row[name]) for name in times if name in row}
                values, others = records.split(document, row | dates)
                if "text" not in values:
                    values["text"] = "\n".join(f"{name}: {cell}" for name, cell in row.items())
                elif others:
                    values["metadata"] = others | values.get("metadata", {})
                document.add(**{"source": place, **values})


def _date_order(text: str) -> str:
    """The replacement that puts a slashed date's year first, if the file shows its day's place."""
    dates = _SLASH_DATE.findall(text)
    day_first, month_first = (any(int(date[at]) > 12 for date in dates) for at in (0, 1))
    if day_first == month_first:
        return r"\g<0>"
    return r"\3/\2/\1" if day_first else r"\3/\1/\2"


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


def _rows(name: str, text: str, delimiter: str) -> Iterator[_Row]:
    """Non-empty rows with their line numbers, without trailing empty cells."""
    reader = csv.reader(io.StringIO(text), delimiter=delimiter, skipinitialspace=True, strict=True)
    number = 1
    try:
        for row in reader:
            cells = [cell.strip() for cell in row]
            while cells and not cells[-1]:
                cells.pop()
            if cells:
                yield number, cells
            number = reader.line_num + 1
    except csv.Error as error:
        raise ConfigError(f"{name}:{number}: invalid CSV ({error})", hint=_QUOTE_HINT) from None
