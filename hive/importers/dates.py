"""The date reader of every importer: ISO 8601, Unix times, and what spreadsheets write.

A value is read only if all of it has a known form. Lenient parsers find a date in nearly any text:
dateutil reads `15-17 Jan 2026` as 20:26 on 17 January 2015, and dateparser as one day.
"""

from __future__ import annotations

import re
import unicodedata
from collections import defaultdict
from functools import cached_property, lru_cache
from typing import Final, NamedTuple

from hive.errors import ConfigError
from hive.graph.model import DATE_WITH_ZONE, OPEN_END, parse_time

MISSING: Final = ("", "-", "null", "none", "n/a", "na", "nan", "nat", "\\n")
"""How databases and spreadsheets write an absent date or number."""
SECONDS_MAX: Final = 10**11
"""A larger timestamp is in milliseconds."""
ORDERS: Final = ("dmy", "mdy", "ymd")
LENGTH_MAX: Final = 100
CENTURY_PIVOT: Final = 69
"""As in POSIX, the years 69 to 99 are in the twentieth century."""

_DAY_MS: Final = 86_400_000
_MONTHS: Final = (
    "january januar jänner janvier enero gennaio janeiro januari",
    "february februar février febrero febbraio fevereiro februari",
    "march märz mrz mars marzo março maart mrt",
    "april avril abril aprile",
    "may mai mayo maggio maio mei",
    "june juni juin junio giugno junho",
    "july juli juillet julio luglio julho",
    "august août agosto augustus",
    "september septembre septiembre settembre setembro",
    "october oktober octobre octubre ottobre outubro",
    "november novembre noviembre novembro",
    "december dezember décembre diciembre dicembre dezembro",
)
_ZONES: Final = {"z": 0, "utc": 0, "gmt": 0, "cet": 1, "cest": 2, "est": -5, "edt": -4}
_ZONES.update({"cdt": -5, "mst": -7, "mdt": -6, "pst": -8, "pdt": -7})
"""Hours from UTC. Others, such as CST and IST, have several meanings."""
_PREFIX: Final = r"@?(?:[^\W\d]{2,10}\.?,? )??"
"""Notion's sign, and a weekday."""
_TIME: Final = (
    r"(?:(?:t|,? (?:at )?)(?P<hour>\d\d?)"
    r"(?::(?P<minute>\d\d)(?P<second>:\d\d(?:\.\d+)?)?|(?= ?[ap]))"
    r"(?: ?(?P<half>[ap])\.?m\.?)? ?\(?(?P<zone>[a-z]{1,4})?"
    r"(?:(?P<offset>[+-]\d\d??):?(?P<offset_minute>\d\d)?)?\)?(?: \([a-z ]+\))?)?"
)
_DAY: Final = r"(?P<day>\d\d?)(?:st|nd|rd|th|er)?"
_NAME: Final = r"(?P<name>[^\W\d]{3,10})\.?"
_YEAR: Final = r"(?P<year>\d{4}|\d\d)"
_FORMS: Final = (
    r"(?P<year>\d{4}) ?[-/.年년] ?(?P<month>\d\d?) ?[-/.月월] ?(?P<day>\d\d?)[.日일]?",
    rf"(?P<first>\d\d?)(?P<separator>[-/.]) ?(?P<next>\d\d?)(?P=separator) ?{_YEAR}",
    rf"{_DAY}\.?[-/ ]?(?:of |de )?{_NAME},?[-/ ]?(?:de )?{_YEAR}",
    rf"{_NAME}[-/ ]{_DAY}(?:, ?|[-/ ]){_YEAR}",
    rf"(?P<year>\d{{4}})[-/ ]{_NAME}[-/ ]{_DAY}",
)
_REWRITTEN: Final = (
    (r"^((?:[a-z]{3} )?[a-z]{3} \d\d?) (\d\d:\d\d:\d\d(?: [a-z]+)?) (\d{4})", r"\1 \3 \2"),
    (r"^(\d\d/[a-z]{3}/\d{4}):", r"\1 "),
    (r"^(\d{4}):(\d\d):(\d\d) ", r"\1-\2-\3 "),
)
"""Turns the dates of `date` and git, of web server logs and of Exif into one of those forms."""
_NAMED_MONTH: Final = rf"{_NAME}[-/ ](?:de )?(?P<year>\d{{4}})"
_DOTTED_DATE: Final = re.compile(
    r"(?<![\w.])(?!\d\.\d\d\.\d\d(?!\d))(\d\d?)\. ?(\d\d?)\. ?(?:\d{4}|\d\d)(?!\.?\d)"
)
"""It leaves out `1.13.10`, which is more often a version."""
_NUMERIC_DATE: Final = re.compile(
    r"(?<![\w/.-])(\d\d?)(\\?/|-)(\d\d?)\2(\d{4}|\d\d)(?![\d/-])"  # JSON may escape a slash
)
_YEAR_OR_MONTH: Final = re.compile(
    r"(\d{1,4}|\d{3}#|\d\d##)(?:\.0|-(\d\d|##)(?:-(?:00|##)(?:T00:00:00Z)?)?)?", re.ASCII
)
"""Also `1998-##-##` (YAGO), `1998-00-00T00:00:00Z` (Wikidata) and `1998.0` (pandas)."""
_COMPACT: Final = re.compile(
    r"(?:19|2[01])\d\d(?:\d{10}(?:\.\d+)?Z?|(?:0[1-9]|1[0-2])(?:0[1-9]|[12]\d|3[01])"
    r"(?:[01]\d|2[0-3])[0-5]\d)",
    re.ASCII,
)
"""`YYYYMMDDhhmmss`, or a valid `YYYYMMDDhhmm`. As milliseconds, they are after 2570 or in 1976."""


