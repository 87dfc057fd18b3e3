"""Who is still meeting a group does not speak for it.

A node elects from those whom it knows. A newcomer to a cell, or to the ring of a cluster, would so
take itself for a speaker, enter the ring above, be met by everybody there, and say goodbye a moment
later. It waits instead until it has met nobody new for a while.
"""

from __future__ import annotations

from typing import Final

WAITS_MAX: Final = 10
"""So many waits at most: whoever brings members without end keeps nobody out of a ring."""


class Settling:
    """From when on a node may enter a ring; times in monotonic microseconds."""

    __slots__ = ("_latest_at", "_wait_us", "ends_at")

    def __init__(self, wait_us: int, *, knows_its_cell: bool) -> None:
        self._wait_us = wait_us
        self._latest_at = 0
        self.ends_at = 0 if knows_its_cell else None
        """None before the first contact."""

    def begin(self, now_us: int) -> None:
        """This node is new in a group."""
        self.ends_at = now_us + self._wait_us
        self._latest_at = now_us + WAITS_MAX * self._wait_us

    def met(self, now_us: int, *, is_of_group: bool) -> None:
        """The first contact begins the wait; one of its cell or cluster ring prolongs it."""
        if self.ends_at is None:
            self.begin(now_us)
        elif is_of_group and now_us < self.ends_at:
            self.ends_at = min(now_us + self._wait_us, self._latest_at)

    def is_over(self, now_us: int) -> bool:
        """Whether its elections may be acted on."""
        return self.ends_at is not None and self.ends_at <= now_us
