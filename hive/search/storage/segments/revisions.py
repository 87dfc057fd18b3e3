"""The updates and invalidations that a namespace's segments had when it was loaded."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.search.storage.catalogue import ID_PREFIX_BYTES, Integers, Mask
from hive.search.storage.contents import DELTA_ID_BYTES
from hive.search.storage.dictionary import Prefix
from hive.search.storage.segments.segment import Segment

_ID: Final = np.dtype(f"S{DELTA_ID_BYTES}")
"""numpy can sort and search ids of this type."""


class SealedRevisions:
    """Their slots, sorted by the id of their target. It is built without a Python loop."""

    def __init__(self, placed: Sequence[tuple[int, Segment]], live: Mask) -> None:
        """Each segment comes with its first slot."""
        targets = [np.zeros((0, DELTA_ID_BYTES), dtype=np.uint8)]
        slots = [np.zeros(0, dtype=np.int64)]
        for offset, segment in placed:
            values, own = segment.dictionary.fixed_items(Prefix.TARGET, DELTA_ID_BYTES)
            is_live = live[offset:][own]
            targets.append(values[is_live])
            slots.append(own[is_live] + np.int64(offset))
        unsorted = np.concatenate(targets).view(_ID).ravel()
        order = unsorted.argsort(kind="stable")
        self._targets = unsorted[order]
        self._slots = np.concatenate(slots)[order]

    def __len__(self) -> int:
        return len(self._slots)

    def of(self, id: bytes) -> list[int]:
        """The slots that target this id."""
        if not self or len(id) != DELTA_ID_BYTES:
            return []
        first = self._targets.searchsorted(id)
        found: list[int] = self._slots[first : self._targets.searchsorted(id, "right")].tolist()
        return found

    def target_prefixes(self) -> Integers:
        """As `id_prefixes`."""
        first_words = self._targets.view(">u8")[:: DELTA_ID_BYTES // 8]
        return (first_words >> 8 * (8 - ID_PREFIX_BYTES)).astype(np.int64)

    def edges(self, slots: Integers, ids: NDArray[np.void]) -> tuple[Integers, Integers]:
        """The revisions that target one of these slots with these ids, and their targets."""
        if not len(slots):
            return slots, slots
        order = ids.view(_ID).argsort(kind="stable")
        ordered = ids.view(_ID)[order]
        places = ordered.searchsorted(self._targets, "right") - 1
        is_found = ordered[places] == self._targets
        return self._slots[is_found], slots[order[places[is_found]]]
