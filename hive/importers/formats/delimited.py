"""Splits CSV and TSV into a header and rows, for memories and for links.

Each delimiter is tried on the start of the file, and gives a header or none. Of those headers the
first one counts, unless it is a title that happens to contain its delimiter. If several delimiters
split that line, the one wins that gives the most rows the header's full width. A tie is refused.
"""

from __future__ import annotations

import csv
import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import islice, takewhile
from typing import Final, NamedTuple

from hive.errors import ConfigError
from hive.importers.formats.headers import Row, given_header, has_gap, name_score
from hive.importers.model import Reading, Rules, TooLarge
from hive.importers.text import lines_with_ends

DELIMITERS: Final = "\t;,|"
SAMPLE_LINE_COUNT: Final = 1_000
SAMPLE_CHARACTERS: Final = 1_000_000
"""A sample of wide rows ends after so many characters, once it has `_LINE_COUNT_MIN` lines."""
COLUMN_COUNT_MAX: Final = 1_000_000
QUOTE_HINT: Final = "put double quotes around a value that contains the delimiter or a line break"
_LINE_COUNT_MIN: Final = 8
_NO_DELIMITER: Final = "\x1f"
_TSV_CELL: Final = r'(?: *+"(?![\t\r\n])(?:[^"]++|"")*+"|[^"\t\r\n]*+)'
_QUOTED_TSV: Final = re.compile(rf"{_TSV_CELL}(?:[\t\r\n]{_TSV_CELL})*+")
"""What a program writes that quotes: it never leaves a quotation mark elsewhere."""
NO_ROW: Final = Row(0, [], 0)
HeaderFinder = Callable[[Sequence[Row]], Row | None]


class Table(NamedTuple):
    name: str
    text: str
    delimiter: str
    is_quoted: bool = True
    header: Row = NO_ROW
    """Its line is 0 if the file has none."""
    misreads: bool = False
    """Takes each row for a single line; see `legacy`."""

    def rows(self) -> Iterator[Row]:
        """All that are not empty, also the header and the titles above it."""
        csv.field_size_limit(max(csv.field_size_limit(), len(self.text)))
        delimiter_count = 0

        def lines() -> Iterator[str]:
            """Checks a row's width before the parser builds it. Quotes can join many lines."""
            nonlocal delimiter_count
            for text in lines_with_ends(self.text):
                delimiter_count += text.count(self.delimiter)
                if delimiter_count >= COLUMN_COUNT_MAX:
                    message = f"{self.name}:{line} has more than {COLUMN_COUNT_MAX:,} columns"
                    raise TooLarge(message, hint="split the table")
                yield text.rstrip("\r\n") + "\n"

        reader = csv.reader(
            lines(),
            delimiter=self.delimiter,
            quoting=csv.QUOTE_MINIMAL if self.is_quoted else csv.QUOTE_NONE,
            skipinitialspace=True,
            strict=True,
        )
        while True:
            line = reader.line_num + 1
            delimiter_count = 0
            try:
                cells = [cell.strip() for cell in next(reader)]
            except StopIteration:
                return
            except csv.Error as error:
                hint = f"{QUOTE_HINT}; pass `--no-quotes` if they are ordinary characters"
                if reader.line_num > line:  # nothing shows where the next row starts
                    message = f"{self.name}:{line}: invalid CSV ({error})"
                    raise ConfigError(message, hint=hint) from None
                fault = ConfigError(f"invalid CSV ({error})", hint=hint)
                yield Row(line, [], 0, fault, last_line=line)
                continue
            width = len(cells)
            while cells and not cells[-1]:
                cells.pop()
            if cells:
                yield Row(line, cells, width, last_line=line if self.misreads else reader.line_num)

    def fault_of(self, row: Row) -> ConfigError | None:
        count = self.header.width
        if len(row.cells) <= count:
            return row.fault
        return ConfigError(
            f"more than {count} columns, which the header has",
            hint=f"name every column in the header; {QUOTE_HINT}",
        )


class _Candidate(NamedTuple):
    table: Table
    below: list[Row]

    @property
    def is_split(self) -> bool:
        """Whether most rows have the delimiter, which prose in a single column does not."""
        return 2 * sum(row.width > 1 for row in self.below) > len(self.below)

    @property
    def full_share(self) -> float:
        """Of the rows that have the header's width. Empty last cells count, but may be surplus."""
        header = self.table.header
        full_count = sum(
            row.width >= len(header.cells) and len(row.cells) <= header.width for row in self.below
        )
        return full_count / max(len(self.below), 1)

    def is_title_of(self, other: _Candidate) -> bool:
        """Whether the other header lies below, and is not a row of this table."""
        line = other.table.header.line
        header = self.table.header
        is_next = bool(self.below) and self.below[0].line == line
        if is_next and has_gap(header, self.below[0]) and other.full_share > self.full_share:
            return True
        is_prose = header.is_spaced and header.line < line and not other.table.header.is_spaced
        has_names = is_prose and name_score(other.table.header, other.below) > name_score(header)
        if has_names and other.full_share >= self.full_share:
            return True
        return any(row.line == line and row.width <= 1 for row in self.below)


