"""Reads the times that operations take: ISO 8601, `now` or Unix milliseconds.

Unix seconds and years, read as milliseconds, fall in early 1970. `since` would then select
everything, and `valid_until` would have passed. So such a number is refused.
"""

from __future__ import annotations

from hive.errors import ConfigError
from hive.graph.model import format_time, is_ambiguous_ms, parse_time
from hive.node import clocks


def time_of(value: str | int | None, field: str) -> int | None:
    """Unix milliseconds; raises `ConfigError`."""
    if value == "now":
        return clocks.read().wall_us // 1_000
    if isinstance(value, int):
        require_milliseconds(value, field)
    return None if value is None else parse_time(value, field)


def require_milliseconds(number: float, field: str) -> None:
    """Raises `ConfigError` for a number that looks like Unix seconds or a year."""
    if not (0 < number < 10**15 and is_ambiguous_ms(int(number))):
        return
    if 1_000 <= number <= 9_999:
        unit, meant = "a year", f"{int(number)}-01-01"
    else:
        unit, meant = "Unix seconds", f"{format_time(int(number) * 1_000)}"
    raise ConfigError(
        f"`{field}` {number:.12g} is ambiguous: it looks like {unit}, and hive does not guess",
        hint=f"give Unix milliseconds, or an ISO 8601 date or time such as {meant}",
    )


def time_argument(at_ms: int) -> int | str:
    """Unix milliseconds as an operation accepts them: as text if they are in early 1970."""
    return f"{format_time(at_ms)}" if is_ambiguous_ms(at_ms) else at_ms
