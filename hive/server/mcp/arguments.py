"""Reads tool arguments as hosts and models send them, guided by the argument's JSON Schema.

Hosts in strict mode send null or "" for every optional argument, and some models send numbers,
lists and objects as JSON text. A value that cannot be converted is passed on unchanged, so that the
operation reports it.

What a host sends, and what it means in every profile:

- `null` or `"null"` for an optional argument: Absent. In `core` and `full`, null clears `metadata`
  and `confidence` in an update, and `"null"` stays text in a text argument other than `key`,
  `key_prefix` and `cursor`.
- `""` for a filter, number, list, time, tag or `key`: Absent. An empty `scope_id` is an error, and
  so are an empty filter and a null `scope_id` in a forget by filter. Ignoring them would reach more
  than was meant.
- `"5"`, `5.0`, `"true"`, `"[\"a\"]"`, `"{\"n\": 1}"`: The number, flag, list or object that the
  argument needs. Text arguments stay text, as does `scope_id`.
- One value for a list: A list of it. Commas separate tags, kinds and ids, but not names.
- A list of one id, or a whole number for text: That id or text. A choice may be in any case.
- `"yesterday"`, `"2 hours ago"` or `"7d"` for a time or a duration: See `hive.api.values`.
- `wait_for_previous` (Gemini CLI): Ignored.
- `budget_tokens`: A memory above the whole budget comes as an excerpt, where the operation would
  leave it out.
- A read of `b`, meaning `home/b`: An empty result whose `warnings` suggest the full name.
"""

from __future__ import annotations

import json
import re
from typing import Any, Final

from hive.api.calls.schema import Schema
from hive.api.values import (
    TIME_ARGUMENTS,
    comma_separated,
    duration_s,
    object_example,
    time_from_words,
)
from hive.errors import ConfigError

HOST_ARGUMENTS: Final = frozenset({"wait_for_previous"})
"""Gemini CLI adds this scheduling flag to every tool, and forwards it."""
_TIMESTAMP: Final = re.compile(r"\d{9,15}(\.0*)?")
"""Shorter digit strings are ISO 8601, such as 2026 and 20260517."""
_SINGLE_QUOTED: Final = re.compile(r"\[\s*'[^'\\]*'(?:\s*,\s*'[^'\\]*')*\s*\]")
"""A list of texts as Python prints it."""
_OBJECTS: Final = frozenset({"where", "metadata"})
_SEPARATED_LISTS: Final = frozenset(
    {"tags", "kinds", "labels", "actions", "parents", "must_see", "ids"}
)


def conformed(schema: Schema, value: Any, name: str = "") -> Any:
    """The value of an argument in the type of its schema, if it has exactly one such reading."""
    options = _options(schema)
    is_id = "pattern" in options.get("string", ())
    if isinstance(value, list) and len(value) == 1 and is_id:
        value = value[0]
    if isinstance(value, str) and (meant := _from_words(options, value, name)) is not None:
        value = meant
    elif isinstance(value, str) and options:
        is_timestamp = "integer" in options and _TIMESTAMP.fullmatch(value)
        if "string" not in options or is_timestamp:
            value = _decoded(value)
        if isinstance(value, str) and name in _OBJECTS and options.keys() <= {"object", "null"}:
            raise ConfigError(
                f"{name} is not an object", hint=f"give one such as {object_example(value)}"
            )
    if isinstance(value, float) and value.is_integer() and "integer" in options:
        return int(value)
    if type(value) is int and "string" in options and not {"integer", "array"} & options.keys():
        return str(value)
    if type(value) in (dict, int) and options.keys() - {"null"} == {"array"}:
        value = [value]
    if isinstance(value, list) and "array" in options:
        return [conformed(options["array"].get("items", {}), each) for each in value]
    if isinstance(value, dict) and (fields := options.get("object", {}).get("properties")):
        return {
            field: conformed(fields.get(field, {}), each, field)
            for field, each in value.items()
            if field not in fields or not is_absent(fields[field], each)
        }
    return value


def _from_words(options: dict[str, Schema], text: str, name: str) -> Any:
    """The list, choice, time or duration that plain text stands for; None if there is none."""
    if "array" in options and "string" not in options:
        if _SINGLE_QUOTED.fullmatch(text):
            return text.split("'")[1::2]
        if text.lstrip().startswith(("[", "{")) or text == "null":
            return None
        if name in _SEPARATED_LISTS:
            return comma_separated(text)
        return [text.strip()] if text.strip() else []
    if text.strip().lower() in options.get("string", {}).get("enum", ()):
        return text.strip().lower()
    if name.removesuffix("_ms") in TIME_ARGUMENTS:
        return time_from_words(name, text)
    return duration_s(name, text) if name.endswith("_s") else None


def is_absent(schema: Schema, value: Any) -> bool:
    """Whether a null or an empty string can only mean that the argument was left out."""
    options = _options(schema)
    if not options:
        return False
    text = options.get("string")
    is_free_text = text is not None and not ("integer" in options or {"pattern", "enum"} & {*text})
    if value is None or (value == "null" and not is_free_text):
        return "null" not in options or value is not None
    return value == "" and not is_free_text


def without_empty_labels(arguments: dict[str, Any]) -> dict[str, Any]:
    """Drops an empty key and empty tags and kinds, also from the items of a batch."""
    kept = dict(arguments)
    if kept.get("key") in ("", "null"):
        del kept["key"]
    for name in ("tags", "kinds"):
        if isinstance(labels := kept.get(name), list) and "" in labels:
            kept[name] = [label for label in labels if label != ""]
            if not kept[name]:  # in an update, an empty list would clear the tags
                del kept[name]
    if isinstance(items := kept.get("items"), list):
        kept["items"] = [without_empty_labels(x) if isinstance(x, dict) else x for x in items]
    return kept


def is_blank(value: Any) -> bool:
    """Whether a filter's value selects nothing in particular."""
    if isinstance(value, list | dict):
        return all(map(is_blank, value))
    return value is None or (isinstance(value, str) and not value.strip())


def _options(schema: Schema) -> dict[str, Schema]:
    """The schema's alternatives by JSON type; empty if it allows any value."""
    found = {schema["type"]: schema} if "type" in schema else {}
    for member in schema.get("anyOf", ()):
        found = _options(member) | found
    return found


def _decoded(text: str) -> Any:
    try:
        return json.loads(text.lower() if text in ("True", "False") else text)
    except ValueError, RecursionError:
        return text
