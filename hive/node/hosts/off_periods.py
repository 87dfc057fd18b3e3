"""Finds the messages that may have been said while hive was off.

Their times decide, because no hook need run while hive is off. A message without a time was said
at some point between its dated neighbours.
"""

from __future__ import annotations

from collections.abc import Sequence

from hive.node.hosts.project_table import Entry


def said_while_off(entry: Entry, times_ms: Sequence[int], now_ms: int) -> list[bool]:
    """For each message of a conversation, in order. A time of 0 is unknown."""
    earliest = [0]
    for time_ms in times_ms:
        earliest.append(time_ms or earliest[-1])
    latest = [now_ms]
    for time_ms in reversed(times_ms):
        latest.append(_end_of(time_ms) if time_ms else latest[-1])
    spans = zip(earliest[1:], reversed(latest[1:]), strict=True)
    return [entry.is_off or entry.was_off(min(span), max(span)) for span in spans]


def _end_of(time_ms: int) -> int:
    """A time in whole seconds may have been rounded down."""
    return time_ms if time_ms % 1_000 else time_ms + 999
