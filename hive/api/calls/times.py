"""Reads the times that filters and graph operations take."""

from __future__ import annotations

from hive.errors import ConfigError
from hive.graph.model import is_ambiguous_ms, parse_time
from hive.node import clocks


def time_of(value: str | int | None, field: str) -> int | None:
    if value == "now":
        return clocks.read().wall_us // 1_000
    if isinstance(value, int) and is_ambiguous_ms(value):
        raise ConfigError(
            f"{field} {value} is ambiguous: as Unix milliseconds it is in 1970",
            hint='give ISO 8601 text, such as "2026" or "2026-05-17"',
        )
    return None if value is None else parse_time(value, field)
