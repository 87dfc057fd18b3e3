"""Keeps the entries that one reader has decoded, until the store changes."""

from __future__ import annotations

import weakref
from typing import Any, Final

from hive.memory.deltas.log import Held
from hive.wire.ids import DeltaId

BYTES_MAX: Final = 512 * 1_024
_ENTRY_BYTES: Final = 1_024
"""About the size of a decoded entry without its body."""


class DecodedEntries:
    """A cache for `LmdbReader.deltas`, for one thread.

    Every read names its snapshot, and any other snapshot empties the cache. So a read gets exactly
    what it would have decoded, and a forgotten body never outlives the commit that erased it.
    """

    def __init__(self) -> None:
        self._snapshot: tuple[weakref.ref[Any], int] | None = None
        self._entries: dict[tuple[DeltaId, bool], Held] = {}
        self._size_bytes = 0

    def use_snapshot(self, env: Any, transaction_id: int) -> None:
        """The reference is weak, so that a file which a rewrite has replaced can be closed."""
        snapshot = weakref.ref(env), transaction_id
        if snapshot != self._snapshot:
            self._snapshot = snapshot
            self._entries.clear()
            self._size_bytes = 0

    def get(self, id: DeltaId, *, with_proof: bool) -> Held | None:
        held = self._entries.get((id, True))
        return held if held or with_proof else self._entries.get((id, False))

    def add(self, held: Held, *, with_proof: bool) -> None:
        """A full cache keeps what it has."""
        if self._size_bytes < BYTES_MAX:
            self._size_bytes += _ENTRY_BYTES + len(held.delta.body)
            self._entries[held.delta.id, with_proof] = held
