"""What the change feed remembers of queries and filters between calls."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Hashable
from typing import Final

from hive.protocol.limits.bounded import BoundedMap

WATCHED_COUNT_MAX: Final = 2_048
ID_COUNT_MAX: Final = 2**20
"""The ids that all states have together, about 100 bytes each."""
ID_BYTES: Final = 100
EMPTY_STATE_IDS: Final = 16


class WatchState:
    """The state of one caller's query or filter. It holds no memory's text."""

    def __init__(self, key: Hashable = None, key_bytes: int = 0) -> None:
        self.key = key
        self._key_bytes = key_bytes
        self.matched: BoundedMap[bytes, str] = BoundedMap(WATCHED_COUNT_MAX)
        """The relevant ids, with their namespaces."""
        self.seen_us: BoundedMap[bytes, int] = BoundedMap(WATCHED_COUNT_MAX)
        """When each event from another holder was first fetched."""
        self.last_seen_us = 0
        self.blind_until_row = 0
        """Forgets up to this row came before the state, so any of them may be relevant."""
        self.has_overflowed = False
        """A filter has matched too many ids to keep, so any forget may be relevant."""

    def add_filter_match(self, id: bytes) -> None:
        """Keeps all of a filter's ids or none, because a part cannot rule out a forget."""
        if self.has_overflowed:
            return
        self.matched.put(id, "")
        if len(self.matched) >= WATCHED_COUNT_MAX:
            self.has_overflowed = True
            self.matched.clear()

    @property
    def size(self) -> int:
        """Its memory, counted in ids."""
        return EMPTY_STATE_IDS + self._key_bytes // ID_BYTES + len(self.matched) + len(self.seen_us)

    def has_any(self, ids: frozenset[bytes]) -> bool:
        if len(ids) <= len(self.matched):
            return any(self.matched.have(ids))
        return any(id in ids for id, _ in self.matched.items())


class WatchStates:
    """Evicts the least recently used states when they exceed `ID_COUNT_MAX` together."""

    def __init__(self) -> None:
        self._entries: OrderedDict[Hashable, tuple[WatchState, int]] = OrderedDict()
        self._size = 0

    def get(self, key: Hashable) -> WatchState | None:
        entry = self._entries.get(key)
        return entry[0] if entry else None

    def put(self, state: WatchState) -> None:
        """Call it after each use, because the state may have grown."""
        _, old_size = self._entries.pop(state.key, (None, 0))
        self._entries[state.key] = state, state.size
        self._size += state.size - old_size
        while self._size > ID_COUNT_MAX:
            _, (_, size) = self._entries.popitem(last=False)
            self._size -= size
