"""Reads links from JSONL, JSON, CSV and TSV. The content decides the format, not the file name.

In `hive kg import`, invalid links are counted in `invalid`, the first 20 are named by line, and the
rest are imported; with `--all-or-nothing` nothing is written. Broken CSV or JSON syntax, a file
without a valid link and 100,000 invalid links in a row are errors.
"""

from __future__ import annotations

import codecs
import csv
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import islice
from typing import Final, Literal

from hive.errors import ConfigError, LocalError
from hive.graph.model import OPEN_END, OPEN_START, Fact, checked_fact, format_time, is_ambiguous_ms
from hive.importers.dates import DateReader, Period
from hive.importers.formats.json_values import InvalidJson, values_of
from hive.importers.products import ai_memory, mcp_memory
from hive.importers.text import lines_with_ends, unfenced

FILE_BYTES_MAX: Final = 512 * 1_024 * 1_024
BATCH_COUNT: Final = 4_096
FAULTS_NAMED_MAX: Final = 20
FAULT_RUN_MAX: Final = 100_000
"""After this many invalid links in a row, the file is taken for something else."""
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
_OPEN: Final = {"valid_from": ("-infinity",), "valid_until": ("infinity", "present", "ongoing")}
_FIRST_CHARACTER: Final = re.compile(r"\S")

_Pairs = Sequence[tuple[str, object]] | ConfigError
_Row = tuple[str, _Pairs]
"""Where a record is, and its keys and values or why it has none."""


class MemoryExport(ConfigError):
    """The file is an ai-memory or MCP memory export, whose links come with memories."""


class LinkFile:
    """The links in a file. Iterating raises `ConfigError`, naming the line, at the first fault.

    With `counts_faults` an invalid link is only counted, unless the file has no valid one. With
    `inclusive_end` a link lasts through the year, month or day that its end names.
    """

    def __init__(
        self,
        name: str,
        content: bytes,
        encoding: str | None = None,
        *,
        counts_faults: bool = False,
        inclusive_end: bool = False,
    ) -> None:
        self._name = name
        self._text = unfenced(_decode(name, content, encoding))
        self._dates = DateReader(self._text)
        self._counts_faults, self._inclusive_end = counts_faults, inclusive_end
        self.ignored_fields: set[str] = set()
        """The keys or columns seen so far that are not part of a link."""
        self.faults: list[ConfigError] = []
        """The first of the `fault_count` faults that the last pass skipped."""
        self.fault_count = 0

    def __iter__(self) -> Iterator[Fact]:
        first = _FIRST_CHARACTER.search(self._text)
        if not first:
            return
        self.faults, self.fault_count = [], 0
        count = run = 0
        for place, pairs in self._json_rows() if first[0] in "{[" else self._table_rows():
            try:
                fact = self._fact(pairs)
            except LocalError as error:
                fault, run = self._error(place, str(error), error.hint), run + 1
                if not self._counts_faults or run > FAULT_RUN_MAX:
                    raise (fault if count or not self.faults else self.faults[0]) from None
                self.faults += [fault][: FAULTS_NAMED_MAX - len(self.faults)]
                self.fault_count += 1
            else:
                count, run = count + 1, 0
                yield fact
        if self.faults and not count:
            raise self.faults[0]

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

    def _fact(self, pairs: _Pairs) -> Fact:
        if isinstance(pairs, ConfigError):
            raise pairs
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
        start, end = (self._period(field, fields.get(field, "")) for field in _OPEN)
        start_ms = start.start_ms if start else None
        end_ms = None if end is None else end.end_ms if self._inclusive_end else end.start_ms
        if start and start_ms == end_ms:
            raise ConfigError(
                "valid_until equals valid_from, and an interval excludes its end",
                hint="pass --inclusive-end if the ends in this file are inclusive",
            )
        subject, relation, target = (fields[field] for field in _REQUIRED)
        end_ms = None if end_ms == OPEN_END else end_ms
        return checked_fact(
            subject, relation, target, start_ms, end_ms, fields.get("observed_by", "")
        )

    def _period(self, field: str, text: str) -> Period | None:
        return None if text.lower() in _OPEN[field] else self._dates.period(text, field)

    def _json_rows(self) -> Iterator[_Row]:
        """A sequence of JSON values: links, arrays of links, or `hive kg query --json` output."""
        decoder = json.JSONDecoder(parse_int=str, parse_float=str, parse_constant=lambda _: None)
        try:
            for count, (value, line, position) in enumerate(values_of(self._text, decoder)):
                if not count and _is_export(value):
                    raise MemoryExport(
                        f"{self._name} is an ai-memory or MCP memory export",
                        hint="save it as a .json or .jsonl file and import that",
                    )
                if not position and isinstance(value, Mapping) and "subject" not in value:
                    value = value.get("links", value)
                is_wrapped = isinstance(value, list) and not position
                for number, item in enumerate(value, 1) if is_wrapped else [(position, value)]:
                    place = f"link {number}" if number else f"line {line}"
                    if isinstance(item, Mapping):
                        yield place, list(item.items())
                    else:
                        yield place, ConfigError("a link must be a JSON object", hint=_FIELDS_HINT)
        except InvalidJson as error:
            raise self._error(f"line {error.line}", f"invalid JSON ({error})") from None

    def _table_rows(self) -> Iterator[_Row]:
        lines = lines_with_ends(self._text)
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
                is_comment = len(cells) == 1 and cells[0].startswith("# ")
                if "".join(cells[len(header) :]).strip():
                    yield place, ConfigError(f"more than {len(header)} columns", hint=hint)
                elif "".join(cells).strip() and cells != header and not is_comment:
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


def _is_export(record: object) -> bool:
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
