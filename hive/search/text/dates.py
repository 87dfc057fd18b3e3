"""Reads the dates in an English question, and whether it asks about the past. Days are UTC."""

from __future__ import annotations

import calendar
import re
from collections.abc import Callable, Sequence
from datetime import date, timedelta
from enum import IntEnum
from functools import lru_cache
from typing import Final, NamedTuple

DAY_MS: Final = 86_400_000
PERIOD_COUNT_MAX: Final = 4
READ_CHARACTERS_MAX: Final = 2_048

_EPOCH: Final = date(1970, 1, 1)
_MONTHS: Final = "jan feb mar apr may jun jul aug sep oct nov dec".split()  # noqa: SIM905
_WEEKDAYS: Final = "monday tuesday wednesday thursday friday saturday sunday".split()  # noqa: SIM905
_COUNTS: Final = "zero one two three four five six seven eight nine ten eleven twelve".split()  # noqa: SIM905
_MONTH: Final = (
    r"(?P<month>jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?"
    r"|sep(?:t|tember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)\b"
)
_DAY: Final = r"(?P<day>\d\d?)(?:st|nd|rd|th)?"
_YEAR: Final = r"(?P<year>(?:19|20)\d\d)"
_AND_YEAR: Final = rf"\.?(?:, ?| of | ){_YEAR}"
_UNIT: Final = "(?P<unit>day|weekend|week|month|year)"
_COUNT: Final = rf"(?P<count>\d{{1,3}}|a|{'|'.join(_COUNTS)})"
_AFTER_PREPOSITION: Final = "(?:{})".format(
    "|".join(
        rf"(?<=\b{each} )"
        for each in ("in", "during", "since", "before", "after", "until", "from", "between")
    )
)
_HINT: Final = re.compile(
    rf"\d|day|night|morning|noon|evening|week|month|year|\b{_MONTH}", re.ASCII
)
_ISO_PERIOD: Final = re.compile(
    r"(?P<year>\d{4})(?:-(?P<month>\d\d)(?:-(?P<day>\d\d))?)?", re.ASCII
)
_BASIC_DAY: Final = re.compile(r"(?P<year>\d{4})(?P<month>\d\d)(?P<day>\d\d)", re.ASCII)
_NOT_A_DATE: Final = re.compile(
    r"\b[A-Z]\w* (?:Today|Tonight|Yesterday)\b|(?<=\d )may (?=[a-z])|`[^`]*`"
    # People: "from Jan", "after June Osborne", "in April's office".
    r"|(?i:(?<=\bfrom )(?:jan|april|may|june?|august)\b(?!,? \d| (?:to|until|of) ))"
    r"|\b(?:Jan|April|May|June|August)(?=['\u2019]s\b| [A-Z][a-z])"
    # The final one: "the last week to enrol", "Ann's last month".
    r"|(?i:(?:(?<!\bin )(?<!over )(?<!during )(?<!within )(?<!for )(?<!from )\bthe|['\u2019]s) last"
    r"(?= (?:week|weekend|month|year|night|[a-z]+day)\b))"
)
_NEXT_WORD: Final = re.compile(r" ?(%)| ([a-z]+)")
_PRESENT_TENSE: Final = re.compile(r"\b(?:is|are|am|will|do|does)\b|t's\b")
_PAST_CLAUSE: Final = re.compile(
    r"\b(?:was|were|did|had|since|(?:we|i|you|they|he|she) \w+[^e]ed)\b|\bfrom\b(?!.* to )"
)
_OPEN_END: Final = re.compile(r"\b(since|after|before|until) (?:the )?$")
_OPEN_START: Final = re.compile(r"^(?:since|after|before|until) (?:the )?")
_RANGE_START: Final = re.compile(r"\b(?:between|from) (?:the )?$")
_RANGE_END: Final = re.compile(rf" (?:and|to) (?:(?P<year2>(?:19|20)\d\d)\b|{_MONTH})")
_NEWEST: Final = re.compile(r"\b(?:now|current(?:ly)?|latest|newest|recent(?:ly)?|still|last)\b")
_OLDEST: Final = re.compile(
    r"\b(?:originally|initially|previous(?:ly)?|former(?:ly)?|at first|back then|used to be"
    r"|did\b.{1,60}\bused? to|^wh\w+ (?:(?!is|are|was|were)\w+ )?used to"
    r"|(?:in the past|before)(?=\W*$| the (?:change|move|update|switch)))\b"
)
_OLDEST_IF_PAST: Final = re.compile(
    r"\b(?:earlier|earliest|oldest|(?<=the )old|original|initial)\b"
)
_PAST_TENSE: Final = re.compile(r"\b(?:was|were|had|when did|ago|did\b.{1,60}\b(?:before|first))\b")

_Days = tuple[date, date]


