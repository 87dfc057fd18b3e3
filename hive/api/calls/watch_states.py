"""What the change feed remembers of queries and filters between calls."""

from __future__ import annotations

import math
from array import array
from collections import OrderedDict
from collections.abc import Hashable, Iterator, Sequence
from typing import Final

import trio

from hive.node.concurrency.call_limiter import CallLimiter
from hive.protocol.limits.bounded import BoundedMap
from hive.store.lmdb.store import LmdbStore

WATCHED_COUNT_MAX: Final = 2_048
ID_COUNT_MAX: Final = 2**20
"""The ids that all states have together, about 100 bytes each."""
ID_BYTES: Final = 100
EMPTY_STATE_IDS: Final = 16
SHORT_ID_BYTES: Final = 8
RESUMING_COUNT_MAX: Final = 4


def short_id(id: bytes) -> int:
    return int.from_bytes(id[:SHORT_ID_BYTES])


class RecentIds:
    """The newest `WATCHED_COUNT_MAX` ids, by their first 64 bits, so that they fit in 16 kB.

    A collision would only add an event that the watch may read anyway.
    """

    def __init__(self) -> None:
        self._short_ids = array("Q")

    def __len__(self) -> int:
        return len(self._short_ids)

    def __contains__(self, id: bytes) -> bool:
        return short_id(id) in self._short_ids

    def add(self, *ids: bytes) -> None:
        new = dict.fromkeys(map(short_id, ids))
        known = set(new).intersection(self._short_ids)
        self._short_ids.extend(short for short in new if short not in known)
        del self._short_ids[:-WATCHED_COUNT_MAX]

    def has_any(self, short_ids: frozenset[int]) -> bool:
        return not short_ids.isdisjoint(self._short_ids)

    def stored_in(self, store: LmdbStore) -> Iterator[bytes]:
        """The full ids of those that the store has."""
        for short in self._short_ids:
            yield from store.ids_with_prefix(short.to_bytes(SHORT_ID_BYTES), 2)


class WatchState:
    """The state of one caller's query or filter. It holds no memory's text."""

    def __init__(self, key: Hashable = None, key_bytes: int = 0) -> None:
        self.key = key
        self._key_bytes = key_bytes
        self.matched = RecentIds()
        self.remote_matches: BoundedMap[bytes, str] = BoundedMap(WATCHED_COUNT_MAX)
        """The matched ids that came from other holders, with their namespaces."""
        self.seen_us: BoundedMap[bytes, int] = BoundedMap(WATCHED_COUNT_MAX)
        """When each event from another holder was first fetched."""
        self.last_seen_us = 0
        self.blind_until_row = 0
        """Forgets up to this row came before the state, so any of them may be relevant."""
        self.is_unseeded = False
        """The search for a query's stored matches is still due, so any forget may be relevant."""
        self.has_unfollowed_matches = False
        """A query had more stored matches than a watch follows, so it misses some forgets."""
        self.has_overflowed = False
        """A filter has matched too many ids to keep, so any forget may be relevant."""

    def add_filter_matches(self, ids: Sequence[bytes]) -> None:
        """Keeps all of a filter's ids or none, because a part cannot rule out a forget."""
        if self.has_overflowed:
            return
        self.matched.add(*ids)
        if len(self.matched) >= WATCHED_COUNT_MAX:
            self.has_overflowed = True
            self.matched = RecentIds()

    @property
    def size(self) -> int:
        """Its memory, counted in ids."""
        packed_count = math.ceil((self._key_bytes + SHORT_ID_BYTES * len(self.matched)) / ID_BYTES)
        return EMPTY_STATE_IDS + packed_count + len(self.remote_matches) + len(self.seen_us)


class WatchStates:
    """Evicts the least recently used states when they exceed `ID_COUNT_MAX` together."""

    def __init__(self) -> None:
        self._entries: OrderedDict[Hashable, tuple[WatchState, int]] = OrderedDict()
        self._size = 0
        self.catching_up = CallLimiter(RESUMING_COUNT_MAX)
        """For the scan of a watch that is far behind."""
        self.seeding = CallLimiter(RESUMING_COUNT_MAX)
        """For the search that fills a new state. After a restart, every watch needs one."""
        self.late_seeding = trio.Lock()
        """Held by the search of a watch that has resumed without waiting for it."""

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
