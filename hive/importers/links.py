"""Reads links from JSONL, JSON, CSV and TSV. The content decides the format, not the file name."""

from __future__ import annotations

import codecs
import csv
import io
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import islice
from typing import Final, Literal

from hive.errors import ConfigError, LocalError
from hive.graph.model import OPEN_END, OPEN_START, Fact, checked_fact, format_time, is_ambiguous_ms
from hive.importers import ai_memory, mcp_memory
from hive.importers.text import unfenced
from hive.importers.values import MISSING, iso_date

FILE_BYTES_MAX: Final = 512 * 1_024 * 1_024
BATCH_COUNT: Final = 4_096
HEADER_LINE_MAX: Final = 20
"""A table's header may follow a few title lines."""

_REQUIRED: Final = ("subject", "relation", "object")
_FIELDS: Final = {
    "subject": "subject",
    "relation": "relation",
    "predicate": "relation",
    "object": "object",
    "validfrom": "valid_from",
    "validuntil": "valid_until",
    "validto": "valid_until",
    "observedby": "observed_by",
}
_FIELDS_HINT: Final = (
    "each link needs subject, relation and object, and may have valid_from, valid_until and "
    "observed_by; a table names them in its first row"
)
_OPEN: Final = {
    "valid_from": (*MISSING, "-infinity"),
    "valid_until": (*MISSING, "infinity", "present", "ongoing"),
}
_FLOAT_YEAR: Final = re.compile(r"\d{4}\.0")
"""How pandas writes a column of years that has gaps."""
_SPACE: Final = re.compile(r"[\s\ufeff]*")

_Row = tuple[str, Sequence[tuple[str, object]]]
"""Where a record is, and its keys and values."""


class MemoryExport(ConfigError):
    """The file is an ai-memory or MCP memory export, whose links come with memories."""


