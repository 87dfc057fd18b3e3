"""The neighbours of the rows that pass a filter, looked up only for the rows that a query reaches.

A `Layout` links every row of a namespace, and must be built again for each filter. This finds the
same links on demand and remembers them, so a new filter costs no more than its query needs.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.search.ranking.scoring import Part
from hive.search.storage.catalogue import Catalogue, Integers, Mask
from hive.search.storage.segments.columns import split

FIRST_TESTED_COUNT: Final = 1_024
"""Rows among which a pair of neighbours is sought first. Each further try has 32 times more."""


class Neighbours:
    """For some namespaces laid end to end. A slot without a neighbour is its own neighbour."""

    def __init__(self, parts: Sequence[Part], offsets: Sequence[int]) -> None:
        """A part's layout is used if it has one."""
        self._parts = parts
        self._offsets = offsets
        self._orders: dict[int, _FilteredOrder] = {}
        """By the number of the part."""

    def exist_among(self, allowed: Mask) -> bool:
        """Whether an allowed slot has a neighbour. Those of an allowed slot must be allowed too."""
        for part, offset in zip(self._parts, self._offsets, strict=True):
            own = allowed[offset : offset + part.columns.count]
            if part.layout is None:
                if _has_pair(part.columns.catalogue, own):
                    return True
            elif (part.layout.has_neighbour & own).any():
                return True
        return False

    def previous(self, slots: Integers) -> Integers:
        return self._follow(self._known[0], slots, -1)

    def next(self, slots: Integers) -> Integers:
        return self._follow(self._known[1], slots, 1)

    @cached_property
    def _known(self) -> NDArray[np.int32]:
        """Each slot's previous and next slot, plus one. It is 0 until it is looked up."""
        known = np.zeros((2, self._offsets[-1] + self._parts[-1].columns.count), dtype=np.int32)
        for part, offset in zip(self._parts, self._offsets, strict=True):
            if part.layout:
                span = slice(offset, offset + part.columns.count)
                known[0, span] = part.layout.previous + (offset + 1)
                known[1, span] = part.layout.next + (offset + 1)
        return known

    def _follow(self, known: NDArray[np.int32], slots: Integers, step: int) -> Integers:
        found = known.take(slots)
        if len(missing := slots.compress(found == 0)):
            for number, own in split(np.sort(missing), self._offsets):
                if number not in self._orders:
                    self._orders[number] = _FilteredOrder(self._parts[number])
                offset = self._offsets[number]
                known[own + offset] = self._orders[number].adjacent(own, step) + (offset + 1)
            found = known.take(slots)
        return found.astype(np.int64) - 1


class _FilteredOrder:
    """The reading order of a namespace's visible rows. A *place* is an index into that of all."""

    def __init__(self, part: Part) -> None:
        self._catalogue = part.columns.catalogue
        self._order = self._catalogue.reading_order()
        self._visible = part.visible

    def adjacent(self, slots: Integers, step: int) -> Integers:
        """The neighbour before each slot for a `step` of -1, and the one after it for 1."""
        if not len(self._order):
            return slots
        places = self._catalogue.reading_places().take(slots)
        asked = ((places >= 0) & self._visible.take(slots)).nonzero()[0]
        own = slots.take(asked)
        others = self._nearest_visible(places.take(asked), step)
        earlier, later = (own, others) if step > 0 else (others, own)
        found = slots.copy()
        found[asked] = np.where(self._catalogue.are_neighbours(earlier, later), others, own)
        return found

    def _nearest_visible(self, places: NDArray[np.int32], step: int) -> Integers:
        """The visible slot next to each visible place. At either end, it is the place's own."""
        found = self._order.take(places + step, mode="clip")
        if len(hidden := (~self._visible.take(found)).nonzero()[0]):
            shown = self._visible_places
            nearest = shown.take(shown.searchsorted(places.take(hidden)) + step, mode="clip")
            found[hidden] = self._order.take(nearest)
        return found

    @cached_property
    def _visible_places(self) -> Integers:
        return np.flatnonzero(self._visible.take(self._order))


def _has_pair(catalogue: Catalogue, visible: Mask) -> bool:
    order = catalogue.reading_order()
    count = FIRST_TESTED_COUNT
    while not len(catalogue.neighbours(visible, order[:count])[0]):
        if count >= len(order):
            return False
        count *= 32
    return True
