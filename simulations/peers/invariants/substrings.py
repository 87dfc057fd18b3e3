"""Finds any of many byte strings in a message, at a cost that does not grow with their number."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np

SCANNED_COUNT: Final = 32
"""Up to this many strings are searched for one by one, which is faster than the index."""
_WINDOW_BYTES: Final = 8
_FILTER_SIZE: Final = 16_777_213


class Substrings[V]:
    """Strings with a value each, indexed by eight of their bytes behind a one-hash Bloom filter."""

    def __init__(self) -> None:
        self._values: dict[bytes, V] = {}
        self._scanned: list[bytes] = []
        self._by_window: dict[int, bytes] = {}
        self._filter = np.zeros(_FILTER_SIZE, dtype=np.bool_)

    def add(self, string: bytes, value: V) -> None:
        """A string that was added before keeps its value."""
        if string in self._values:
            return
        self._values[string] = value
        if len(self._values) == SCANNED_COUNT + 1:
            self._scanned = [each for each in self._scanned if not self._index(each)]
        if len(self._values) <= SCANNED_COUNT or not self._index(string):
            self._scanned.append(string)

    def _index(self, string: bytes) -> bool:
        """Indexes a string by one of its 8-byte windows. Returns False if all are taken."""
        for at in range(len(string) - _WINDOW_BYTES + 1):
            window = int.from_bytes(string[at : at + _WINDOW_BYTES], "little")
            if self._by_window.setdefault(window, string) is string:
                self._filter[window % _FILTER_SIZE] = True
                return True
        return False

    def found_in(self, message: bytes) -> Iterator[V]:
        """The values of the strings that occur in a message."""
        candidates, count = self._scanned, len(message) - _WINDOW_BYTES + 1
        if self._by_window and count > 0:
            windows = np.ndarray((count,), "<u8", message, strides=(1,))
            likely = dict.fromkeys(windows[self._filter[windows % _FILTER_SIZE]].tolist())
            candidates = [*candidates, *filter(None, map(self._by_window.get, likely))]
        return map(self._values.__getitem__, filter(message.__contains__, candidates))
