"""Reads times, durations, lists and filters as people and models write them: "7d", "a, b".

The command line and the MCP tools both use these readers, and send the node the exact value.
"""

from __future__ import annotations

import json
import re
from typing import Final

from hive.errors import ConfigError

_DAY_S: Final = 86_400
_UNITS_S: Final = {
    "s|secs?|seconds?": 1,
    "m|mins?|minutes?": 60,
    "h|hrs?|hours?": 3_600,
    "d|days?": _DAY_S,
    "w|weeks?": 7 * _DAY_S,
    "mo|months?": 30 * _DAY_S,
    "y|years?": 365 * _DAY_S,
}
_DURATION: Final = re.compile(r"(?:(\d{1,10}(?:\.\d{1,3})?) ?|an? |one |(?=..))([a-z]+)")
"""A unit of one letter needs a number, because "d" is what `${DAYS}d` gives if DAYS is not set."""
_CAPITAL_M: Final = re.compile(r"(?<![A-Za-z\d])(\d+ ?)M(?![A-Za-z\d])")
_PAST: Final = re.compile(r"(?:(?:the )?(?:last|past) |now ?- ?|-)(.+)|(.+) ago")
_FUTURE: Final = re.compile(r"(?:in |now ?\+ ?|\+)(.+)|(.+) from now")
_STARTS: Final = frozenset({"since", "valid_from", "created_at"})
_MOMENTS: Final = frozenset({"as_of", "valid_at"})
_ENDS: Final = frozenset({"valid_until", "expires_at"})
TIME_ARGUMENTS: Final = frozenset({"until", *_STARTS, *_MOMENTS, *_ENDS})
"""Without the suffix `_ms`, which some of them have."""


def comma_separated(text: str) -> list[str]:
    """The items of "a, b", without empty ones."""
    return [item.strip() for item in text.split(",") if item.strip()]


def object_example(text: str) -> str:
    """The JSON object that a text such as "row=3" means, or else any example."""
    pair = re.fullmatch(r"([\w.-]{1,60}) ?(?:==?|:) ?([\w .@-]{1,60})", text)
    name, value = pair.groups() if pair else ("user", "ann")
    is_number = re.fullmatch("0|[1-9][0-9]{0,14}", value)
    return json.dumps({name: int(value) if is_number else value}, ensure_ascii=False)


def duration_s(argument: str, text: str) -> float | None:
    """The seconds of "90s", "2 hours" or "a week"; None for other text.

    Raises `ConfigError`, which names `argument`, for the unit "M".
    """
    _require_clear_unit(argument, text)
    return _seconds(text)


def _require_clear_unit(argument: str, text: str) -> None:
    """Units have no case here, but Grafana and Elasticsearch read "6M" as six months."""
    if _CAPITAL_M.search(text):
        minutes, months = (_CAPITAL_M.sub(rf"\1{unit}", text[:60]) for unit in ("min", "mo"))
        raise ConfigError(
            f"{argument} {text[:60]!r} is ambiguous",
            hint=f"write {minutes!r} for minutes, or {months!r} for months",
        )


def _seconds(text: str) -> float | None:
    if not (found := _DURATION.fullmatch(text.strip().lower())):
        return None
    sizes = (size for names, size in _UNITS_S.items() if re.fullmatch(names, found[2]))
    return next((float(found[1] or 1) * size for size in sizes), None)


def time_from_words(argument: str, text: str, now_ms: int = 0) -> str | None:
    """ISO 8601 for one of `TIME_ARGUMENTS`; None unless the text is a time in words.

    A period includes all of itself: `since` "yesterday" is its start, and `until` is its end.
    Raises `ConfigError` for the unit "M".
    """
    from hive.graph.model import format_time
    from hive.node import clocks

    _require_clear_unit(argument, text)
    argument = argument.removesuffix("_ms")
    words = " ".join(text.lower().replace("_", " ").split())
    if words == "now" or not re.search("[a-su-y]", words):  # ISO 8601 has only "T" and "Z"
        return None
    now_ms = now_ms or clocks.read().wall_us // 1_000
    if (period := _period(words, now_ms, looks_ahead=argument in _ENDS)) is None:
        return None
    first_ms, last_ms = period
    if argument in _MOMENTS:
        return "now" if first_ms <= now_ms <= last_ms else format_time(last_ms)
    if argument in _ENDS:  # these ends are exclusive
        return format_time(last_ms + (first_ms < last_ms))
    return format_time(first_ms if argument in _STARTS else last_ms)


def _period(words: str, now_ms: int, *, looks_ahead: bool) -> tuple[int, int] | None:
    """Its first and last millisecond, in UTC. A distance such as "2 hours ago" is one moment."""
    from hive.search.text.dates import named_period

    if words == "tomorrow":
        return named_period("today", now_ms + _DAY_S * 1_000)
    if words in ("next week", "next month", "next year"):
        this = words.replace("next", "this")
        present = named_period(this, now_ms)
        return present and named_period(this, present[1] + 1)
    future, past = _FUTURE.fullmatch(words), _PAST.fullmatch(words)
    distance = future or past
    is_calendar_unit = re.fullmatch("last (week|month|year)", words)
    seconds = _seconds(distance[1] or distance[2] if distance else words)
    if seconds is not None and not is_calendar_unit:
        sign = 1 if future or (looks_ahead and not past) else -1
        at_ms = now_ms // 1_000 * 1_000 + sign * round(seconds * 1_000)
        return at_ms, at_ms
    period = named_period(words, now_ms)
    has_year = re.search(r"\d{4}", words)
    is_clear = has_year or past or words in ("today", "yesterday") or words.startswith("this ")
    # "Friday" is read as the last one. As an end, it would more likely mean the next.
    return period if is_clear or not looks_ahead else None
