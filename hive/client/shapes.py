"""What the client's verbs take besides their texts and ids, and the answers they give.

All are plain dictionaries. Ids are hexadecimal; times are milliseconds since 1970.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypedDict

from hive.api.results import ChainRecord, Entry, Forgotten, Hit, Recollection, Written

__all__ = [
    "ChainRecord",
    "Entry",
    "ForgetOptions",
    "Forgotten",
    "Hit",
    "MemoryOptions",
    "Place",
    "RecallOptions",
    "Recollection",
    "Written",
]


class Place(TypedDict, total=False):
    """Who writes where; without them the home's own agent and namespace."""

    agent: str | None
    namespace: str | None


class MemoryOptions(Place, total=False):
    """What may be said of a memory besides its text."""

    source: str
    tags: Sequence[str]
    parents: Sequence[str]
    """Ids of memories that this one rests on."""
    valid_from_ms: int
    valid_until_ms: int
    once: bool
    """Whether the same, where this agent wrote it there of late, is given instead of written."""


class RecallOptions(TypedDict, total=False):
    """Who asks, and how much."""

    agent: str | None
    prefix: str
    """Only this namespace and those below it."""
    count: int
    """At most so many hits: 1 to 1,000, 10 where it is absent."""
    exact: bool
    """Asks for the answer that every node gives which holds the same; takes longer."""


class ForgetOptions(TypedDict, total=False):
    """Who forgets, and why."""

    agent: str | None
    reason: str
    dry_run: bool
    """Whether the targets are only named."""