class LinkFile:
    """The links in a file. Iterating raises `ConfigError`, naming the line, at the first fault."""

    def __init__(self, name: str, content: bytes, encoding: str | None = None) -> None:
        self._name = name
        self._text = unfenced(_decode(name, content, encoding))
        self.ignored_fields: set[str] = set()
        """The keys or columns seen so far that are not part of a link."""

    def __iter__(self) -> Iterator[Fact]:
        first = self._text.lstrip()[:1]
        if not first:
            return
        for place, pairs in self._json_rows() if first in "{[" else self._table_rows():
            try:
                yield self._fact(pairs)
            except LocalError as error:
                raise self._error(place, str(error), error.hint) from None

    def check(self) -> int:
        """Validates the whole file and returns its number of links."""
        return sum(1 for _ in self)

    def batches(self) -> Iterator[list[dict[str, object]]]:
        """The links as arguments for the operation `link_many`."""
        facts = iter(self)
        while batch := list(islice(facts, BATCH_COUNT)):
            yield [link_argument(fact) for fact in batch]

    def _error(self, place: str, message: str, hint: str = _FIELDS_HINT) -> ConfigError:
        return ConfigError(f"{self._name}, {place}: {message}", hint=hint)

    def _fact(self, pairs: Sequence[tuple[str, object]]) -> Fact:
        fields: dict[str, str] = {}
        for key, value in pairs:
            if (field := _field(key)) is None:
                self.ignored_fields.add(key)
            elif field in fields:
                raise ConfigError(f"{field} is given twice", hint="keep one of them")
            elif isinstance(value, str):
                fields[field] = value.strip()
            elif isinstance(value, bool) and field == "object":
                fields[field] = json.dumps(value)
            elif value is not None:
                raise ConfigError(f"{field} must be text", hint=_FIELDS_HINT)
        if missing := [field for field in _REQUIRED if field not in fields]:
            raise ConfigError(f"{missing[0]} is missing", hint=_FIELDS_HINT)
        for field, open_bounds in _OPEN.items():
            time = fields.pop(field, "").removesuffix(" UTC")
            if time.lower() not in open_bounds:
                fields[field] = time[:4] if _FLOAT_YEAR.fullmatch(time) else iso_date(time)
        return checked_fact(**fields)

    def _json_rows(self) -> Iterator[_Row]:
        """A sequence of JSON values: links, arrays of links, or `hive kg query --json` output."""
        decoder = json.JSONDecoder(parse_int=str, parse_float=str, parse_constant=lambda _: None)
        text, start, end, line = self._text, 0, 0, 1
        is_first = True
        while (space := _SPACE.match(text, end)) and space.end() < len(text):
            line += text.count("\n", start, space.end())
            start = space.end()
            try:
                value, end = decoder.raw_decode(text, start)
            except (json.JSONDecodeError, RecursionError) as error:
                raise self._error(f"line {line}", f"invalid JSON ({error})") from None
            if is_first and _is_export(value):
                raise MemoryExport(
                    f"{self._name} is an ai-memory or MCP memory export",
                    hint="save it as a .json or .jsonl file and import that",
                )
            is_first = False
            if isinstance(value, Mapping) and "subject" not in value:
                value = value.get("links", value)
            is_array = isinstance(value, list)
            for number, item in enumerate(value if is_array else [value], 1):
                place = f"link {number}" if is_array else f"line {line}"
                if not isinstance(item, Mapping):
                    raise self._error(place, "a link must be a JSON object")
                yield place, list(item.items())

    def _table_rows(self) -> Iterator[_Row]:
        lines = io.StringIO(self._text, newline="")
        offset, delimiter, header = self._header(lines)
        # TSV is usually unquoted, so a stray quote must not swallow the lines after it.
        quoting: Literal[0, 3] = csv.QUOTE_NONE if delimiter == "\t" else csv.QUOTE_MINIMAL
        reader = csv.reader(
            lines, delimiter=delimiter, quoting=quoting, skipinitialspace=True, strict=True
        )
        hint = "put double quotes around a value that contains the delimiter"
        place = f"line {offset + 1}"
        try:
            for cells in reader:
                if delimiter == "\t":
                    cells = [_unquoted(cell) for cell in cells]
                if "".join(cells[len(header) :]).strip():
                    raise self._error(place, f"more than {len(header)} columns", hint)
                is_comment = len(cells) == 1 and cells[0].startswith("# ")
                if "".join(cells).strip() and cells != header and not is_comment:
                    yield place, [pair for pair in zip(header, cells, strict=False) if any(pair)]
                place = f"line {offset + reader.line_num + 1}"
        except csv.Error as error:
            raise self._error(place, f"invalid CSV ({error})", hint) from None

    def _header(self, lines: Iterator[str]) -> tuple[int, str, list[str]]:
        for number, line in enumerate(islice(lines, HEADER_LINE_MAX), 1):
            for delimiter in "\t,;|":
                start = line[: csv.field_size_limit()]
                cells = next(csv.reader([start], delimiter=delimiter, skipinitialspace=True))
                if set(map(_field, cells)).issuperset(_REQUIRED):
                    return number, delimiter, cells
        raise self._error("line 1", "no header with subject, relation and object was found")


def link_argument(fact: Fact) -> dict[str, object]:
    pairs = zip((*_REQUIRED, "valid_from", "valid_until", "observed_by"), fact, strict=True)
    return {
        field: format_time(value) if isinstance(value, int) and is_ambiguous_ms(value) else value
        for field, value in pairs
        if value not in ("", OPEN_START, OPEN_END)
    }


def _is_export(value: object) -> bool:
    record = value[0] if isinstance(value, list) and value else value
    return (
        isinstance(record, Mapping)
        and "subject" not in map(_field, record)
        and (ai_memory.matches(record) or mcp_memory.matches(record))
    )


@lru_cache(maxsize=256)
def _field(key: str) -> str | None:
    return _FIELDS.get(re.sub(r"[\s_-]", "", key).lower())


def _unquoted(cell: str) -> str:
    """Removes the quotes that spreadsheets put around a TSV value."""
    inner = cell[1:-1]
    is_quoted = cell == f'"{inner}"' and '"' not in inner.replace('""', "")
    return inner.replace('""', '"') if is_quoted else cell


def _decode(name: str, content: bytes, encoding: str | None) -> str:
    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    encoding = encoding or ("utf-16" if is_utf16 else "utf-8")
    hint = "name the file's encoding, for example `--encoding cp1252`"
    try:
        return content.decode(encoding).removeprefix("\ufeff")
    except LookupError:
        raise ConfigError(f"unknown encoding {encoding!r}", hint=hint) from None
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise ConfigError(f"{name}, line {line}: not valid {encoding}", hint=hint) from None
