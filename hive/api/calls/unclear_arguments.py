"""Refuses arguments that probably come from an unset variable, or that have the wrong unit.

`Api.call` runs this check for every operation and interface:

| In | Refused |
|---|---|
| A read or a forget | An empty source, author, organisation, key or tag |
| A forget by filter | Also every other empty filter, every null, and a year without a month |
| A write | An empty key or tag, and a time in Unix seconds |

A forget is stricter than a read, but never reads a filter differently: see `filters.parse_filter`.
`hive.api.memories.scoping` checks `scope_id`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from hive.api.calls.arguments import Filters
from hive.api.calls.operation import Operation
from hive.api.calls.schema import ECHO_MAX
from hive.api.calls.times import require_milliseconds
from hive.errors import ConfigError

_NEVER_EMPTY: Final = ("source", "author", "reader", "org", "key")
_ERASING_FILTERS: Final = (*Filters.__annotations__, "prefix", "namespace", "scope_id", "contains")
_FILTER_TIMES: Final = ("since", "until", "valid_at", "as_of")
_FIELD_TIMES: Final = ("valid_from_ms", "valid_until_ms", "created_at_ms")
_NUMBER: Final = re.compile(r"\s*\+?\d{1,10}(\.\d*)?\s*")
_YEAR: Final = re.compile(r"\s*\d{4}\s*")
_BASIC_DATE: Final = re.compile(r"\s*(19|20)\d\d(0[1-9]|1[0-2])[0-3]\d\s*")
"""ISO 8601 without hyphens, such as 20260517."""
_EMPTY_HINT: Final = "check for an unset variable; give it a value, or leave it out"


def require_clear(operation: Operation, arguments: Mapping[str, Any]) -> None:
    """Raises `ConfigError` for arguments of the right types that the table above lists."""
    if operation.name == "forget_matching":
        _require_clear_erasure(arguments)
    if operation.selects:
        _require_no_empty(arguments, _NEVER_EMPTY)
    elif operation.is_write:
        _require_clear_fields(arguments)
        for position, item in enumerate(arguments.get("items", ())):
            try:
                _require_clear_fields(item)
            except ConfigError as error:
                raise ConfigError(f"item {position}: {error}", hint=error.hint) from None


def is_null_refused(operation: Operation, argument: str) -> bool:
    """Whether the operation refuses null for this argument, even if its type allows it."""
    if argument == "scope_id" and (operation.selects or operation.confines_ids):
        return True
    return operation.name == "forget_matching" and argument in _ERASING_FILTERS


def require_clear_times(operation: Operation, arguments: Mapping[str, Any]) -> None:
    """Explains Unix seconds in a float or a text, which would fail without the likely cause."""
    for name in _FILTER_TIMES if operation.selects else ():
        value = arguments.get(name)
        if isinstance(value, float):
            require_milliseconds(value, name)
        elif isinstance(value, str) and _NUMBER.fullmatch(value):
            is_year = _YEAR.fullmatch(value) and not operation.destructive
            if not (is_year or _BASIC_DATE.fullmatch(value)):
                require_milliseconds(float(value), name)


def _require_no_empty(arguments: Mapping[str, Any], names: tuple[str, ...]) -> None:
    for name in names:
        if arguments.get(name) == "":
            raise ConfigError(f"`{name}` is empty", hint=_EMPTY_HINT)
    if "" in arguments.get("tags", ()):
        raise ConfigError("a tag is empty", hint=_EMPTY_HINT)


def _require_clear_fields(fields: Mapping[str, Any]) -> None:
    _require_no_empty(fields, ("key",))
    for name in _FIELD_TIMES:
        if isinstance(value := fields.get(name), int):
            require_milliseconds(value, name)


def _require_clear_erasure(arguments: Mapping[str, Any]) -> None:
    """A read ignores these values. A forget that did so would erase more than was meant."""
    for name in filter(arguments.__contains__, _ERASING_FILTERS):
        value = arguments[name]
        is_blank = name == "contains" and isinstance(value, str) and not value.strip()
        has_empty_item = isinstance(value, list | tuple) and "" in value
        if value is None or value in ("", [], (), {}) or is_blank or has_empty_item:
            raise ConfigError(
                f"the filter `{name}` is {'null' if value is None else 'empty'}; "
                "nothing was erased",
                hint=_EMPTY_HINT,
            )
    _require_clear_where(arguments.get("where", {}))


def _require_clear_where(where: object, field: str = "") -> None:
    """Only `{"$eq": null}` has a null that was surely meant."""
    if where is None:
        raise ConfigError(
            f"`where` has null for {field[:ECHO_MAX]!r}; nothing was erased",
            hint="check for an unset variable. To select the memories without that field, write "
            f'{{"{field[:ECHO_MAX]}": {{"$eq": null}}}}',
        )
    if isinstance(where, list | tuple):
        for part in where:
            _require_clear_where(part, field)
    elif isinstance(where, Mapping):
        for name, wanted in where.items():
            if name == "$nin" and wanted in ([], ()):
                raise ConfigError(
                    "the list of `$nin` is empty, so it excludes nothing; nothing was erased",
                    hint=_EMPTY_HINT,
                )
            if name != "$eq":
                inner = field if name.startswith("$") else f"{field}.{name}".removeprefix(".")
                _require_clear_where(wanted, inner)
