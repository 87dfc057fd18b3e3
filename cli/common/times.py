"""Formats times for people."""

from __future__ import annotations

from hive.wire.clock import LAST_ISO_MS, iso_time


def moment(wall_ms: int) -> str:
    """Formats Unix milliseconds as a UTC timestamp, to the second; "-" for 0."""
    if not wall_ms:
        return "-"
    return iso_time(wall_ms) if wall_ms <= LAST_ISO_MS else "permanently"
