"""Detects livelock and message storms.

The run fails if a node wakes too often at one instant or handles too many events in one virtual
second.
"""

from __future__ import annotations

from collections import Counter
from typing import Any, Final

from hive.wire.clock import SECOND_US

from .events import Happening, Inside

WAKES_MAX: Final = 64
"""At one instant. A machine may ask for its next tick at once, but each must lead somewhere."""
HAPPENINGS_MAX: Final = 50_000
"""At one node in a virtual second. The busiest second in the scenarios that come with hive, one of
52 nodes that greet each other, has some two thousand."""


class StormError(Exception):
    """A node is in a storm; the message says in which."""

    def __init__(self, number: int, text: str) -> None:
        super().__init__(text)
        self.number = number


class Watch:
    """Counts what happens at one node."""

    __slots__ = ("_at_us", "_busy_with", "_count", "_ends_us", "_number", "_wake_count")

    def __init__(self, number: int) -> None:
        self._number = number
        self._ends_us = 0
        self._count = 0
        self._busy_with: Counter[str] = Counter()
        self._at_us = -1
        self._wake_count = 0

    def happens(self, what: Happening, now_us: int) -> None:
        """Something happens. StormError: it is too much for one second."""
        if now_us >= self._ends_us:
            self._ends_us = now_us - now_us % SECOND_US + SECOND_US
            self._count = 0
            self._busy_with.clear()
        self._count += 1
        if self._count > HAPPENINGS_MAX // 2:
            self._busy_with[_name_of(what)] += 1
        if self._count > HAPPENINGS_MAX:
            most = ", ".join(name for name, _ in self._busy_with.most_common(3))
            text = f"{self._count} events within a second, most of them {most}"
            raise StormError(self._number, text)

    def wakes(self, peer: Any, now_us: int, clock_us: int) -> None:
        """A deadline has passed. StormError: at this instant that was so too often."""
        if now_us != self._at_us:
            self._at_us, self._wake_count = now_us, 0
        self._wake_count += 1
        if self._wake_count > WAKES_MAX:
            asking = ", ".join(asking_of(peer, clock_us)) or "the datagram machine"
            text = f"woke {self._wake_count} times at one instant, for {asking}"
            raise StormError(self._number, text)


def asking_of(peer: Any, clock_us: int) -> list[str]:
    """Which components of a peer (or of the one inside a liar) are due by its own clock."""
    inside = getattr(peer, "peer", peer)
    due = [each for each in inside.components if each.deadline is not None]
    return [type(each).__name__ for each in due if each.deadline <= clock_us]


def _name_of(what: Happening) -> str:
    return type(what.event if isinstance(what, Inside) else what).__name__
