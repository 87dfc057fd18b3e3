"""The date reader of every importer: ISO 8601, Unix times, and what spreadsheets write."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime
from functools import cached_property
from typing import Final, NamedTuple

from hive.errors import ConfigError
from hive.graph.model import OPEN_END, parse_time

MISSING: Final = ("", "-", "null", "none", "n/a", "na", "nan", "nat", "\\n")
"""How databases and spreadsheets write an absent date or number."""
SECONDS_MAX: Final = 10**11
"""A larger timestamp is in milliseconds."""

_DAY_MS: Final = 86_400_000
_DATE_FORMATS: Final = ("%Y/%m/%d", "%d.%m.%Y", "%d %b %Y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y")
_TIME_FORMATS: Final = ("", " %H:%M", " %H:%M:%S", " %I:%M %p", " %I:%M:%S %p")
_SLASH_DATE: Final = re.compile(r"\b(\d\d?)\\?/(\d\d?)\\?/(\d{4})\b")  # JSON may escape a slash
_YEAR_OR_MONTH: Final = re.compile(
    r"(\d{1,4}|\d{3}#|\d\d##)(?:\.0|-(\d\d|##)(?:-(?:00|##)(?:T00:00:00Z)?)?)?", re.ASCII
)
"""Also `1998-##-##` (YAGO), `1998-00-00T00:00:00Z` (Wikidata) and `1998.0` (pandas)."""


class Period(NamedTuple):
    """The year, month, day or instant that a date names. It excludes its end."""

    start_ms: int
    end_ms: int


class DateReader:
    """Reads the dates of one file, whose text decides whether `01/02/2026` is day first."""

    def __init__(self, text: str = "") -> None:
        self._text = text

    def period(self, value: object, name: str) -> Period | None:
        """None for an absent date; raises `ConfigError` for one that is invalid or ambiguous."""
        text = str(value).strip().removesuffix(" UTC")
        if text.lower() in (*MISSING, "0", "0.0", "false", "####-##-##"):
            return None
        is_ms = name.lower().endswith("ms") and text.isdecimal() and len(text) < 20
        if is_ms or re.fullmatch(r"\d{9,19}(\.\d+)?", text):
            at_ms = round(float(text) * (1 if is_ms or float(text) > SECONDS_MAX else 1_000))
            return Period(parse_time(at_ms, name), at_ms + 1)
        text = re.sub(r"^\+0*(?=\d{4}-)", "", text)
        if found := _YEAR_OR_MONTH.fullmatch(text):
            return _year_or_month(found[1], found[2], name)
        if _SLASH_DATE.match(text):
            text = _SLASH_DATE.sub(self._year_first(text, name), text)
        at_ms = parse_time(iso_date(text), name)
        is_day = at_ms % _DAY_MS == 0 and (":" not in text or text.endswith("T00:00:00Z"))
        return Period(at_ms, at_ms + (_DAY_MS if is_day else 1))

    def _year_first(self, text: str, name: str) -> str:
        """The replacement that reorders a slashed date."""
        first, second = map(int, re.findall(r"\d+", text)[:2])
        if first > 12 or first == second:
            return r"\3/\2/\1"
        if second > 12:
            return r"\3/\1/\2"
        if self._is_day_first is None:
            raise ConfigError(
                f"{name} {text[:60]!r} is ambiguous: the file does not show if the day is first",
                hint="use ISO 8601, such as 2026-05-17",
            )
        return r"\3/\2/\1" if self._is_day_first else r"\3/\1/\2"

    @cached_property
    def _is_day_first(self) -> bool | None:
        orders = {
            int(date[1]) > 12
            for date in _SLASH_DATE.finditer(self._text)
            if (int(date[1]) > 12) != (int(date[2]) > 12)
        }
        return orders.pop() if len(orders) == 1 else None


def _year_or_month(year: str, month: str | None, name: str) -> Period:
    first, last = int(year.replace("#", "0")), int(year.replace("#", "9"))
    if month in (None, "00", "##") or first != last:
        start, end = (first, 1), (last + 1, 1)
    else:
        number = int(month or 0)
        start, end = (first, number), (first + number // 12, number % 12 + 1)
    start_ms = parse_time("{:04}-{:02}".format(*start), name)
    end_ms = OPEN_END if end[0] > 9_999 else parse_time("{:04}-{:02}".format(*end), name)
    return Period(start_ms, end_ms)


def iso_date(text: str) -> str:
    """Converts the unambiguous date formats of spreadsheets, and leaves any other text as it is."""
    for date in () if text.isdigit() or text[4:5] == "-" else _DATE_FORMATS:
        for time in _TIME_FORMATS:
            with suppress(ValueError):
                return datetime.strptime(text, date + time).isoformat()
    return text
