"""Edge tables: CSV and TSV with a header, or edge lists without one."""

from __future__ import annotations

import csv
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import islice, zip_longest
from typing import Final, Literal, NamedTuple

from hive.errors import ConfigError
from hive.importers.edges.columns import (
    FIELDS_HINT,
    Findings,
    Row,
    edge_pairs,
    end_names,
    has_own_names,
)
from hive.importers.edges.headerless import infer_columns, parse_attributes, split_attributes
from hive.importers.edges.nodes import Nodes, node_names, with_names
from hive.importers.model import LastRow
from hive.importers.text import lines_with_ends

HEADER_LINE_MAX: Final = 20
"""A table's header may follow a few title lines."""
_SAMPLE_LINE_COUNT: Final = 1_000
_REGULAR_SHARE_MIN: Final = 0.75
_DELIMITERS: Final = "\t|;,"
_COMMENT: Final = re.compile(r"(?:#+|%+)(?: |\s*$)")
_QUOTE_HINT: Final = "put double quotes around a value that contains the delimiter"


class Layout(NamedTuple):
    header_line: int
    """0 if the table has no header."""
    delimiter: str
    columns: list[str]


def rows(name: str, text: str, findings: Findings) -> Iterator[Row]:
    layout = find_header(text) or _inferred_layout(name, text)
    if not layout.header_line:
        findings.notes.add(
            f"The file has no header, so every line is read as: {', '.join(layout.columns)}. "
            "If that is wrong, add a header."
        )
        attributes = (split_attributes(line, layout.delimiter)[1] for line in lines_with_ends(text))
        if len(layout.columns) == 2 and any(attributes):
            return _pair_rows(text, layout)
    found = _rows(name, text, layout, findings)
    if {"_id", "_start", "_end"}.issubset(layout.columns):
        return _without_node_rows(found, findings)
    return found


def find_header(text: str) -> Layout | None:
    """The first line that names both ends of an edge. Hive's own names have priority."""
    layouts = [
        Layout(number, delimiter, _cells(line, delimiter))
        for number, line in enumerate(islice(lines_with_ends(text), HEADER_LINE_MAX), 1)
        for delimiter in _DELIMITERS
    ]
    headers = [layout for layout in layouts if end_names(tuple(layout.columns))]
    if own := [layout for layout in headers if has_own_names(layout.columns)]:
        return own[0]
    # Below a full row, a line such as `start,antonym,end` is data.
    for header in headers[:1]:
        above = [layout for layout in layouts if layout.header_line < header.header_line]
        if not any(len(layout.columns) == 3 and all(layout.columns) for layout in above):
            return header
    return None


def _inferred_layout(name: str, text: str) -> Layout:
    sample = islice(lines_with_ends(text), _SAMPLE_LINE_COUNT)
    lines = {
        number: line
        for number, line in enumerate(sample, 1)
        if line.strip(f"{_DELIMITERS} \r\n") and not _COMMENT.match(line)
    }
    candidates = [
        (delimiter, _regular_rows(lines.values(), delimiter)) for delimiter in _DELIMITERS
    ]
    # A name may contain another delimiter, so triples have priority.
    candidates.sort(key=lambda candidate: not any(len(row) == 3 for row in candidate[1]))
    for delimiter, found in candidates:
        if columns := infer_columns(found, is_spaced=False):
            return Layout(0, delimiter, columns)
    is_delimited = any(found for _, found in candidates)
    found = [] if is_delimited else _regular_rows(lines.values(), " ")
    if found and end_names(tuple(header := _cells(lines[min(lines)].strip(), " "))):
        return Layout(min(lines), " ", header)
    # One line of a few words is more likely a message, such as "Not Found" from a failed download.
    is_list = len(found) > 1 or any(split_attributes(line, " ")[1] for line in lines.values())
    if is_list and (columns := infer_columns(found, is_spaced=True)):
        return Layout(0, " ", columns)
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


def _pair_rows(text: str, layout: Layout) -> Iterator[Row]:
    """Each line has two names, and perhaps networkx's dictionary of attributes."""
    for number, line in enumerate(lines_with_ends(text), 1):
        ends, attributes = split_attributes(line, layout.delimiter)
        cells = _cells(ends.strip(" \r\n"), layout.delimiter)
        if _COMMENT.match(line) or not "".join(cells).strip():
            continue
        place = f"line {number}"
        if not attributes or len(cells) != 2:
            yield _row(place, layout.columns, cells)
            continue
        try:
            yield Row(place, edge_pairs(cells[0], cells[1], parse_attributes(attributes)))
        except ConfigError as error:
            yield Row(place, error)


def _rows(name: str, text: str, layout: Layout, findings: Findings) -> Iterator[Row]:
    offset, delimiter, header = layout
    lines = islice(lines_with_ends(text), offset, None)
    # These files are usually unquoted, so a stray quote must not swallow the lines after it.
    is_unquoted = delimiter == "\t" or (delimiter == "|" and not offset)
    quoting: Literal[0, 3] = csv.QUOTE_NONE if is_unquoted else csv.QUOTE_MINIMAL
    reader = csv.reader(
        lines, delimiter=delimiter, quoting=quoting, skipinitialspace=True, strict=True
    )
    line = last_line = offset + 1
    widths = [len(header)]
    try:
        for cells in reader:
            if is_unquoted:
                cells = [_unquoted(cell) for cell in cells]
            is_comment = (len(cells) == 1 or not offset) and _COMMENT.match(delimiter.join(cells))
            if "".join(cells).strip() and cells != header and not is_comment:
                yield _row(f"line {line}", header, cells)
                widths.append(len(cells))
                last_line = line
            line = offset + reader.line_num + 1
    except csv.Error as error:
        raise ConfigError(f"{name}, line {line}: invalid CSV ({error})", hint=_QUOTE_HINT) from None
    findings.last_row = LastRow.of(last_line, widths, text)


def _row(place: str, header: list[str], cells: list[str]) -> Row:
    if "".join(cells[len(header) :]).strip():
        return Row(place, ConfigError(f"more than {len(header)} columns", hint=_QUOTE_HINT))
    return Row(place, [pair for pair in zip_longest(header, cells[: len(header)]) if any(pair)])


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
    """Removes the quotes that spreadsheets put around a TSV value."""
    inner = cell[1:-1]
    is_quoted = cell == f'"{inner}"' and '"' not in inner.replace('""', "")
    return inner.replace('""', '"') if is_quoted else cell
