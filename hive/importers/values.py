"""Converts the values of JSON fields, table cells and front matter."""

from __future__ import annotations

import json
import re
import unicodedata
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from hive.errors import ConfigError
from hive.importers.dates import MISSING, DateReader
from hive.importers.json_values import decoded_size
from hive.importers.text import require_ordered_marks

_SPLIT_COUNT_MAX: Final = 65_536
"""Far more tags than a memory can have."""
_TYPE_NAMES: Final[dict[type, str]] = {str: "text", list: "an array", dict: "an object"}


def typed[T](value: object, kind: type[T], name: str) -> T:
    """The value, which must be a `str`, `list` or `dict`; an empty one for null."""
    if value is None:
        return kind()
    if not isinstance(value, kind):
        raise ConfigError(f"`{name}` must be {_TYPE_NAMES[kind]}", hint="correct it or remove it")
    if isinstance(value, str):
        require_ordered_marks(value)
    return value


def member[T](record: Mapping[str, Any], key: str, kind: type[T]) -> T:
    return typed(record.get(key), kind, key)


def objects(record: Mapping[str, Any], key: str) -> list[dict[str, Any]]:
    """A member that is an array of objects."""
    return [typed(each, dict, f"{key}[]") for each in member(record, key, list)]


def is_missing(value: object) -> bool:
    return value is None or (
        isinstance(value, str | float) and f"{value}".strip().lower() in MISSING
    )


def time_of(value: object, name: str, dates: DateReader | None = None) -> int:
    """Unix milliseconds at the start of a date; 0 if it is absent."""
    period = (dates or DateReader()).period(value, name)
    if period and period.start_ms < 0:
        raise ConfigError(
            f"`{name}` ({value}) is not between 1970 and 9999", hint="put the date in the text"
        )
    return period.start_ms if period else 0


def number_of(value: object, name: str, high: int) -> float:
    require_ordered_marks(str(value))
    text = unicodedata.normalize("NFKC", str(value)).strip().replace(",", ".")
    with suppress(ValueError):
        number = float(text.removesuffix("%")) / (100 if text.endswith("%") else 1)
        if 0 <= number <= high:
            return number
    raise ConfigError(f"`{name}` must be a number from 0 to {high}", hint="correct it or remove it")


def nested(value: object) -> object:
    """The array or object in a cell that holds JSON; any other value as it is."""
    if isinstance(value, str) and value.startswith(("[", "{")):
        with suppress(ValueError, RecursionError):
            decoded_size(value)
            return json.loads(value)
    return value


def tags_of(value: object) -> list[str]:
    """Tags from an array, or from text separated by commas, semicolons or bars."""
    value = nested(value)
    if isinstance(value, str):
        parts = re.split("[,;|]", value, maxsplit=_SPLIT_COUNT_MAX)
        return [tag for each in parts if (tag := each.strip().strip("[]'"))]
    return [typed(tag, str, "tags[]") for tag in typed(value, list, "tags") if tag != ""]
