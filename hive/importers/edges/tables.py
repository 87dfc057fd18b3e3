"""Edge tables: CSV and TSV with a header, or edge lists without one."""

from __future__ import annotations

import csv
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice, zip_longest
from typing import Final

from hive.errors import ConfigError
from hive.importers.edges.columns import (
    FIELDS_HINT,
    Findings,
    Row,
    edge_pairs,
    end_names,
    has_own_names,
    is_header,
)
from hive.importers.edges.headerless import infer_columns, parse_attributes, split_attributes
from hive.importers.edges.nodes import Nodes, node_names, with_names
from hive.importers.formats import delimited, headers
from hive.importers.formats.delimited import SAMPLE_LINE_COUNT, Table
from hive.importers.model import Header, LastRow, Reading
from hive.importers.text import lines_with_ends

HEADER_ROW_MAX: Final = 20
"""A table's header may follow a few titles. Further down, such a row is more likely a link."""
_REGULAR_SHARE_MIN: Final = 0.75
_DELIMITERS: Final = "\t|;,"
_COMMENT: Final = re.compile(r"(?:#+|%+)(?: |\s*$)")


def find_table(name: str, text: str, reading: Reading) -> Table | None:
    """None unless a header, or the user, names both ends of an edge."""
    if reading.columns and not end_names(reading.columns):
        raise ConfigError(f"{name}: --columns does not name the ends of a link", hint=FIELDS_HINT)
    table = delimited.find_table(name, text, reading, _header)
    if table and not table.header.line and (line := _header_line(table)):
        return table._replace(header=table.header._replace(line=line))
    return table


def _header_line(table: Table) -> int:
    """The line of a first row that has column names, but not those of both ends; or else 0."""
    rows = (row for row in table.rows() if not _COMMENT.match(table.delimiter.join(row.cells)))
    return next((row.line for row in islice(rows, 1) if is_header(row.cells)), 0)


def _header(rows: Sequence[headers.Row]) -> headers.Row | None:
    """The first row that names both ends of an edge. Hive's own names have priority."""
    named = [row for row in rows[:HEADER_ROW_MAX] if end_names(tuple(row.cells))]
    if own := [row for row in named if has_own_names(row.cells)]:
        return own[0]
    # Below a full row, a line such as `start,antonym,end` is data.
    for header in named[:1]:
        above = (row.cells for row in rows if row.line < header.line)
        if not any(len(cells) == 3 and all(cells) for cells in above):
            return header
    return None


def table_rows(table: Table, findings: Findings) -> Iterator[Row]:
    findings.header = Header(table.name, table.header.line, table.header.cells, "")
    found = _rows(table, findings)
    if {"_id", "_start", "_end"}.issubset(table.header.cells):
        return _without_node_rows(found, findings)
    return found


def list_rows(name: str, text: str, reading: Reading, findings: Findings) -> Iterator[Row]:
    """Of a file in which `find_table` has found no header."""
    delimiter, line, columns = _inferred_layout(name, text, reading.delimiter)
    # Such lists are usually unquoted, so a stray quote must not swallow the lines after it.
    is_quoted = delimiter not in "\t|" if reading.quotes is None else reading.quotes
    table = Table(name, text, delimiter, is_quoted, headers.Row(line, columns, len(columns)))
    if line:
        return table_rows(table, findings)
    if line := _header_line(table):
        findings.doubt = ConfigError(
            f"{name}, line {line}: the header does not name both ends of a link",
            hint=f"say what each column has, as in `--columns '{','.join(columns)}'`",
        )
    findings.notes.add(
        f"The file has no header, so every line is read as: {', '.join(columns)}. "
        "If that is wrong, name the columns with `--columns`."
    )
    attributes = (split_attributes(line, delimiter)[1] for line in lines_with_ends(text))
    return _pair_rows(table) if len(columns) == 2 and any(attributes) else _rows(table, findings)


