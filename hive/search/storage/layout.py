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

    @property
    def catalogue(self) -> Catalogue: ...

    def word_counts(self, first: int = 0) -> NDArray[np.int32]: ...

    def times(self, filter: RecallFilter) -> NDArray[np.int64]: ...


def layout_key(filter: RecallFilter) -> bytes:
    """Identifies a filter, which is not kept: it can take megabytes, or quote an erased value."""
    conditions = replace(
        filter, hidden=frozenset(), imported=frozenset(), corrections=NO_CORRECTIONS
    )
    # A frozenset caches its hash.
    ids_hash = hash((filter.hidden, filter.imported, filter.corrections, filter.ended))
    return sha256(repr((conditions, ids_hash)).encode()).digest()


class Layout:
    """Columns by slot. A slot without a visible neighbour is its own `previous` or `next`."""

    def __init__(
        self, columns: Rows, visible: Mask, filter: RecallFilter, earlier: Layout | None = None
    ) -> None:
        """Reuses an `earlier` layout. Rows may have been appended or `forgotten` since."""
        self.forgotten: dict[int, int] = {}
        """The slots that were forgotten after it was built, each with its former thread."""
        self.visible: Mask = visible
        self.count = int(np.count_nonzero(visible))
        self.stamps = columns.catalogue.stamps
        self.times = columns.times(filter)
        self.first_end_ms = int(self.times[2].min(initial=FOREVER))

        first_added = len(earlier.visible) if earlier else 0
        added = np.arange(first_added, columns.count)
        self.lengths: NDArray[np.int32] = columns.word_counts(first_added)
        self.previous: Integers = added
        self.next: Integers = added.copy()
        changed = None
        if earlier:
            self.lengths = np.append(earlier.lengths, self.lengths)
            self.previous = np.append(earlier.previous, added)
            self.next = np.append(earlier.next, added)
            changed = np.append(np.flatnonzero(earlier.visible != visible[:first_added]), added)
        self._link(columns.catalogue, changed, earlier.forgotten if earlier else {})
        self.total_length = int(self.lengths.sum(where=visible))
        self.has_neighbour: Mask = self.previous != self.next

    def copy_links(self, slots: Integers, previous: Integers, next: Integers) -> None:
        """For a copy of some ascending slots: links each to those of its neighbours that it has."""
        for own, neighbours in ((self.previous, previous), (self.next, next)):
            places = slots.searchsorted(neighbours)
            np.copyto(own, places, where=slots.take(places, mode="clip") == neighbours)
        self.has_neighbour = previous != next

    def _link(
        self, catalogue: Catalogue, changed: Integers | None, forgotten: dict[int, int]
    ) -> None:
        """Finds the neighbours in the sources of the `changed` slots, or else in all sources."""
        order = catalogue.reading_order(changed, forgotten.values())
        for slot in forgotten:
            self.previous[slot] = slot
            self.next[slot] = slot
        if changed is not None:
            self.previous[order] = order
            self.next[order] = order
        earlier, later = catalogue.neighbours(self.visible, order)
        self.previous[later] = earlier
        self.next[earlier] = later
