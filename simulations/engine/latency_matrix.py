"""Reads a table of round-trip times in milliseconds.

Cells are separated by commas, semicolons, tabs, bars or spaces. The first row, the first column or
both may name the sites. Empty lines, `#` comments and titles above the table are skipped.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from hive.errors import ConfigError

MATRIX_SITES_MAX: Final = 4_096
ROUND_TRIP_MS_MAX: Final = 60_000
_SEPARATORS: Final = ";\t|, "
_UNMEASURED: Final = ("", "-", "\N{EN DASH}", "\N{EM DASH}", "na", "n/a", "#n/a", "nan")
_NUMBER: Final = re.compile(r"([-+]?(?:\d+[.,]?\d*|\.\d+)(?:e[-+]?\d+)?)\s*(?:ms)?", re.IGNORECASE)
_NOT_SQUARE: Final = "a latency matrix must be a square table of round-trip times in milliseconds"


@dataclass(frozen=True, slots=True)
class RoundTrips:
    """`rows_us[a][b]` is the round trip from site a to site b. `names` is empty if it has none."""

    names: tuple[str, ...]
    rows_us: list[list[int]]

    def site_of(self, region: str) -> int:
        """The row with this name, in any letter case. Raises `ConfigError` if there is none."""
        if region.casefold() not in self.names:
            hint = f"set world.regions to some of: {', '.join(self.names)}"
            raise ConfigError(f"the matrix has no region {region!r}", hint=hint)
        return self.names.index(region.casefold())


class _Row(NamedTuple):
    line: int
    cells: list[str]


def parse_round_trips(text: str) -> RoundTrips:
    """Parses a matrix. Raises `ConfigError`, with the line, if it is invalid."""
    header, rows = _header_and_rows(text)
    if not 0 < len(rows) <= MATRIX_SITES_MAX:
        raise ConfigError(_NOT_SQUARE, hint=f"give each region a row, at most {MATRIX_SITES_MAX}")
    labels: list[str] = []
    if all(_is_name(row.cells[0]) for row in rows):
        labels = [row.cells.pop(0).casefold() for row in rows]
    rows_us = [_values_us(row, len(rows)) for row in rows]
    columns = _column_names(header, labels, len(rows))
    if labels:
        rows_us = [rows_us[labels.index(name)] for name in columns]
    return RoundTrips(tuple(columns), _completed(rows_us, columns))


def _header_and_rows(text: str) -> tuple[_Row | None, list[_Row]]:
    lines = {
        number: line
        for number, line in enumerate(text.splitlines(), 1)
        if line.strip(f'{_SEPARATORS}"') and not line.lstrip().startswith(("#", "sep=", "```"))
    }
    last_lines = list(lines.values())[-3:]
    separator = max(_SEPARATORS, key=lambda each: _number_count(last_lines, each))
    if separator == "\t" and _is_full_square(list(lines.values())):
        separator = " "  # repeated tabs only align the columns
    rows = [_Row(number, _cells(line, separator)) for number, line in lines.items()]
    rows = [row for row in rows if any(row.cells)]
    header = None
    while rows and not _is_data(rows[0].cells, header):
        header = rows.pop(0)
    while rows and all(not row.cells[0] and len(row.cells) > len(rows) for row in rows):
        rows = [_Row(row.line, row.cells[1:]) for row in rows]
    return header, rows


def _is_full_square(lines: Sequence[str]) -> bool:
    return all(_number_count([line], " ") == len(line.split()) == len(lines) for line in lines)


def _number_count(lines: Sequence[str], separator: str) -> int:
    cells = (cell for line in lines for cell in _cells(line, separator))
    return sum(_NUMBER.fullmatch(cell) is not None for cell in cells)


def _cells(line: str, separator: str) -> list[str]:
    if separator == " ":
        line = " ".join(word for word in line.split() if word != "ms")
    try:
        cells = next(csv.reader([line], delimiter=separator, skipinitialspace=True))
    except csv.Error as error:
        raise ConfigError(f"{_NOT_SQUARE}: {error}") from None
    return [cell.strip() for cell in cells]


def _is_name(cell: str) -> bool:
    return cell.casefold() not in _UNMEASURED and _NUMBER.fullmatch(cell) is None


def _is_data(cells: Sequence[str], header: _Row | None) -> bool:
    """Whether a row is neither a header nor a title. One mistyped value does not change that."""
    written = [cell for cell in cells if cell]
    if header and len(written) == 1 and written[0] in header.cells:
        return True  # the first row of a lower triangle has only its name
    name_count = sum(map(_is_name, written))
    return name_count <= len(written) - name_count


def _values_us(row: _Row, count: int) -> list[int]:
    values_us = [_microseconds(cell, row.line) for cell in row.cells]
    if len(row.cells) < count or any(row.cells[count:]):
        said = f"line {row.line} has {len(row.cells)} cells, and there are {count} rows"
        raise ConfigError(
            f"{_NOT_SQUARE}: {said}", hint="remove totals, or start other text with #"
        )
    return values_us[:count]


def _microseconds(cell: str, line: int) -> int:
    """0 if the cell is blank, zero or negative, which all mean "not measured"."""
    if cell.casefold() in _UNMEASURED:
        return 0
    place = f"{cell[:20]} (its line {line})"
    if (found := _NUMBER.fullmatch(cell)) is None:
        raise ConfigError(f"not a round-trip time in milliseconds: {place}")
    if re.fullmatch(r"[1-9]\d?,\d{3}", found[1]):
        hint = "use a decimal point, and no separator for thousands"
        raise ConfigError(f"the comma is ambiguous in {place}", hint=hint)
    value = float(found[1].replace(",", "."))
    if value >= ROUND_TRIP_MS_MAX:
        raise ConfigError(f"round-trip time in milliseconds is out of range: {place}")
    return int(max(0, value) * 1_000)


def _column_names(header: _Row | None, labels: list[str], count: int) -> list[str]:
    names = labels
    written = [cell.casefold() for cell in header.cells if cell] if header else []
    if header and len(written) > 1:  # a single cell is a title
        names = written[-count:] if labels else written  # without the corner cell
        if len(names) != count or (labels and sorted(names) != sorted(labels)):
            rows = ", ".join(labels) or count
            said = f"line {header.line} names the columns {', '.join(written)}; the rows are {rows}"
            raise ConfigError(said, hint="give each site one row and one column; # starts a title")
    if repeated := [name for name in names if names.count(name) > 1]:
        raise ConfigError(f"the matrix names {repeated[0]!r} twice")
    return names


def _completed(rows_us: list[list[int]], names: Sequence[str]) -> list[list[int]]:
    """Fills each gap from the reverse direction, or else with the median if sites have no names."""
    known = sorted(value for row in rows_us for value in row if value)
    if not known:
        raise ConfigError("the latency matrix has no positive round trip")
    for a, row in enumerate(rows_us):
        for b, value in enumerate(row):
            if a == b or value:
                continue
            if names and not rows_us[b][a]:
                raise ConfigError(f"the matrix has no round trip between {names[a]} and {names[b]}")
            row[b] = rows_us[b][a] or known[len(known) // 2]
    return rows_us
