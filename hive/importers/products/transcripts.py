"""The transcripts of coding agents. A crash can damage any line, and that costs only the line."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from itertools import islice
from types import ModuleType
from typing import Any, Final

from hive.decoding import decode_text
from hive.importers.json_values import values_of
from hive.importers.model import Document
from hive.importers.products import claude_code, codex, gemini
from hive.importers.text import lines_with_ends

PREAMBLE_COUNT_MAX: Final = 16
"""A transcript can start with entries that look like plain records."""
_SURROGATE: Final = re.compile(r"\\u[dD][89a-fA-F]")
_OTHER_LAYOUT: Final = re.compile(r"\s*(?:\[|\{[ \t]*[\r\n]\s*\")")
"""An array, or an object on several lines."""
_MARKERS: Final = ('"sessionId"', '"payload"', '"leafUuid"', '"file-history-snapshot"', '"gemini"')


def reader_of(records: Iterable[object]) -> ModuleType | None:
    """The reader of the host that wrote a file with these first records."""
    heads = [each for each in records if isinstance(each, dict)]
    return next((x for x in (codex, gemini, claude_code) if any(map(x.matches, heads))), None)


def reader_of_lines(text: str) -> ModuleType | None:
    """`reader_of` for a file with one record a line."""
    if _OTHER_LAYOUT.match(text):
        return None
    lines = islice(filter(str.strip, lines_with_ends(text)), PREAMBLE_COUNT_MAX)
    likely = (line for line in lines if any(each in line for each in _MARKERS))
    return reader_of(value for line in likely for value in _values(line) or ())


def is_transcript(content: bytes) -> bool:
    return reader_of_lines(decode_text(content, errors="replace")) is not None


def records_of(document: Document, text: str) -> Iterator[tuple[str, dict[str, Any]]]:
    """Each record with its place. Damaged lines are reported as left out."""
    for number, line in enumerate(lines_with_ends(text), 1):
        place = f"{document.name}:{number}"
        if (values := _values(line)) is not None:
            yield from objects_of(document, ((place, each) for each in values))
        elif line.endswith(("\n", "\r")):
            document.skip(place, "the line is damaged")
        else:
            document.skip(document.name, "the last line is incomplete")


def objects_of(
    document: Document, found: Iterable[tuple[str, object]]
) -> Iterator[tuple[str, dict[str, Any]]]:
    for place, value in found:
        if isinstance(value, dict):
            yield place, value
        else:
            document.skip(place, "it is not an object")


def _values(line: str) -> list[object] | None:
    """None if the line is damaged. After a power cut, the next record follows a run of NULs."""
    if "\0" in line and not (line := line.rpartition("\0")[2]).strip():
        return None
    try:
        line.encode()  # fails for the bytes that were not UTF-8
        values = [each.value for each in values_of(line, json.JSONDecoder())]
        if _SURROGATE.search(line):  # half of an emoji becomes "?"
            values = json.loads(json.dumps(values, ensure_ascii=False).encode(errors="replace"))
    except ValueError, RecursionError:
        return None
    return values
