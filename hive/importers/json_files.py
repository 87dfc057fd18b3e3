"""JSON and JSON Lines. Each record's shape selects its reader, whatever the file is called."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator
from itertools import chain, islice
from typing import Any, Final

from hive.errors import ConfigError
from hive.importers.edges.columns import end_names
from hive.importers.edges.json_graphs import graph_in
from hive.importers.formats import records
from hive.importers.json_values import InvalidJson, OversizedJson, values_of
from hive.importers.model import ITEM_COUNT_MAX, Document, Edits, Rules, UnknownFormat, located
from hive.importers.products import (
    ai_memory,
    chatgpt,
    claude,
    claude_projects,
    gemini,
    letta,
    mcp_memory,
    mem0,
    transcripts,
)

_READERS: Final = (mem0, records, letta, chatgpt, claude, claude_projects, ai_memory, mcp_memory)
_REWRITTEN: Final = (mcp_memory, claude_projects)
"""Each export of these formats is complete, so what it lacks was edited or deleted."""
_WRAPPERS: Final = ("memories", "items", "messages", "conversations", "results", "data", "hits")
_OBJECT_LINE: Final = re.compile(r"^\{.*\}\r?$", re.MULTILINE)
_UNKNOWN: Final = "has no `text` and is not a known export"
_HINT: Final = (
    'use objects such as {"text": "…", "source": "…", "tags": ["…"]}, or an export of ai-memory, '
    "ChatGPT, Claude, Claude Code, Codex, Gemini CLI, Letta, mem0 or the MCP memory server; "
    "`hive kg import` reads links"
)


def read(document: Document, text: str) -> None:
    if host := transcripts.reader_of_lines(text):
        host.read_all(document, transcripts.records_of(document, text))
        return
    document.require_few_matches(_OBJECT_LINE, text)  # faster than decoding
    if text.count(",") + text.count("\n") >= ITEM_COUNT_MAX:
        places = (place for place, _ in _records(Document(document.path, document.name), text))
        for place in islice(places, ITEM_COUNT_MAX, ITEM_COUNT_MAX + 1):
            with located(place):
                document.require_room(ITEM_COUNT_MAX + 1, 0)
    found = _records(document, text)
    first = list(islice(found, transcripts.PREAMBLE_COUNT_MAX))
    if host := transcripts.reader_of(value for _, value in first):
        host.read_all(document, transcripts.objects_of(document, chain(first, found)))
        return
    is_known = any(isinstance(value, str) or _reader_of(value) for _, value in first)
    readers = set()
    for place, value in chain(first, found):
        record = {"text": value} if isinstance(value, str) else value
        reader = _reader_of(record)
        if reader is None and _is_empty(document, record):
            document.skip(place, "the text is empty")
            continue
        if reader is None and _is_graph(record) and not document.items:
            raise UnknownFormat(
                f"{document.name} is a graph file, which `hive kg import` reads",
                hint="pass it to `hive kg import`",
            )
        if reader is None and not (document.items or is_known):
            raise UnknownFormat(f"{place} {_UNKNOWN}", hint=_HINT)
        if reader in _REWRITTEN:
            document.edits = Edits.DOCUMENT
        cells = record if isinstance(record, dict) and reader in (records, None) else None
        with located(place), document.validating(place, cells):
            if reader is None:
                raise ConfigError(f"the record {_UNKNOWN}", hint=_HINT)
            reader.read(document, record, place)
        readers.add(reader)
    if readers == {claude_projects} and document.reading.rules is not Rules.LEGACY:
        document.paragraphs = range(len(document.items))


def _is_empty(document: Document, record: object) -> bool:
    """Whether it is a record with null for its text, or nothing at all among real records."""
    if isinstance(record, dict) and record:
        return any(records.field_of(key) == "text" and record[key] is None for key in record)
    return record in ({}, None) and bool(document.items)


def _is_graph(record: object) -> bool:
    return isinstance(record, dict) and bool(graph_in(record) or end_names(tuple(record)))


def _reader_of(value: object) -> Any:
    return next(
        (each for each in _READERS if isinstance(value, dict) and each.matches(value)), None
    )


def _records(document: Document, text: str) -> Iterator[tuple[str, object]]:
    """Each record with its place: its line, or its position in an array."""

    def object_of(pairs: list[tuple[str, object]]) -> dict[str, object]:
        if len(members := dict(pairs)) < len(pairs):
            repeated = (key for key, count in Counter(key for key, _ in pairs).items() if count > 1)
            document.left_out.update(f"all but the last value of the key `{x}`" for x in repeated)
        return members

    is_known = False
    try:
        for value, line, position in values_of(text, json.JSONDecoder(object_pairs_hook=object_of)):
            wrapped = None if position else _wrapped(document, value)
            numbered = [(position or line, value)] if wrapped is None else enumerate(wrapped, 1)
            for number, each in numbered:
                is_known = is_known or isinstance(each, str) or bool(_reader_of(each))
                yield f"{document.name}:{number}", each
    except OversizedJson as error:
        message = f"{document.name}:{error.line} is too large: {error}"
        raise (ConfigError if is_known else UnknownFormat)(message, hint=error.hint) from None
    except InvalidJson as error:
        message = f"{document.name}:{error.line} is not JSON ({error})"
        raise (ConfigError if is_known else UnknownFormat)(message, hint=_HINT) from None


def _wrapped(document: Document, value: object) -> list[object] | None:
    """The records of an object such as `{"results": […]}`."""
    if not isinstance(value, dict) or _reader_of(value) or gemini.matches(value):
        return None
    key = next((key for key in _WRAPPERS if isinstance(value.get(key), list)), None)
    if key is None:
        return None
    relations = value.get("relations")
    is_graph = isinstance(relations, list) and all(_reader_of(each) is mem0 for each in relations)
    keys = [key, "relations"] if is_graph else [key]
    document.left_out.update(f"field `{each}`" for each in value if each not in keys)
    return [record for each in keys for record in value[each]]
