"""JSON and JSON Lines. Each record's shape selects its reader, whatever the file is called."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any, Final

from hive.errors import ConfigError
from hive.importers import ai_memory, chatgpt, claude, mcp_memory, records
from hive.importers.model import Document, Edits, UnknownFormat, located

_READERS: Final = (records, chatgpt, claude, ai_memory, mcp_memory)
_WRAPPERS: Final = ("memories", "items", "messages", "conversations", "results", "data", "hits")
_SPACE: Final = re.compile(r"[\s\ufeff]*")
_HINT: Final = (
    'use objects such as {"text": "…", "source": "…", "tags": ["…"]}, or an export of ai-memory, '
    "ChatGPT, Claude or the MCP memory server; `hive kg import` reads links"
)


def read(document: Document, text: str) -> None:
    for place, value in _records(document, text):
        record = {"text": value} if isinstance(value, str) else value
        reader = _reader_of(record)
        if reader is None:
            raise _error(document, f"{place} has no `text` and is not a known export")
        if reader is mcp_memory:
            document.edits = Edits.DOCUMENT  # the server rewrites its whole graph
        with located(place):
            reader.read(document, record, place)


def _reader_of(value: object) -> Any:
    return next(
        (each for each in _READERS if isinstance(value, dict) and each.matches(value)), None
    )


def _records(document: Document, text: str) -> Iterator[tuple[str, object]]:
    """Each record with its place: its line, or its position in an array."""
    decoder, start, end, line = json.JSONDecoder(), 0, 0, 1
    while (space := _SPACE.match(text, end)) and space.end() < len(text):
        line += text.count("\n", start, space.end())
        start = space.end()
        try:
            value, end = decoder.raw_decode(text, start)
        except (ValueError, RecursionError) as error:
            raise _error(document, f"{document.name}:{line} is not JSON ({error})") from None
        if isinstance(value, dict) and _reader_of(value) is None:
            key = next((key for key in _WRAPPERS if isinstance(value.get(key), list)), None)
            if key:
                document.left_out.update(f"field `{each}`" for each in value if each != key)
                value = value[key]
        for number, each in enumerate(value, 1) if isinstance(value, list) else [(line, value)]:
            yield f"{document.name}:{number}", each


def _error(document: Document, message: str) -> ConfigError:
    return (ConfigError if document.items else UnknownFormat)(message, hint=_HINT)
