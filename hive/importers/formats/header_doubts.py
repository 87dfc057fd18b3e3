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
from collections.abc import Sequence
from itertools import pairwise, starmap
from statistics import median, mode
from typing import Final

from hive.errors import ConfigError
from hive.importers.formats import headers
from hive.importers.formats.headers import Row
from hive.importers.formats.numbers import readings
from hive.importers.values import is_missing

YEAR_DISTANCE_MAX: Final = 100
"""From the median of a column of years, for a year that belongs to it."""
_VALUE: Final = re.compile(r"[-+$€£]?\d[\d\W]*(?:T[\d\W]+Z?|[^\W\d]{1,2})?")
"""A number, an amount, a date or a time."""
_DIGITS: Final = re.compile(r"^[-+]?|[\d.,]+")
_PART: Final = re.compile(r"(?:^-)?[\d.,]*\d")
_UNKNOWN: Final = "?"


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
    """Whether it has values where the rows below have them, and text where they have text.

    Years often name columns. So if the row has no other values, any sign of a header suffices.
    """
    columns = [
        (name, known)
        for name, cells in headers.columns_of(row, below)
        if not is_missing(name) and name != _UNKNOWN
        if (known := [cell for cell in cells if cell != _UNKNOWN])
    ]
    values = [(name, cells) for name, cells in columns if _type_of(name)]
    if not values or any(_type_of(name) != mode(map(_type_of, cells)) for name, cells in columns):
        return False
    has_names = 0 < headers.common_count(row) == len(columns) - len(values)
    years = [(name, cells) for name, cells in values if headers.YEAR.fullmatch(name)]
    fits = list(starmap(_is_among_years, years))
    if years == values:
        has_names = headers.word_score(row, below) > 0 or not all(fits)
    is_mixed = any(fits) and years != values  # as `Ann,34,1987`, which does not count up
    return bool(row.cells[0]) and not has_names and (is_mixed or not _counts_up(row))


def _is_among_years(year: str, cells: Sequence[str]) -> bool:
    """Amounts can look like years too. They rarely all do, and are rarely near the year above."""
    numbers = [cell for cell in cells if _type_of(cell)]
    if not all(map(headers.YEAR.fullmatch, numbers)):
        return False
    return abs(int(year) - median(map(int, numbers))) <= YEAR_DISTANCE_MAX


def _type_of(cell: str) -> str:
    """Empty for text."""
    return _DIGITS.sub("0", cell) if _VALUE.fullmatch(cell) else ""


def _counts_up(row: Row) -> bool:
    """As in `size,10,20,50` or `fund,25%,50%`, but not in `1,Ann,34`. Years may also count down.

    Half of all pairs rise. So two numbers must be consecutive, or end a row that begins with names.
    """
    columns = [at for at, cell in enumerate(row.cells) if _type_of(cell)]
    cells = row.cells[columns[0] : columns[-1] + 1]
    values = [[_number_in(part) for part in _PART.findall(cell)] for cell in cells]
    if len(cells) < 2 or len(set(map(_type_of, cells))) > 1:
        return False
    steps = {high[-1] - low[-1] for low, high in pairwise(values)}
    if steps == {-1}:
        return all(map(headers.YEAR.fullmatch, cells))
    is_tail = columns[0] > 0 and columns[-1] == len(row.cells) - 1
    is_clear = len(cells) > 2 or (len(values[0]) == 1 and (is_tail or steps == {1}))
    return is_clear and all(low < high for low, high in pairwise(values))


def _number_in(part: str) -> float:
    """Zero if it has no notation of a number."""
    return next(iter(readings(part) or readings(part.lstrip("0"))), 0)


def _header_after_gap(rows: Sequence[Row]) -> Row | None:
    """The row below the first blank line, if it looks like a header too."""
    first = rows[0]
    for at, (upper, lower) in enumerate(pairwise(rows[: headers.TITLE_COUNT_MAX]), 1):
        if not headers.has_gap(upper, lower):
            continue
        below = rows[at + 1 :]
        is_full = len(lower.cells) >= len(first.cells) and not any(map(is_missing, lower.cells))
        score = headers.name_score(lower, below)
        if not (below and is_full and score) or lower.cells == first.cells:
            return None
        own, rival = (headers.word_score(row, below) for row in (first, lower))
        # Below a single remark, any sign suffices, except a phrase such as `Part number`.
        is_remark = at == 1 and 2 * headers.common_count(first) <= len(first.cells)
        phrases = lower._replace(cells=[cell for cell in lower.cells if " " in cell])
        is_rival = is_remark and score - headers.common_count(phrases) >= own
        return lower if is_rival or rival > own else None
    return None