class AmbiguousDate(ConfigError):
    """A date can mean several days."""


class Period(NamedTuple):
    """The year, month, day or instant that a date names. It excludes its end."""

    start_ms: int
    end_ms: int


class DateReader:
    """Reads the dates of one file, whose text decides whether `01/02/2026` is day first.

    The user's `order`, one of `ORDERS`, comes before the text. With `assumes_day_first`, an
    unsettled date with dots has its day first, and `assumed` keeps the error instead.
    """

    def __init__(
        self, text: str = "", order: str | None = None, *, assumes_day_first: bool = False
    ) -> None:
        self._text = text
        self._order = order
        self._assumes_day_first = assumes_day_first
        self.assumed: AmbiguousDate | None = None
        self.is_corrected = False
        """Whether it has read a date that `formats.legacy.MisreadingDateReader` reads otherwise."""

    def period(self, value: object, name: str) -> Period | None:
        """None for an absent date; raises `ConfigError` for one that is invalid or ambiguous."""
        text = str(value).strip().removesuffix(" UTC")
        if text.lower() in (*MISSING, "0", "0.0", "false", "####-##-##"):
            return None
        is_ms = name.lower().endswith("ms") and text.isdecimal() and len(text) < 20
        text = text if is_ms else self.with_time_separator(text)
        if is_ms or re.fullmatch(r"\d{9,19}(\.\d+)?", text):
            at_ms = round(float(text) * (1 if is_ms or float(text) > SECONDS_MAX else 1_000))
            return Period(parse_time(at_ms, name), at_ms + 1)
        text = re.sub(r"^\+0*(?=\d{4}-)", "", text)
        if found := _YEAR_OR_MONTH.fullmatch(text):
            return _year_or_month(found[1], found[2], name)
        try:
            at_ms = parse_time(text, name)
        except ConfigError:
            iso = self.as_iso(text, name)
            if found := _YEAR_OR_MONTH.fullmatch(iso):
                return _year_or_month(found[1], found[2], name)
            at_ms = parse_time(iso, name)
        is_day = at_ms % _DAY_MS == 0 and (":" not in text or text.endswith("T00:00:00Z"))
        return Period(at_ms, at_ms + (_DAY_MS if is_day or DATE_WITH_ZONE.fullmatch(text) else 1))

    def with_time_separator(self, text: str) -> str:
        """Keeps a compact timestamp from being read as a Unix time."""
        is_compact = bool(_COMPACT.fullmatch(text))
        self.is_corrected |= is_compact or bool(DATE_WITH_ZONE.fullmatch(text))
        return f"{text[:8]}T{text[8:]}" if is_compact else text

    def as_iso(self, text: str, name: str) -> str:
        """The date in ISO 8601, or the same text if it has no known form."""
        if len(text) > LENGTH_MAX:
            return text
        plain = " ".join(unicodedata.normalize("NFKC", text).lower().split())
        if (found := re.fullmatch(_NAMED_MONTH, plain)) and (month := _month_of(found["name"])):
            return f"{found['year']}-{month:02}"
        for pattern, replacement in _REWRITTEN:
            plain = re.sub(pattern, replacement, plain)
        for form in _FORMS:
            if not (found := re.fullmatch(_PREFIX + form + _TIME, plain)):
                continue
            parts = found.groupdict()
            if parts.get("separator"):
                parts |= self._ordered(parts, f"{name} {text!r}")
            month = _month_of(parts["name"]) if "name" in parts else int(parts["month"])
            year = int(parts["year"])
            if len(parts["year"]) <= 2:
                year += 1_900 if year >= CENTURY_PIVOT else 2_000
            if month and (time := _iso_time(parts)) is not None:
                return f"{year:04}-{month:02}-{int(parts['day']):02}{time}"
        return text

    def _ordered(self, parts: dict[str, str], described: str) -> dict[str, str]:
        """The year, month and day among three numbers."""
        numbers = parts["first"], parts["next"], parts["year"]
        first, second = int(parts["first"]), int(parts["next"])
        is_short = len(parts["year"]) == 2
        if self._order and (is_short or self._order != "ymd"):
            order = self._order
        elif first > 31:
            order = "ymd"
        elif second > 12:
            order = "mdy"
        elif first > 12 or first == second:
            order = "dmy"
        else:
            order = self._order_in_file(parts["separator"], described, is_short=is_short)
        fields = {"d": "day", "m": "month", "y": "year"}
        return {fields[letter]: number for letter, number in zip(order, numbers, strict=True)}

    def _order_in_file(self, separator: str, described: str, *, is_short: bool) -> str:
        if separator == ".":
            orders = self._dotted_orders
        else:
            orders = self._orders.get((separator, is_short)) or set().union(*self._orders.values())
        if len(orders) == 1:
            return min(orders)
        error = AmbiguousDate(
            f"{described} is ambiguous: the file does not show if the day is first",
            hint="pass `--date-order dmy` if it is, or else `--date-order mdy`",
        )
        if separator != "." or not self._assumes_day_first:
            raise error
        self.assumed = self.assumed or error
        return "dmy"

    @cached_property
    def _orders(self) -> dict[tuple[str, bool], set[str]]:
        """What the file's clear dates show, by their separator and whether the year is short."""
        orders = defaultdict(set)
        for date in _NUMERIC_DATE.finditer(self._text):
            if order := _clear_order(int(date[1]), int(date[3])):
                orders[date[2][-1], len(date[4]) == 2].add(order)
        return dict(orders)

    @cached_property
    def _dotted_orders(self) -> set[str]:
        dates = _DOTTED_DATE.finditer(self._text)
        return {_clear_order(int(date[1]), int(date[2])) for date in dates} - {""}


