"""Adds to the operations' JSON Schemas what generators of clients need to know.

- Without a `format`, they choose 32 bits, which hold neither a time nor an exact score.
- A Go client sends null for each unset field that allows it, unless the field has `x-omitempty`.
  In an update, that null would clear the field.
- An annotation allows null in some arguments only so that the refusal can give a better message.
"""

from __future__ import annotations

from typing import Final

from hive.api.calls.operation import Operation
from hive.api.calls.schema import Schema
from hive.api.calls.unclear_arguments import is_null_refused

_FORMATS: Final = {"integer": "int64", "number": "double"}


def request_schema(operation: Operation) -> Schema:
    """The arguments, with null only where the operation accepts it."""
    schema = operation.request_schema
    fields = {
        name: _without_null(field) if is_null_refused(operation, name) else field
        for name, field in schema["properties"].items()
    }
    return with_hints(schema | {"properties": fields})


def with_hints(schema: Schema) -> Schema:
    """A copy that has `format` and `x-omitempty` at every depth."""
    hinted = dict(schema)
    if schema.get("type") in _FORMATS:
        hinted["format"] = _FORMATS[schema["type"]]
    for keyword in ("items", "additionalProperties"):
        if isinstance(schema.get(keyword), dict):
            hinted[keyword] = with_hints(schema[keyword])
    if "anyOf" in schema:
        hinted["anyOf"] = [with_hints(option) for option in schema["anyOf"]]
    if "properties" in schema:
        fields = {name: with_hints(field) for name, field in schema["properties"].items()}
        for name, field in fields.items():
            if name not in schema["required"] and _allows_null(field):
                field["x-omitempty"] = True
        hinted["properties"] = fields
    return hinted


def _without_null(schema: Schema) -> Schema:
    """The same schema without its null alternative."""
    if not _allows_null(schema):
        return schema
    rest = {keyword: value for keyword, value in schema.items() if keyword != "anyOf"}
    options = [_without_null(option) for option in schema["anyOf"] if option.get("type") != "null"]
    return (options[0] if len(options) == 1 else {"anyOf": options}) | rest


def _allows_null(schema: Schema) -> bool:
    options = schema.get("anyOf", ())
    return any(option.get("type") == "null" or _allows_null(option) for option in options)
