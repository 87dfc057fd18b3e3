"""How tables and dates were read before the import history recorded a source's `Reading`.

The first import of such a source also reads its file in this way, to find what each row was stored
as (`hive.importers.rows.rereading`). So nothing here may change.

Later sources may still have misread some dates, `null` in front matter, and a header with a line
break. A file that has one of these is read a second time, with `Document.misreads`.
"""

from __future__ import annotations

import re
from collections import Counter
from contextlib import suppress
from datetime import datetime
from functools import cached_property
from itertools import islice, takewhile
from typing import Final

from hive.errors import ConfigError
from hive.graph.model import DATE_WITH_ZONE
from hive.importers.dates import DateReader
from hive.importers.formats.delimited import DELIMITERS, Table
from hive.importers.formats.headers import Row
from hive.importers.formats.records import field_of
from hive.importers.formats.tables import add_rows
from hive.importers.model import Document

_HEADER_ROW_MAX: Final = 20
_DATE_FORMATS: Final = ("%Y/%m/%d", "%d.%m.%Y", "%d %b %Y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y")
_TIME_FORMATS: Final = ("", " %H:%M", " %H:%M:%S", " %I:%M %p", " %I:%M:%S %p")
_SLASH_DATE: Final = re.compile(r"\b(\d\d?)\\?/(\d\d?)\\?/(\d{4})\b")


class MisreadingDateReader(DateReader):
    """Reads a compact timestamp as a Unix time, and a zone after a date as the time of day."""

    def with_time_separator(self, text: str) -> str:
        zoned = DATE_WITH_ZONE.fullmatch(text)
        return f"{zoned[1]}T{zoned[2][1:]}" if zoned else text


class LegacyDateReader(MisreadingDateReader):
    def as_iso(self, text: str, name: str) -> str:
        if found := _SLASH_DATE.match(text):
            first, second = int(found[1]), int(found[2])
            is_clear = max(first, second) > 12 or first == second
            orders = {first >= second} if is_clear else self._is_day_first
            if len(orders) != 1:
                return text
            text = _SLASH_DATE.sub(r"\3/\2/\1" if True in orders else r"\3/\1/\2", text)
        for date in _DATE_FORMATS:
            for time in _TIME_FORMATS:
                with suppress(ValueError):
                    return datetime.strptime(text, date + time).isoformat()
        return text

    @cached_property
    def _is_day_first(self) -> set[bool]:
        pairs = ((int(x[1]) > 12, int(x[2]) > 12) for x in _SLASH_DATE.finditer(self._text))
        return {first for first, second in pairs if first != second}


def read_table(document: Document, text: str) -> None:
    """The header is the first row with a text column, or else the first of the usual width."""
    ranked = []
    for delimiter in DELIMITERS:
        table = Table(document.name, text, delimiter)
        rows: list[Row] = []
        with suppress(ConfigError):  # a wrong delimiter misplaces quotes
            rows.extend(takewhile(lambda row: row.cells, islice(table.rows(), _HEADER_ROW_MAX)))
        widths = Counter(len(row.cells) for row in rows if len(row.cells) > 1)
        usual, count = widths.most_common(1)[0] if widths else (2, 0)
        for at, row in enumerate(rows):
            width = len(row.cells)
            has_text = _has_text(row) and (width > 1 or at == 0)
            is_group = "" in row.cells[1:] and any(
                len(below.cells) >= width and all(below.cells) and _has_text(below)
                for below in rows[at + 1 : at + 2]
            )
            if has_text or (width >= usual and not is_group):
                rank = has_text, count if width > 1 else 0, -at
                ranked.append((rank, table._replace(header=row)))
                break
    if ranked:
        add_rows(document, max(ranked, key=lambda pair: pair[0])[1])


def _has_text(row: Row) -> bool:
    return "text" in map(field_of, row.cells)
