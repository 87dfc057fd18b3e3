"""What ranking derives from one namespace under one filter, whatever the question."""

from __future__ import annotations

from dataclasses import replace
from hashlib import sha256
from typing import Protocol

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.filters import NO_CORRECTIONS, RecallFilter
from hive.search.storage.catalogue import FOREVER, Catalogue, Integers, Mask


class Rows(Protocol):
    """What a layout reads of a namespace's `Columns`."""

    count: int
    catalogue: Catalogue

    @property
    def ends(self) -> NDArray[np.int64]: ...

    @property
    def terms(self) -> NDArray[np.uint32]: ...

    def times(self, filter: RecallFilter) -> NDArray[np.int64]: ...


def layout_key(filter: RecallFilter) -> bytes:
    """Identifies a filter, which is not kept: it can take megabytes, or quote an erased value."""
    conditions = replace(filter, hidden=frozenset(), corrections=NO_CORRECTIONS)
    ids_hash = hash((filter.hidden, filter.corrections))  # 64 bits, which a frozenset caches
    return sha256(repr((conditions, ids_hash)).encode()).digest()


class Layout:
    """Columns by slot. A slot without a visible neighbour is its own `previous` or `next`."""

    def __init__(
        self, columns: Rows, visible: Mask, filter: RecallFilter, earlier: Layout | None = None
    ) -> None:
        """Reuses an `earlier` layout. Rows may have been appended since, but none forgotten."""
        self.visible: Mask = visible
        self.count = int(np.count_nonzero(visible))
        self.stamps = columns.catalogue.stamps
        self.times = columns.times(filter)
        self.first_end_ms = int(self.times[2].min(initial=FOREVER))

        first_added = len(earlier.visible) if earlier else 0
        added = np.arange(first_added, columns.count)
        last_terms = columns.terms.take(columns.ends[first_added:] - 1)
        self.lengths: NDArray[np.int32] = last_terms.view(np.int32)
        self.previous: Integers = added
        self.next: Integers = added.copy()
        changed = None
        if earlier:
            self.lengths = np.append(earlier.lengths, self.lengths)
            self.previous = np.append(earlier.previous, added)
            self.next = np.append(earlier.next, added)
            changed = np.append(np.flatnonzero(earlier.visible != visible[:first_added]), added)
        self._link(columns.catalogue, changed)
        self.total_length = int(self.lengths.sum(where=visible))
        self.has_neighbour: Mask = self.previous != self.next

    def _link(self, catalogue: Catalogue, changed: Integers | None) -> None:
        """Finds the neighbours in the sources of the `changed` slots, or else in all sources."""
        order = catalogue.reading_order(changed)
        if changed is not None:
            self.previous[order] = order
            self.next[order] = order
        earlier, later = catalogue.neighbours(self.visible, order)
        self.previous[later] = earlier
        self.next[earlier] = later
