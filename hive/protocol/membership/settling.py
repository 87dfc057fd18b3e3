"""Delays joining a ring until a node has learnt its own group.

A node elects from the members that it knows. A newcomer to a cell or cluster ring would elect
itself, join the ring above, connect to its members and leave again a moment later. It waits instead
until no new member has appeared for a while.
"""

from __future__ import annotations

from typing import Final

WAITS_MAX: Final = 10
"""The total delay is at most this many waits, so a stream of new members cannot block a node."""


class Settling:
    """The earliest time at which a node may join a ring, in monotonic microseconds."""

    __slots__ = ("_latest_at", "_wait_us", "ends_at")

    def __init__(self, wait_us: int, *, knows_its_cell: bool) -> None:
        self._wait_us = wait_us
        self._latest_at = 0
        self.ends_at = 0 if knows_its_cell else None
        """None before the first contact."""

    def begin(self, now_us: int) -> None:
        """Starts the wait, because this node is new in a group."""
        self.ends_at = now_us + self._wait_us
        self._latest_at = now_us + WAITS_MAX * self._wait_us

    def note_contact(self, now_us: int, *, is_of_group: bool) -> None:
        """The first contact starts the wait. A new member of the node's own group extends it."""
        if self.ends_at is None:
            self.begin(now_us)
        elif is_of_group and now_us < self.ends_at:
            self.ends_at = min(now_us + self._wait_us, self._latest_at)

    def is_over(self, now_us: int) -> bool:
        """Whether the node may act on its election results."""
        return self.ends_at is not None and self.ends_at <= now_us
