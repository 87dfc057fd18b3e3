"""Exponential backoff for retries.

Fixed retry intervals keep an overloaded peer overloaded. Each delay doubles up to a maximum, with
up to 25% jitter.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final, Generic, NamedTuple, TypeVar

from hive.protocol.limits.bounded import BoundedMap
from hive.wire.randomness import Stream

K = TypeVar("K", bound=Hashable)

FORGIVEN_MULTIPLE: Final = 4
"""The delay resets to the shortest if no attempt is made for this multiple of the last delay."""
_JITTER_DIVISOR: Final = 4


class _Pause(NamedTuple):
    began_at: int
    length_us: int
    ends_at: int


class Backoff(Generic[K]):
    """A delay per name (at most `names_max`) that doubles from `first_us` to `longest_us`."""

    def __init__(self, first_us: int, longest_us: int, names_max: int, stream: Stream) -> None:
        self._first_us = first_us
        self._longest_us = longest_us
        self._pauses: BoundedMap[K, _Pause] = BoundedMap(names_max)
        self._stream = stream

    def is_over(self, name: K, now_us: int) -> bool:
        """Whether the name's delay has passed."""
        pause = self._pauses.get(name)
        return pause is None or pause.ends_at <= now_us

    def begin(self, name: K, now_us: int) -> None:
        """Records an attempt and starts the next delay."""
        before = self._pauses.pop(name)
        length_us = self._first_us
        if before is not None and now_us - before.began_at <= FORGIVEN_MULTIPLE * before.length_us:
            length_us = min(2 * before.length_us, self._longest_us)
        jitter_us = self._stream.below(length_us // _JITTER_DIVISOR + 1)
        self._pauses.put(name, _Pause(now_us, length_us, now_us + length_us + jitter_us))

    def end(self, name: K) -> None:
        """Resets the name's delay after a success."""
        self._pauses.pop(name)