def find_table(
    name: str, text: str, reading: Reading, find_header: HeaderFinder, *, misreads: bool = False
) -> Table | None:
    """None if no delimiter gives a header."""
    sample = _sample_of(text)
    candidates = []
    for delimiter in reading.delimiter or DELIMITERS:
        is_quoted = _is_quoted(name, sample, delimiter, reading)
        table = Table(name, sample, delimiter, is_quoted is not False, misreads=misreads)
        rows = _sampled_rows(table) if reading.delimiter or delimiter in sample else []
        header = given_header(reading.columns, rows) if reading.columns else find_header(rows)
        if not header or header.width <= 1:
            continue
        below = [row for row in rows if row.line > header.line]
        found = _Candidate(table._replace(header=header), below)
        if found.is_split or reading.delimiter or (rows and header.line == rows[0].line):
            candidates.append(found)
    if not candidates:
        return None
    table = _best(candidates, reading)
    if doubt := table.header.fault:
        raise ConfigError(f"{name}:{table.header.line}: {doubt}", hint=doubt.hint)
    is_quoted = _is_quoted(name, text, table.delimiter, reading)
    if is_quoted is None and reading.rules is Rules.CURRENT:
        raise ConfigError(
            f"{name}:{_first_joined_line(table._replace(text=text))}: quotation marks may join "
            "several lines into one row, but each of those lines is also a whole row",
            hint="pass `--quotes` to join them, or `--no-quotes` to keep the marks as text",
        )
    return table._replace(text=text, is_quoted=is_quoted is not False)


def single_column(name: str, text: str, reading: Reading) -> Table:
    table = Table(name, text, reading.delimiter or _NO_DELIMITER, reading.quotes is not False)
    if reading.quotes is None:  # with one column, a line is also a row of a TSV
        table = table._replace(is_quoted=_is_quoted(name, text, "\t", reading) is not False)
    rows = [row for row in _sampled_rows(table._replace(text=_sample_of(text))) if row.cells]
    if reading.columns:
        return table._replace(header=given_header(reading.columns, rows))
    has_title = len(rows) > 2 and rows[0].line + 1 < rows[1].line == rows[2].line - 1
    if has_title and name_score(rows[1], rows[2:]) > name_score(rows[0]):
        return table._replace(header=rows[1])
    return table._replace(header=next((row for row in table.rows() if row.cells), NO_ROW))


def _best(candidates: Sequence[_Candidate], reading: Reading) -> Table:
    headed = [one for one in candidates if not any(map(one.is_title_of, candidates))]
    line = min(filter(None, (one.table.header.line for one in headed)), default=0)
    first = [one for one in headed if one.table.header.line == line]
    full_share = max(one.full_share for one in first)
    best, *tied = (one.table for one in first if one.full_share == full_share)
    is_named_tsv = best.delimiter == "\t" and best.name.lower().endswith(".tsv")
    if tied and not is_named_tsv and reading.rules is Rules.CURRENT:
        delimiters = " and ".join(shown(table.delimiter) for table in (best, *tied))
        raise ConfigError(
            f"{best.name}:{line or 1}: the delimiters {delimiters} fit the rows equally well",
            hint=f"name the right one, as in `--delimiter {shown(best.delimiter)}`",
        )
    return best


def shown(delimiter: str) -> str:
    """As the user types it."""
    return "tab" if delimiter == "\t" else f"'{delimiter}'"


def _sample_of(text: str) -> str:
    end = 0
    for count, line in enumerate(islice(lines_with_ends(text), SAMPLE_LINE_COUNT)):
        if end > SAMPLE_CHARACTERS and count >= _LINE_COUNT_MIN:
            break
        end += len(line)
    return text[:end]


def _sampled_rows(table: Table) -> list[Row]:
    """The rows before an unclosed quote, which a wrong delimiter or a cut sample also causes."""
    rows: list[Row] = []
    try:
        rows.extend(table.rows())
    except TooLarge:
        raise
    except ConfigError:
        pass
    mark = table.delimiter
    lines = [line.rstrip(f"{mark}\r\n") for line in lines_with_ends(table.text)]
    for at, row in enumerate(rows):
        if mark in ",;" and len(row.cells) > 1:
            text = "".join(lines[row.line - 1 : row.last_line])
            rows[at] = row._replace(is_spaced=mark not in text.replace(f"{mark} ", ""))
    return rows


def _is_quoted(name: str, text: str, delimiter: str, reading: Reading) -> bool | None:
    """Only a TSV may lack quoting. None if both readings are regular, and their rows differ."""
    if reading.quotes is not None or delimiter != "\t" or '"' not in text:
        return reading.quotes is not False
    table = Table(name, text, delimiter)
    end = len(text)
    quoted: Counter[int] = Counter()
    with suppress(ConfigError):
        line = 0
        for row in takewhile(lambda row: not row.fault, table.rows()):
            quoted[row.width] += 1
            line = row.line
    is_well_formed = bool(_QUOTED_TSV.fullmatch(text))
    if not is_well_formed:  # compare only the lines that both readings reach
        end = line
    lines = takewhile(lambda row: row.line <= end, table._replace(is_quoted=False).rows())
    plain = Counter(row.width for row in lines)
    if _irregular_count(quoted) != _irregular_count(plain):
        return _irregular_count(quoted) < _irregular_count(plain)
    return None if is_well_formed and quoted != plain else is_well_formed


def _irregular_count(widths: Counter[int]) -> int:
    return widths.total() - max(widths.values(), default=0)


def _first_joined_line(table: Table) -> int:
    return next((row.line for row in table.rows() if "\n" in "".join(row.cells)), 1)