def is_calendar_name(word: str) -> bool:
    """Whether a word in lower case names a month or a weekday."""
    return word.removesuffix("s") in _WEEKDAYS or re.fullmatch(_MONTH, word) is not None


def is_count_word(word: str) -> bool:
    """Whether a word in lower case is a small number. "One" is too often a pronoun."""
    return word != "one" and word in _COUNTS


class Period(NamedTuple):
    """Words of a question, and the first and last millisecond that they stand for."""

    text: str
    since_ms: int
    until_ms: int

    @property
    def is_doubtful(self) -> bool:
        """Whether it is one word that need not mean the time of writing: "Friday", "2048"."""
        words = _OPEN_START.sub("", self.text.lower())
        return words.isalnum() and words != "yesterday"


class Prefer(IntEnum):
    """Which of two close matches a question wants."""

    OLDER = -1
    NEITHER = 0
    NEWER = 1


def preference(question: str, best_match: str = "") -> Prefer:
    """The newer, unless the question asks about the past.

    A word that the best match also has is part of the topic: "the previous owner".
    """
    text = question[:READ_CHARACTERS_MAX].lower()
    is_past = _PAST_TENSE.search(text)
    cue = _OLDEST.search(text) or (is_past and _OLDEST_IF_PAST.search(text))
    if cue and cue[0] not in best_match.lower():
        return Prefer.OLDER
    return Prefer.NEITHER if is_past and not _NEWEST.search(text) else Prefer.NEWER


def read_dates(question: str, now_ms: int) -> list[Period]:
    """The periods that a question names, in its order. An impossible date is left unread."""
    return list(_periods(question[:READ_CHARACTERS_MAX], now_ms))