def _clear_order(first: int, second: int) -> str:
    """Empty unless exactly one of the numbers can be the month."""
    low, high = sorted((first, second))
    if not 1 <= low <= 12 < high <= 31:
        return ""
    return "dmy" if first > 12 else "mdy"


@lru_cache(maxsize=256)
def _month_of(name: str) -> int:
    """Its number; 0 unless the name, or this start of it, belongs to exactly one month."""
    numbers = [at for at, names in enumerate(_MONTHS, 1) if f" {name}" in f" {names}"]
    return numbers[0] if len(numbers) == 1 else 0


def _iso_time(parts: dict[str, str]) -> str | None:
    """Empty without a time. None if it is invalid, or its zone is unknown."""
    if not parts["hour"]:
        return ""
    hour = int(parts["hour"])
    zone = _ZONES.get(parts["zone"] or "z")
    if zone is None or (hour > 12 if parts["half"] else not parts["minute"]):
        return None
    if parts["half"]:
        hour = hour % 12 + 12 * (parts["half"] == "p")
    offset = parts["offset"] or f"{zone:+}"
    time = f"T{hour:02}:{parts['minute'] or '00'}{parts['second'] or ''}"
    return f"{time}{offset[0]}{offset[1:]:0>2}:{parts['offset_minute'] or '00'}"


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
