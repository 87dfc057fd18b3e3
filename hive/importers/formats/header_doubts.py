"""Notices that the row which a table's shape makes its header may be something else. Pure.

    boiler,34,Linz      Exported by,Ann Weller
    pump,51,Graz
    fan,28,Wels         person,room
                        Ida Lang,Attic

A source that has read such a table before goes on. A new one needs `--columns`.
"""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from hive.errors import ConfigError
from hive.importers.formats import headers
from hive.importers.formats.headers import Row
from hive.importers.formats.numbers import readings
from hive.importers.values import is_missing

_VALUE: Final = re.compile(r"[-+$€£]?\d[\d\W]*(?:T[\d\W]+Z?|[^\W\d]{1,2})?")
"""A number, an amount, a date or a time."""
_DIGITS: Final = re.compile(r"^[-+]?|[\d.,]+")


def doubt_about(header: Row, below: Sequence[Row]) -> ConfigError | None:
    if _has_types_of(header, below):
        names = ",".join(f"column {number + 1}" for number in range(header.width))
        return ConfigError(
            "this row may be a record and not the header",
            hint=f"if it is a record, name the columns, as in `--columns '{names}'`; "
            f"if it is the header, pass `--columns {shlex.quote(headers.as_option(header))}`",
        )
    lower = _header_after_gap([header, *below])
    return headers.in_doubt(header, lower, header).fault if lower else None


def _has_types_of(row: Row, below: Sequence[Row]) -> bool:
    """Whether it has values where the rows below have them, and text where they have text."""
    types = [
        (_type_of(name), Counter(map(_type_of, cells)).most_common(1)[0][0])
        for name, cells in headers.columns_of(row, below)
        if not is_missing(name)
    ]
    if not any(own for own, _ in types) or any(own != usual for own, usual in types):
        return False
    has_names = 0 < headers.common_count(row) == sum(not own for own, _ in types)
    return bool(row.cells[0]) and not (has_names or _counts_up(row))


def _type_of(cell: str) -> str:
    """Empty for text. A year is a name above other numbers."""
    if headers.YEAR.fullmatch(cell):
        return "year"
    return _DIGITS.sub("0", cell) if _VALUE.fullmatch(cell) else ""


def _counts_up(row: Row) -> bool:
    """As in `size,10,20,50`, but not in `1,Ann,34`."""
    numbers = {at: found[0] for at, cell in enumerate(row.cells) if (found := readings(cell))}
    steps = pairwise(numbers.items())
    return len(numbers) > 1 and all(b == a + 1 and low < high for (a, low), (b, high) in steps)


def _header_after_gap(rows: Sequence[Row]) -> Row | None:
    """The row below the first blank line, if it looks like a header too."""
    for at, (upper, lower) in enumerate(pairwise(rows[: headers.TITLE_COUNT_MAX]), 1):
        if headers.has_gap(upper, lower):
            below = rows[at + 1 :]
            is_full = len(lower.cells) >= len(rows[0].cells)
            if not (below and is_full) or any(map(is_missing, lower.cells)):
                return None
            own, rival = (headers.word_score(row, below) for row in (rows[0], lower))
            score = headers.name_score(lower, below) * (lower.cells != rows[0].cells)
            # Directly below the first row, it suffices to have words above numbers.
            return lower if score and (score >= own if at == 1 else rival > own) else None
    return None
