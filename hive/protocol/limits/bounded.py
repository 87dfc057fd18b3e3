"""Bounded maps that evict the oldest entries, optionally with a share per organisation.

They use plain dicts, half the size of an `OrderedDict`, because a simulation holds hundreds of
thousands. Finding a dict's oldest key skips all deleted slots, so large maps evict in batches.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable
from itertools import islice
from operator import itemgetter
from typing import Final

DROPPED_DIVISOR: Final = 64
"""A full map evicts an extra `count_max / DROPPED_DIVISOR` entries, to amortise the cost."""


class BoundedMap[K: Hashable, V]:
    """A map of at most `count_max` entries, which evicts the oldest when it is full."""

    __slots__ = ("_count_max", "_entries")

    def __init__(self, count_max: int) -> None:
        self._count_max = count_max
        self._entries: dict[K, V] = {}

    def __contains__(self, key: K) -> bool:
        return key in self._entries

    def __len__(self) -> int:
        return len(self._entries)

    def have(self, keys: Iterable[K]) -> list[bool]:
        """Whether each key is present. Faster than separate tests."""
        entries = self._entries
        return [key in entries for key in keys]

    def get(self, key: K) -> V | None:
        return self._entries.get(key)

    def put(self, key: K, value: V) -> None:
        """Sets a value. An existing key keeps its position in the eviction order."""
        if key not in self._entries and len(self._entries) >= self._count_max:
            self._make_room(1)
        self._entries[key] = value

    def put_all(self: BoundedMap[K, None], keys: Iterable[K]) -> None:
        """Adds many keys at once."""
        self._entries.update(dict.fromkeys(keys))
        if len(self._entries) > self._count_max:
            self._make_room(len(self._entries) - self._count_max)

    def _make_room(self, count: int) -> None:
        """Evicts the oldest `count` entries, plus the extra share."""
        for key in tuple(islice(self._entries, count + (self._count_max - 1) // DROPPED_DIVISOR)):
            del self._entries[key]

    def pop(self, key: K) -> V | None:
        """Removes a key and returns its value, or None."""
        return self._entries.pop(key, None)

    def clear(self) -> None:
        self._entries.clear()

    def items(self) -> list[tuple[K, V]]:
        """Every entry, oldest first."""
        return list(self._entries.items())


class SharedMap[K: Hashable, V]:
    """A map bounded by count and bytes, in which every entry belongs to an organisation.

    When it is full, the organisation with the largest share loses its oldest entry, so a flood
    evicts only the flooder's entries. On a tie, the organisation that was added first loses.
    """

    __slots__ = ("_bytes", "_bytes_max", "_bytes_of", "_count_max", "_entries", "_keys_of")

    def __init__(self, count_max: int, bytes_max: int) -> None:
        self._count_max = count_max
        self._bytes_max = bytes_max
        self._entries: dict[K, tuple[bytes, V, int]] = {}
        self._keys_of: dict[bytes, dict[K, None]] = {}
        self._bytes_of: dict[bytes, int] = {}
        self._bytes = 0

    def __contains__(self, key: K) -> bool:
        return key in self._entries

    def __len__(self) -> int:
        return len(self._entries)

    def get(self, key: K) -> V | None:
        entry = self._entries.get(key)
        return None if entry is None else entry[1]

    def put(self, org: bytes, key: K, value: V, bytes_count: int = 0) -> list[tuple[K, V]]:
        """Adds a value as its organisation's newest, and returns the entries evicted for it."""
        self.pop(key)
        self._entries[key] = (org, value, bytes_count)
        self._keys_of.setdefault(org, {})[key] = None
        self._bytes_of[org] = self._bytes_of.get(org, 0) + bytes_count
        self._bytes += bytes_count
        displaced: list[tuple[K, V]] = []
        while len(self._entries) > self._count_max or self._bytes > self._bytes_max:
            oldest = next(iter(self._keys_of[max(self._keys_of, key=self._share_of)]))
            found = self.pop(oldest)
            assert found is not None
            displaced.append((oldest, found))
        return displaced

    def _share_of(self, org: bytes) -> int:
        """The larger of the organisation's shares of count and of bytes, on a common scale."""
        by_count = len(self._keys_of[org]) * self._bytes_max
        return max(by_count, self._bytes_of[org] * self._count_max)

    def pop(self, key: K) -> V | None:
        """Removes a key and returns its value, or None."""
        entry = self._entries.pop(key, None)
        if entry is None:
            return None
        org, value, bytes_count = entry
        self._bytes -= bytes_count
        self._bytes_of[org] -= bytes_count
        del self._keys_of[org][key]
        if not self._keys_of[org]:
            del self._keys_of[org], self._bytes_of[org]
        return value

    def items(self) -> list[tuple[K, V]]:
        """Every entry, oldest first."""
        return [(key, value) for key, (_, value, _) in self._entries.items()]


def in_turn[V](entries: Iterable[V], org_of: Callable[[V], bytes]) -> list[V]:
    """The first entry of each organisation, then the second of each, and so on.

    Any prefix of the result is thus shared fairly, however many entries an organisation has.
    """
    of_org: Counter[bytes] = Counter()
    turns: list[tuple[int, V]] = []
    for entry in entries:
        org = org_of(entry)
        turns.append((of_org[org], entry))
        of_org[org] += 1
    return [entry for _, entry in sorted(turns, key=itemgetter(0))]
