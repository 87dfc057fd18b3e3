"""The size limits that every argument has, checked before its type and before any work on it.

An argument that declares a `Range` has that limit instead. Operations apply their own, lower limits
afterwards, such as the 64 KiB of a text. The servers limit the size of a whole request.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any, Final

from hive.api.calls.schema import ECHO_MAX, Invalid, Schema
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.metadata import DEPTH_MAX, METADATA_BYTES_MAX

STRING_LENGTH_MAX: Final = 262_144
ENTRY_COUNT_MAX: Final = 131_072
"""Of one list or object."""
VALUE_COUNT_MAX: Final = 2 * ENTRY_COUNT_MAX
"""Of all lists and objects of a request together."""
ITEM_VALUE_COUNT_MAX: Final = METADATA_BYTES_MAX // 2
"""Each item of a batch may add so many values, which is more than valid metadata can have."""
INTEGER_BITS_MAX: Final = 64
NESTING_MAX: Final = 2 * DEPTH_MAX
"""Leaves room for metadata inside a batch."""
MARK_RUN_MAX: Final = 256
"""Unicode normalisation sorts each run of combining marks in quadratic time."""
SMALL_VALUE_COUNT: Final = 4_096
_MARKS_END: Final = 0x20000
"""The later Unicode planes have no marks that normalisation reorders."""


class TooLarge(Invalid):
    """A value exceeds a default limit."""


def require_bounded(value: object, schema: Schema) -> None:
    """Raises `Invalid` for the first part of a value that exceeds a limit."""
    _require_bounded(value, schema, 0, _Allowance(VALUE_COUNT_MAX))


@dataclass(slots=True)
class _Allowance:
    """How many more values the request may have."""

    count: int


def _require_bounded(value: object, schema: Schema, depth: int, left: _Allowance) -> None:
    if value is None or (isinstance(value, str) and len(value) <= MARK_RUN_MAX):
        return
    if isinstance(value, int | float):
        if schema and isinstance(value, int) and value.bit_length() > INTEGER_BITS_MAX:
            raise Invalid("is out of range", f"use at most {INTEGER_BITS_MAX} bits")
        return
    for option in schema.get("anyOf", ()):
        schema = schema | option
    if isinstance(value, str):
        _require_bounded_text(value, schema)
    elif isinstance(value, list | tuple | Mapping):
        _require_bounded_entries(value, schema, depth, left)


def _require_bounded_entries(value: Any, schema: Schema, depth: int, left: _Allowance) -> None:
    if depth == NESTING_MAX:
        raise Invalid(f"is nested more than {DEPTH_MAX} deep", "flatten it")
    if len(value) > schema.get("maxItems", ENTRY_COUNT_MAX):
        if "maxItems" in schema:
            return  # the type check reports the declared range
        problem = f"has {len(value)} entries; the limit is {ENTRY_COUNT_MAX}"
        raise TooLarge(problem, "split it over several calls")
    left.count -= len(value)
    if left.count < 0:
        problem = f"brings the request to more than {VALUE_COUNT_MAX} values"
        raise Invalid(problem, "split it over several calls")
    fields, item = schema.get("properties", {}), schema.get("items", {})
    is_batch = "properties" in item
    entries: Iterable[Any] = value.items() if isinstance(value, Mapping) else enumerate(value)
    for name, each in entries:
        if isinstance(name, str) and len(name) > STRING_LENGTH_MAX:
            raise TooLarge(f"has a key of more than {STRING_LENGTH_MAX} characters", "shorten it")
        before = left.count
        try:
            _require_bounded(each, fields.get(name, item), depth + 1, left)
        except Invalid as invalid:
            invalid.path = (name if isinstance(name, int) else str(name)[:ECHO_MAX], *invalid.path)
            raise
        if is_batch:
            left.count = min(before, left.count + ITEM_VALUE_COUNT_MAX)


def _require_bounded_text(text: str, schema: Schema) -> None:
    if len(text) > STRING_LENGTH_MAX and "maxLength" not in schema:
        raise TooLarge(
            f"has {len(text)} characters; no argument may have more than {STRING_LENGTH_MAX}",
            "shorten it, or split a long text with `hive import`",
        )
    # Free-form JSON has no schema, and is not normalised.
    if schema and has_unordered_marks(text):
        problem = f"has more than {MARK_RUN_MAX} unordered combining marks in a row"
        raise Invalid(problem, "remove them, or normalise the text to NFKC first")


def has_unordered_marks(text: str) -> bool:
    """Whether it has a run of more than `MARK_RUN_MAX` that normalisation would have to sort."""
    if text.isascii() or not any(map(_is_mark, text[::MARK_RUN_MAX])):
        return False
    runs = _long_mark_runs().finditer(text)
    return not all(unicodedata.is_normalized("NFKD", run[0]) for run in runs)


def _is_mark(character: str) -> bool:
    return bool(unicodedata.combining(unicodedata.normalize("NFKD", character)[0]))


@cache
def _long_mark_runs() -> re.Pattern[str]:
    mark = f"[{''.join(filter(_is_mark, map(chr, range(_MARKS_END))))}]"
    return re.compile(f"(?<!{mark}){mark}{{{MARK_RUN_MAX + 1},}}")


def is_small(arguments: object) -> bool:
    """Whether a request can be validated on the event loop, in a few milliseconds."""
    waiting, room = [arguments], SMALL_VALUE_COUNT
    while waiting and room >= 0:
        value = waiting.pop()
        if isinstance(value, str):
            room -= 0 if value.isascii() else len(value) // 16
        elif isinstance(value, dict | list | tuple) and (room := room - len(value)) >= 0:
            waiting += value.values() if isinstance(value, dict) else value
    return room >= 0
