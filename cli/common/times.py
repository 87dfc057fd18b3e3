"""Formats times and durations for people."""

from __future__ import annotations

from datetime import UTC, datetime


def moment(wall_ms: int) -> str:
    """Formats Unix milliseconds as a UTC timestamp, to the second; "-" for 0."""
    if not wall_ms:
        return "-"
    try:
        return datetime.fromtimestamp(wall_ms // 1_000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    except (OverflowError, ValueError, OSError):
        return "permanently"
