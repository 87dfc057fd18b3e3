"""Plain records: objects with `text` and optional fields, as `hive export` writes them to JSONL."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any, Final

from hive.errors import ConfigError
from hive.graph.model import format_time
from hive.importers.dates import AmbiguousDate
from hive.importers.model import PLACEMENT_FIELDS, Document, FileRecord, Origin, Rules
from hive.importers.values import is_missing, nested, number_of, tags_of, typed
from hive.memory.deltas.attributes import ATTRIBUTES
from hive.memory.deltas.metadata import PRIORITY_MAX, is_json_value
from hive.node import clocks

_PLAIN: Final = ("tags", "title", "kind", "priority", "metadata")
_PROVENANCE: Final = ("id", "namespace", "author_name", "org_name")
_FIELDS: Final = {
    **{name: name for name in ("id", "text", "source", "confidence", *_PLAIN)},
    **dict.fromkeys(("content", "memory", "body"), "text"),
    **dict.fromkeys(("createdat", "createdatms", "created", "date", "timestamp"), "created_at_ms"),
    **dict.fromkeys(("validfrom", "validfromms"), "valid_from_ms"),
    **dict.fromkeys(("validuntil", "validuntilms", "validto"), "valid_until_ms"),
}


@lru_cache(maxsize=2**16)
def field_of(key: str) -> str | None:
    """The field that a key or column stands for."""
    return _FIELDS.get(re.sub(r"[\s_-]", "", key).lower())


def matches(record: Mapping[str, Any]) -> bool:
    return any(field_of(key) == "text" and isinstance(value, str) for key, value in record.items())


def is_export(text: str) -> bool:
    """Whether the first line is a memory or link of hive's own JSON Lines."""
    if not text.startswith('{"'):
        return False
    line = text.partition("\n")[0]
    return all(f'"{name}": ' in line for name in _PROVENANCE)


def read(document: Document, record: Mapping[str, Any], place: str) -> None:
    if not all(name in record for name in _PROVENANCE):
        with document.record_without_data(record) as kept:
            add_row(document, kept, *split(document, kept), place)
        return
    values, others = split(document, record)
    for name, stored in ATTRIBUTES.items():  # hive's own output
        if type(others.get(name)) is type(stored.default):
            values[name] = others.pop(name)
    if key := typed(others.pop("key", ""), str, "key"):  # an export may have an empty one
        values["key"] = key
    values["expires_at_ms"] = document.time_of(others.pop("expires_at", None), "expires_at")
    if 0 < values["expires_at_ms"] <= clocks.read().wall_us // 1_000:
        document.skip(place, "it has expired")
        return
    document.left_out.update(f"field `{key}`" for key in others if key not in PLACEMENT_FIELDS)
    first = len(document.items)
    add(document, values, {}, place)
    document.origins.setdefault(Origin.of(record), []).extend(document.items[first:])


def add_row(
    document: Document,
    cells: Mapping[str, Any],
    values: dict[str, Any],
    others: Mapping[str, Any],
    place: str,
) -> None:
    """Like `add`, and keeps the cells, which may identify the row."""
    first = len(document.items)
    add(document, values, others, place)
    document.records.append(FileRecord(cells, place, range(first, len(document.items))))


def add(
    document: Document,
    values: dict[str, Any],
    others: Mapping[str, Any],
    place: str,
    *,
    must_fit: bool = True,
) -> None:
    """Adds the result of `split`, with the other members as metadata."""
    metadata = dict(values.get("metadata", {}))
    for key, value in others.items():
        if key not in metadata and is_json_value({key: value}):
            metadata[key] = value
        elif metadata.get(key) != value:
            document.left_out[f"field `{key}`"] += 1
    document.add(**{"text": "", "source": place, **values, "metadata": metadata}, must_fit=must_fit)


def split(
    document: Document, record: Mapping[str, Any], field_of: Callable[[str], str | None] = field_of
) -> tuple[dict[str, Any], dict[str, Any]]:
    """A record's memory fields, and its other members.

    Other programs use names such as `priority` and `date` in their own ways, so such a value that
    hive cannot read is reported and counts among the others. Bad validity is an error, because
    without it the memory would claim to be always true. So is an ambiguous date, which the user
    can settle.
    """
    values: dict[str, Any] = {}
    others: dict[str, Any] = {}
    for key in sorted(record, key=lambda key: field_of(key) not in (key, f"{key}_ms")):
        field, value = field_of(key), record[key]
        if value is None:
            continue
        if field is None or field in values:
            others[key] = value
            continue
        try:
            values[field] = _converted(document, field, key, value)
        except ConfigError as error:
            if isinstance(error, AmbiguousDate) and document.reading.rules is Rules.CURRENT:
                raise
            if field in ("text", "source", "tags", "valid_from_ms", "valid_until_ms"):
                raise
            document.left_out[f"unreadable or ambiguous `{key}`"] += 1
            others[key] = value
        if field == "id":
            others[key] = value
    return values, others


def _converted(document: Document, field: str, key: str, value: object) -> object:
    if field.endswith("_ms"):
        return document.time_of(value, key)
    match field:
        case "id":
            return str(value)
        case "tags":
            return tags_of(value)
        case "priority":
            return 0 if is_missing(value) else round(number_of(value, key, PRIORITY_MAX))
        case "confidence":
            return None if is_missing(value) else number_of(value, key, 1)
        case "metadata":
            found = typed(nested(value), dict, key)
            if not is_json_value(found):
                raise ConfigError(f"`{key}` is nested too deeply", hint="flatten it")
            return found
    return typed(value, str, key)


def record_of(memory: Mapping[str, Any]) -> dict[str, Any]:
    """A listed memory as a record that `read` accepts."""
    record = {name: memory[name] for name in ("text", "source")}
    record |= {name: memory[name] for name in _PLAIN if memory[name]}
    if memory["confidence"] is not None:
        record["confidence"] = memory["confidence"]
    record |= {name: memory[name] for name in ("key", *ATTRIBUTES) if name in memory}
    for name in ("created_at", "valid_from", "valid_until", "expires_at"):
        if time_ms := memory.get(f"{name}_ms"):
            record[name] = format_time(time_ms)
    if end_ms := memory.get("invalidated_from_ms"):  # a copy must not be current again
        end_ms = min(end_ms, memory["valid_until_ms"] or end_ms)
        record["valid_until"] = format_time(max(end_ms, memory["valid_from_ms"] + 1))
    return record | {name: memory[name] for name in _PROVENANCE}