@lru_cache(maxsize=8)  # one recall reads its question in three places
def _periods(question: str, now_ms: int) -> Sequence[Period]:
    # Only ASCII is lowered, so that offsets stay the same.
    text = question.encode("ascii", "replace").decode().lower()
    if not _HINT.search(text):
        return ()
    today, unread = _EPOCH + timedelta(days=now_ms // DAY_MS), text
    for match in _NOT_A_DATE.finditer(question):
        unread = _hidden(unread, *match.span())
    found: list[tuple[int, int, _Days]] = []
    looks_ahead = bool(_PRESENT_TENSE.search(text)) and not _PAST_CLAUSE.search(text)
    for pattern, reader in _READERS:
        for match in re.finditer(pattern, unread):
            start, end = match.span()
            unread = _hidden(unread, start, end)
            if match[0].isdigit() and _is_quantity(text, end):
                continue
            if days := _read(reader, match, today, looks_ahead):
                found.append((start, end, days))
    periods: list[Period] = []
    found.sort()
    while found and len(periods) < PERIOD_COUNT_MAX:
        start, end, (first, last) = found.pop(0)
        if opening := _RANGE_START.search(text, 0, start):
            if found and text[end : found[0][0]] in (" and ", " to ", " until "):
                _, end, (_, last) = found.pop(0)
                start = opening.start()
            elif closing := _RANGE_END.match(text, end):
                last = (_read(_calendar, closing, today, looks_ahead) or (first, last))[1]
                start, end = opening.start(), closing.end()
            if first > last and (first.month, first.day) != (2, 29):  # "from May to June 2023"
                first = first.replace(year=last.year - (first.month > last.month))
        since_ms, until_ms = _start_ms(first), _start_ms(last) + DAY_MS - 1
        if opening := _OPEN_END.search(text, 0, start):
            start, end_ms = opening.start(), max(until_ms, _start_ms(today) + DAY_MS - 1)
            since_ms, until_ms = {
                "since": (since_ms, end_ms),
                "after": (until_ms + 1, end_ms),
                "before": (0, since_ms - 1),
                "until": (0, until_ms),
            }[opening[1]]
        if since_ms <= until_ms:
            periods.append(Period(question[start:end], since_ms, until_ms))
    return periods


def named_period(text: str, now_ms: int) -> tuple[int, int] | None:
    """The first and last millisecond, if the whole text names one period."""
    text = text.strip()
    if match := _ISO_PERIOD.fullmatch(text) or _BASIC_DAY.fullmatch(text):
        days = _read(_calendar, match, _EPOCH)
        return days and (_start_ms(days[0]), _start_ms(days[1]) + DAY_MS - 1)
    periods = read_dates(f"in {text}", now_ms) or read_dates(f"on {text}", now_ms)
    return periods[0][1:] if periods and periods[0].text == text else None


def _hidden(text: str, start: int, end: int) -> str:
    return text[:start] + "#" * (end - start) + text[end:]


def _is_quantity(text: str, end: int) -> bool:
    """Whether the number that ends here counts something, as in "after 2000 records"."""
    from hive.search.text.analysis import STOP_WORDS  # imports numpy

    following = _NEXT_WORD.match(text, end)
    return following is not None and following[2] not in {*STOP_WORDS, "until"}


def _read(
    reader: Callable[[dict[str, str], date], _Days],
    match: re.Match[str],
    today: date,
    looks_ahead: bool = False,
) -> _Days | None:
    parts = {name: text for name, text in match.groupdict().items() if text}
    if looks_ahead and "last" not in parts:
        parts["coming"] = ""
    try:
        return reader(parts, today)
    except ValueError, OverflowError:
        return None


def _start_ms(day: date) -> int:
    return (day - _EPOCH).days * DAY_MS


def _calendar(parts: dict[str, str], today: date) -> _Days:
    """A day, month or year. Without a year it is the coming one, or the latest that began."""
    name = parts.get("month")
    year, day = int(parts.get("year") or parts.get("year2") or 0), int(parts.get("day", 1))
    if name is None:
        return date(year, 1, 1), date(year, 12, 31)
    month = int(name) if name.isdigit() else _MONTHS.index(name[:3]) + 1
    latest = (today.month, 0 if "last" in parts else today.day)
    if "year" not in parts:
        year = today.year - ((month, day) > latest)
        if "coming" in parts:
            year = today.year + ((month, int(parts.get("day", 31))) < latest)
        while (month, day) == (2, 29) and not calendar.isleap(year):
            year += 1 if "coming" in parts else -1
    first = date(year, month, day)
    return (first, first) if "day" in parts else _unit_around(first, "month", 0)


def _unit_around(day: date, unit: str, shift: int) -> _Days:
    """The calendar unit that contains the day, moved by `shift` units. Weeks start on Monday."""
    if unit == "year":
        return date(day.year + shift, 1, 1), date(day.year + shift, 12, 31)
    if unit == "month":
        year, month = divmod(day.year * 12 + day.month - 1 + shift, 12)
        length = calendar.monthrange(year, month + 1)[1]
        return date(year, month + 1, 1), date(year, month + 1, length)
    if unit == "day":
        return day + timedelta(shift), day + timedelta(shift)
    monday = day + timedelta(7 * shift - day.weekday())
    return monday + timedelta(5 if unit == "weekend" else 0), monday + timedelta(6)


def _count(parts: dict[str, str]) -> int:
    text = parts.get("count", "a")
    return 1 if text == "a" else int(text) if text.isdigit() else _COUNTS.index(text)


def _ago(parts: dict[str, str], today: date) -> _Days:
    return _unit_around(today, parts["unit"], -_count(parts))


def _recent(parts: dict[str, str], today: date) -> _Days:
    length = {"day": 1, "month": 31, "year": 366}.get(parts["unit"], 7)
    return today - timedelta(length * _count(parts)), today


def _relative(parts: dict[str, str], today: date) -> _Days:
    return _unit_around(today, parts["unit"], -1 if parts["which"] == "last" else 0)


def _named_day(parts: dict[str, str], today: date) -> _Days:
    return _unit_around(today, "day", -2 if "two" in parts else -1 if "one" in parts else 0)


def _weekday(parts: dict[str, str], today: date) -> _Days:
    back = (today.weekday() - _WEEKDAYS.index(parts["weekday"])) % 7
    if "coming" in parts:
        return _unit_around(today, "day", -back % 7)
    return _unit_around(today, "day", -(back or (7 if "last" in parts else 0)))


_READERS: Final = [
    # Longest forms first: words that one pattern has read are hidden from the later ones.
    # Most questions have no date, so `re` compiles the patterns when one needs them.
    (rf"\b(?<![-./$])(?:{each})(?![\w(]|[-./]\w)", reader)
    for each, reader in (
        (rf"{_YEAR}-(?P<month>\d\d)(?:-(?P<day>\d\d))?", _calendar),
        (rf"{_DAY} (?:of )?{_MONTH}(?:{_AND_YEAR})?", _calendar),
        (rf"{_MONTH}\.? {_DAY}(?:{_AND_YEAR})?", _calendar),
        (rf"{_MONTH}{_AND_YEAR}", _calendar),
        (rf"{_AFTER_PREPOSITION}{_YEAR}", _calendar),
        (rf"(?:{_AFTER_PREPOSITION}|(?P<last>last) ){_MONTH}", _calendar),
        (rf"{_COUNT} {_UNIT}s? ago", _ago),
        (rf"(?:past|last(?= \w+ \w+s\b)) (?:{_COUNT} )?{_UNIT}s?(?! of\b)", _recent),
        (rf"(?P<which>last|this) (?!day){_UNIT}(?! of\b)", _relative),
        (
            r"(?P<two>day before yesterday)|(?P<one>yesterday|last night)|today|tonight"
            r"|this (?:morning|afternoon|evening)",
            _named_day,
        ),
        (
            rf"(?:(?P<last>last) |(?<=\bon )|(?<=\bsince ))(?P<weekday>{'|'.join(_WEEKDAYS)})"
            r"(?! of\b)",
            _weekday,
        ),
    )
]