def _inferred_layout(name: str, text: str, given: str | None) -> tuple[str, int, list[str]]:
    """The delimiter, the line of a header that spaces separate or else 0, and the columns."""
    sample = islice(lines_with_ends(text), SAMPLE_LINE_COUNT)
    lines = {
        number: line
        for number, line in enumerate(sample, 1)
        if line.strip(f"{_DELIMITERS} \r\n") and not _COMMENT.match(line)
    }
    candidates = [
        (delimiter, _regular_rows(lines.values(), delimiter)) for delimiter in given or _DELIMITERS
    ]
    # A name may contain another delimiter, so triples have priority.
    candidates.sort(key=lambda candidate: not any(len(row) == 3 for row in candidate[1]))
    for delimiter, found in candidates:
        if columns := infer_columns(found, is_spaced=delimiter == " "):
            return delimiter, 0, columns
    is_delimited = any(found for _, found in candidates)
    found = [] if is_delimited else _regular_rows(lines.values(), " ")
    if found and end_names(tuple(header := _cells(lines[min(lines)].strip(), " "))):
        return " ", min(lines), header
    # One line of a few words is more likely a message, such as "Not Found" from a failed download.
    is_list = len(found) > 1 or any(split_attributes(line, " ")[1] for line in lines.values())
    if is_list and (columns := infer_columns(found, is_spaced=True)):
        return " ", 0, columns
    raise ConfigError(
        f"{name}, line 1: no header with subject, relation and object was found, "
        "and the lines are neither such triples nor pairs of names",
        hint=FIELDS_HINT,
    )


def _regular_rows(lines: Iterable[str], delimiter: str) -> list[list[str]]:
    """The rows of the usual width, or none if too few have it. Empty last columns are dropped."""
    split = [_cells(_without_attributes(line), delimiter) for line in lines]
    for width, count in Counter(map(len, split)).most_common(1):
        if width > 1 and count >= _REGULAR_SHARE_MIN * len(split):
            regular = [cells for cells in split if len(cells) == width]
            while width and not any(cells[width - 1] for cells in regular):
                width -= 1
            return [cells[:width] for cells in regular]
    return []


def _without_attributes(line: str) -> str:
    """The commas among networkx's attributes are no delimiters, whichever one precedes them."""
    for separator in f"{_DELIMITERS} ":
        line, _ = split_attributes(line, separator)
    return line.strip(" \r\n")


def _cells(line: str, delimiter: str) -> list[str]:
    start = line[: csv.field_size_limit()]
    return next(csv.reader([start], delimiter=delimiter, skipinitialspace=True))


def _pair_rows(table: Table) -> Iterator[Row]:
    """Each line has two names, and perhaps networkx's dictionary of attributes."""
    for number, line in enumerate(lines_with_ends(table.text), 1):
        ends, attributes = split_attributes(line, table.delimiter)
        cells = _cells(ends.strip(" \r\n"), table.delimiter)
        if _COMMENT.match(line) or not "".join(cells).strip():
            continue
        place = f"line {number}"
        if not attributes or len(cells) != 2:
            width = len(cells)
            while not cells[-1].strip():
                cells.pop()
            yield _edge(table, headers.Row(number, cells, width))
            continue
        try:
            yield Row(place, edge_pairs(cells[0], cells[1], parse_attributes(attributes)))
        except ConfigError as error:
            yield Row(place, error)


def _rows(table: Table, findings: Findings) -> Iterator[Row]:
    header = table.header
    widths = [header.width]
    last_line = header.line
    for row in table.rows():
        if not table.is_quoted:
            row = row._replace(cells=[_unquoted(cell) for cell in row.cells])
        may_be_comment = len(row.cells) == 1 or not header.line
        is_comment = may_be_comment and _COMMENT.match(table.delimiter.join(row.cells))
        if row.line < header.line and not is_comment:
            findings.notes.add("The rows above the header are left out.")
        elif row.line > header.line and row.cells != header.cells and not is_comment:
            yield _edge(table, row)
            widths.append(row.width)
            last_line = row.line
    findings.last_row = LastRow.of(last_line, widths, table.text)


def _edge(table: Table, row: headers.Row) -> Row:
    names = table.header.cells
    cells = row.cells + [""] * (min(row.width, len(names)) - len(row.cells))
    pairs = [(name or "", cell) for name, cell in zip_longest(names, cells) if name or cell]
    return Row(f"line {row.line}", table.fault_of(row) or pairs)


def _without_node_rows(found: Iterator[Row], findings: Findings) -> Iterator[Row]:
    """Neo4j's APOC exports nodes and edges into one table. Only nodes have an `_id`."""
    nodes: Nodes = {}
    edges = []
    for place, pairs in found:
        if isinstance(pairs, ConfigError):
            yield Row(place, pairs)
            continue
        values = {key: value for key, value in pairs if value}
        if "_start" in values or "_id" not in values:
            edges.append((place, list(values.items())))
        else:
            nodes[str(values["_id"])] = values
    names = node_names(nodes, findings)
    for place, pairs in edges:
        yield Row(place, with_names(pairs, names))


def _unquoted(cell: str) -> str:
    """Removes the quotes that spreadsheets put around a name, in a file that has stray ones too."""
    inner = cell[1:-1]
    is_quoted = cell == f'"{inner}"' and '"' not in inner.replace('""', "")
    return inner.replace('""', '"') if is_quoted else cell
