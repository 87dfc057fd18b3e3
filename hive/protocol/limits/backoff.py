"""Exponential backoff for retries.

Fixed retry intervals keep an overloaded peer overloaded. Each delay doubles up to a maximum.
`Retry` schedules one task. `Backoff` is a bounded table of delays by name, with up to 25% jitter.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final, NamedTuple

from hive.protocol.limits.bounded import BoundedMap
from hive.wire.randomness import Stream

FORGIVEN_MULTIPLE: Final = 4
"""The delay resets to the shortest if no attempt is made for this multiple of the last delay."""
_JITTER_DIVISOR: Final = 4
_SMOOTHING: Final = 8


class Delays(NamedTuple):
    """The first and the longest delay between attempts."""

    first_us: int
    longest_us: int

    def after(self, doubling_count: int) -> int:
        return min(self.first_us << min(doubling_count, 32), self.longest_us)

    def at_least(self, delay_us: int) -> Delays:
        return Delays(max(self.first_us, delay_us), max(self.longest_us, delay_us))

    def following(self, last_us: int) -> int:
        """The delay after one of `last_us`, which is 0 before the first."""
        return min(max(self.first_us, 2 * last_us), self.longest_us)


class RoundTrip:
    """The moving average of a wait, as in TCP. A retry before it is over only adds to the load."""

    __slots__ = ("_sample_us_max", "mean_us")

    def __init__(self, sample_us_max: int) -> None:
        self._sample_us_max, self.mean_us = sample_us_max, 0

    def add(self, sample_us: int) -> None:
        self.mean_us += (min(sample_us, self._sample_us_max) - self.mean_us) // _SMOOTHING


class Retry:
    """When one task should be tried next. A new one is due at once."""

    __slots__ = ("_delays", "attempt_count", "due_us")

    def __init__(self, delays: Delays) -> None:
        self._delays = delays
        self.attempt_count = self.due_us = 0

    def is_due(self, now_us: int) -> bool:
        return self.due_us <= now_us

    def attempted(self, now_us: int, round_length: int = 1) -> None:
        """Starts the next delay. It doubles after every `round_length` attempts."""
        self.due_us = now_us + self._delays.after(self.attempt_count // round_length)
        self.attempt_count += 1

    def reset(self) -> None:
        """Makes the task due at once, and its next delay the shortest."""
        self.attempt_count = self.due_us = 0


class _Pause(NamedTuple):
    began_at: int
    length_us: int
    ends_at: int


class Backoff[K: Hashable]:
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
