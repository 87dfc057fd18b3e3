"""The registered timers of a peer's components.

Each component has at most one timer, its `deadline`. The table reads that again only after
`reschedule`, so an event costs nothing for the components that it did not change.
"""

from __future__ import annotations

from collections.abc import Container
from typing import Protocol

from hive.wire.clock import MonotonicUs


class Timed(Protocol):
    @property
    def deadline(self) -> MonotonicUs | None:
        """When it must next be ticked, or None."""


class Timers:
    """Deadlines are read when they are needed, so `reschedule` may precede the change itself."""

    __slots__ = ("_changed", "_due_at", "_earliest", "_owners")

    def __init__(self) -> None:
        self._owners: dict[Timed, None] = {}
        self._changed: dict[Timed, None] = {}
        self._due_at: dict[Timed, MonotonicUs] = {}
        self._earliest: MonotonicUs | None = None

    def add(self, owner: Timed) -> None:
        self._owners[owner] = None
        self._changed[owner] = None

    def reschedule(self, owner: Timed) -> None:
        """Notes that the owner's deadline may have changed. An owner without a timer is ignored."""
        if owner in self._owners:
            self._changed[owner] = None

    def reschedule_all(self) -> None:
        """For a rare change on which the deadlines of several components depend."""
        self._changed.update(self._owners)

    def earliest(self) -> MonotonicUs | None:
        if self._changed:
            for owner in self._changed:
                if (deadline := owner.deadline) is None:
                    self._due_at.pop(owner, None)
                else:
                    self._due_at[owner] = deadline
            self._changed.clear()
            self._earliest = min(self._due_at.values(), default=None)
        return self._earliest

    def due(self, now_us: int) -> Container[Timed]:
        """The owners whose deadline has passed."""
        self.earliest()
        return [owner for owner, due_at in self._due_at.items() if due_at <= now_us]
