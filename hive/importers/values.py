"""Converts the values of JSON fields, table cells and front matter."""

from __future__ import annotations

import json
import re
import unicodedata
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any, Final, TypeVar

from hive.api.arguments import TIME_MS_MAX
from hive.errors import ConfigError
from hive.graph.model import parse_time

T = TypeVar("T")

MISSING: Final = ("", "-", "null", "none", "n/a", "na", "nan", "nat", "\\n")
"""How databases and spreadsheets write an absent date or number."""
SECONDS_MAX: Final = 10**11
"""A larger timestamp is in milliseconds."""
_DATE_FORMATS: Final = ("%Y/%m/%d", "%d.%m.%Y", "%d %b %Y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y")
_TYPE_NAMES: Final[dict[type, str]] = {str: "text", list: "an array", dict: "an object"}


def typed(value: object, kind: type[T], name: str) -> T:
    """The value, which must be a `str`, `list` or `dict`; an empty one for null."""
    if value is None:
        return kind()
    if not isinstance(value, kind):
        raise ConfigError(f"`{name}` must be {_TYPE_NAMES[kind]}", hint="correct it or remove it")
    return value


def member(record: Mapping[str, Any], key: str, kind: type[T]) -> T:
    return typed(record.get(key), kind, key)


def objects(record: Mapping[str, Any], key: str) -> list[dict[str, Any]]:
    """A member that is an array of objects."""
    return [typed(each, dict, f"{key}[]") for each in member(record, key, list)]


def is_missing(value: object) -> bool:
    return value is None or (
        isinstance(value, str | float) and f"{value}".strip().lower() in MISSING
    )


def iso_date(text: str) -> str:
    """Converts the unambiguous date formats of spreadsheets, and leaves any other text as it is."""
    for date in () if text.isdigit() or text[4:5] == "-" else _DATE_FORMATS:
        for time in ("", " %H:%M", " %H:%M:%S"):
            with suppress(ValueError):
                return datetime.strptime(text, date + time).isoformat()
    return text


def time_of(value: object, name: str) -> int:
    """Unix milliseconds from a date or a timestamp in seconds or milliseconds; 0 if absent."""
    if is_missing(value) or value in (0, "0"):
        return 0
    text = str(value).strip()
    is_ms = name.lower().endswith("ms") and text.isdecimal() and len(text) < 20
    if is_ms or re.fullmatch(r"\d{9,19}(\.\d+)?", text):
        found = round(float(text) * (1 if is_ms or float(text) > SECONDS_MAX else 1_000))
    else:
        found = parse_time(iso_date(text.removesuffix(" UTC")), name)
    if not 0 <= found <= TIME_MS_MAX:
        raise ConfigError(
            f"`{name}` ({text}) is not between 1970 and 9999", hint="put the date in the text"
        )
    return found


def number_of(value: object, name: str, high: int) -> float:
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
            return json.loads(value)
    return value


def tags_of(value: object) -> list[str]:
    """Tags from an array, or from text separated by commas, semicolons or bars."""
    value = nested(value)
    if isinstance(value, str):
        return [tag for each in re.split("[,;|]", value) if (tag := each.strip().strip("[]'"))]
    return [typed(tag, str, "tags[]") for tag in typed(value, list, "tags")]
