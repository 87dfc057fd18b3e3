"""Shortens an argument's JSON Schema for `tools/list`.

A listed schema accepts at least what the declared one does. The operation validates each call
against its declaration, so a bound that is left out here is still enforced.

Lengths and patterns are left out because llama.cpp compiles them into repetitions of a grammar.
It refuses 2,000 repetitions or more, and then drops the grammar of every tool.
"""

from __future__ import annotations

from typing import Final

from hive.api.calls.schema import Schema

MAXIMUM_MAX: Final = 1_000
"""A range is listed only up to this maximum. A model does not exceed a larger one by accident."""
_REPETITIONS: Final = frozenset({"minItems", "maxItems", "minLength", "maxLength", "pattern"})


def shortened(schema: Schema, *, keeps_range: bool = False) -> Schema:
    """The schema without lengths, patterns, wide ranges and empty defaults, and with flat unions.

    For example, `anyOf` a string of at most 1,024 characters or null becomes the `type`
    `["string", "null"]`.
    """
    omitted = set(_REPETITIONS)
    if schema.get("maximum", 0) > MAXIMUM_MAX and not keeps_range:
        omitted |= {"minimum", "maximum"}
    if not schema.get("default"):
        omitted.add("default")
    if schema.get("additionalProperties") is True:
        omitted.add("additionalProperties")
    short = {keyword: value for keyword, value in schema.items() if keyword not in omitted}
    if "items" in short:
        short["items"] = _without_description(shortened(short["items"]))
    if "properties" in short:
        short["properties"] = {name: shortened(x) for name, x in short["properties"].items()}
    if "anyOf" in short:
        options = [shortened(option, keeps_range=keeps_range) for option in short.pop("anyOf")]
        return _union(options) | short
    return short


def described(schema: Schema, description: str) -> Schema:
    """The schema with another description, or with none for ""."""
    return schema | {"description": description} if description else _without_description(schema)


def with_open_objects(schema: Schema) -> Schema:
    """A schema whose nested objects do not list their keys, because another argument does."""
    left_out = ("properties", "required", "additionalProperties")
    found = {keyword: value for keyword, value in schema.items() if keyword not in left_out}
    if "items" in found:
        found["items"] = with_open_objects(found["items"])
    if "anyOf" in found:
        found["anyOf"] = list(map(with_open_objects, found["anyOf"]))
    return found


def _without_description(schema: Schema) -> Schema:
    return {keyword: value for keyword, value in schema.items() if keyword != "description"}


def _union(options: list[Schema]) -> Schema:
    """One schema with a list of types, if each of its other keywords applies to only one type."""
    if any("type" not in option or "enum" in option for option in options):
        return {"anyOf": options}
    types = [name for option in options for name in _types_of(option)]
    kinds = [name.replace("integer", "number") for name in types if name != "null"]
    if len(kinds) != len(set(kinds)):
        return {"anyOf": options}
    merged = {keyword: value for option in options for keyword, value in option.items()}
    return merged | {"type": list(dict.fromkeys(types))}


def _types_of(schema: Schema) -> list[str]:
    return schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
