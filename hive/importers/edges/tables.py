"""Edge tables: CSV and TSV with a header, or triples without one."""

from __future__ import annotations

import csv
import re
from collections.abc import Iterator
from itertools import islice, zip_longest
from typing import Final, Literal, NamedTuple

from hive.errors import ConfigError
from hive.importers.edges.columns import (
    FIELDS_HINT,
    REQUIRED,
    Findings,
    Row,
    end_names,
    has_own_names,
    is_end_name,
)
from hive.importers.edges.nodes import Nodes, node_names, with_names
from hive.importers.text import lines_with_ends

HEADER_LINE_MAX: Final = 20
"""A table's header may follow a few title lines."""
_SAMPLE_LINE_COUNT: Final = 1_000
_TRIPLE_SHARE_MIN: Final = 0.75
_DELIMITERS: Final = "\t|;,"
_NUMBER: Final = re.compile(r"[-+\d.,:/ ]+")
_QUOTE_HINT: Final = "put double quotes around a value that contains the delimiter"


class Layout(NamedTuple):
    header_line: int
    """0 if the table has no header."""
    delimiter: str
    columns: list[str]


def rows(name: str, text: str, findings: Findings) -> Iterator[Row]:
    layout = find_header(text) or _triples(name, text)
    if not layout.header_line:
        findings.notes.add("The file has no header: every line is a subject, relation and object.")
    found = _rows(name, text, layout)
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


def _triples(name: str, text: str) -> Layout:
    sample = islice(lines_with_ends(text), _SAMPLE_LINE_COUNT)
    lines = [line for line in sample if line.strip(f"{_DELIMITERS} \r\n") and line[:2] != "# "]
    for delimiter in _DELIMITERS:
        split = (_cells(line.rstrip(f"{delimiter}\r\n"), delimiter) for line in lines)
        triples = [cells for cells in split if len(cells) == 3]
        if triples and len(triples) >= _TRIPLE_SHARE_MIN * len(lines) and _are_facts(triples):
            return Layout(0, delimiter, list(REQUIRED))
    raise ConfigError(
        f"{name}, line 1: no header with subject, relation and object was found, "
        "and the lines are not such triples",
        hint=FIELDS_HINT,
    )


def _are_facts(triples: list[list[str]]) -> bool:
    """Rules out an unknown header, and a middle column of numbers or of entities."""
    first = triples[0][0].strip().lower()
    if is_end_name(first) or first in ("id", "name") or first.endswith(":id"):
        return False
    if 2 * sum(bool(_NUMBER.fullmatch(cells[1])) for cells in triples) >= len(triples):
        return False
    relations = {cells[1] for cells in triples}
    objects = {cells[2] for cells in triples}
    return len(relations) <= max(HEADER_LINE_MAX, 2 * len(objects))


def _cells(line: str, delimiter: str) -> list[str]:
    start = line[: csv.field_size_limit()]
    return next(csv.reader([start], delimiter=delimiter, skipinitialspace=True))


def _rows(name: str, text: str, layout: Layout) -> Iterator[Row]:
    offset, delimiter, header = layout
    lines = islice(lines_with_ends(text), offset, None)
    # These files are usually unquoted, so a stray quote must not swallow the lines after it.
    is_unquoted = delimiter == "\t" or (delimiter == "|" and not offset)
    quoting: Literal[0, 3] = csv.QUOTE_NONE if is_unquoted else csv.QUOTE_MINIMAL
    reader = csv.reader(
        lines, delimiter=delimiter, quoting=quoting, skipinitialspace=True, strict=True
    )
    place = f"line {offset + 1}"
    try:
        for cells in reader:
            if is_unquoted:
                cells = [_unquoted(cell) for cell in cells]
            is_comment = (len(cells) == 1 or not offset) and "".join(cells).startswith("# ")
            if "".join(cells).strip() and cells != header and not is_comment:
                yield _row(place, header, cells)
            place = f"line {offset + reader.line_num + 1}"
    except csv.Error as error:
        raise ConfigError(f"{name}, {place}: invalid CSV ({error})", hint=_QUOTE_HINT) from None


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
