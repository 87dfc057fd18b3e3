"""The slots that a query may return, with what does not depend on the question."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final

import numpy as np

from hive.search.shortlist.ports import RowSketch
from hive.search.storage.catalogue import Integers, Mask

FEW_DIVISOR: Final = 8
"""Below this fraction of the slots, reading each of them is faster than a pass over all."""
COMPARED_ORGS_MAX: Final = 8
"""For so few organisations, comparing is ten times faster than a lookup table."""
NARROWED_COUNT_MAX: Final = 3


class Allowed:
    """An immutable set of slots. Queries with the same filter can share it."""

    def __init__(self, sketch: RowSketch, mask: Mask) -> None:
        self._sketch = sketch
        self.mask = mask
        self.count = int(np.count_nonzero(mask))
        self.is_all = self.count == len(mask)
        self._narrowed: dict[tuple[int, ...], Allowed] = {}

    @cached_property
    def few(self) -> Integers | None:
        """The slots, if there are so few that passes over all slots would be wasteful."""
        return np.flatnonzero(self.mask) if FEW_DIVISOR * self.count < len(self.mask) else None

    @cached_property
    def total_length(self) -> int:
        if self.few is None:
            return max(1, self._sketch.total_length(self.mask))
        return max(1, int(self._sketch.lengths.take(self.few).sum()))

    @cached_property
    def has_neighbours(self) -> bool:
        return self._sketch.has_neighbours(self.mask)

    def among(self, slots: Integers) -> Integers:
        """Those of the slots that are allowed."""
        return slots if self.is_all else slots.compress(self.mask.take(slots))

    def within(self, mask: Mask) -> Allowed:
        return Allowed(self._sketch, self.mask & mask)

    def of_orgs(self, numbers: Iterable[int]) -> Allowed:
        """The slots of some organisations. Flood protection and `context` repeat a few sets."""
        wanted = tuple(sorted(numbers))
        if wanted not in self._narrowed:
            if len(self._narrowed) == NARROWED_COUNT_MAX:
                del self._narrowed[next(iter(self._narrowed))]
            orgs = self._sketch.orgs[: len(self.mask)]
            if len(wanted) > COMPARED_ORGS_MAX:
                is_wanted = np.isin(np.arange(len(self._sketch.org_numbers)), wanted).take(orgs)
            else:
                is_wanted = np.isin(orgs, np.array(wanted, dtype=orgs.dtype), kind="sort")
            self._narrowed[wanted] = self.within(is_wanted)
        return self._narrowed[wanted]


def mask_of(sketch: RowSketch, row_ids: Sequence[int] | Integers, size: int) -> Mask:
    """The first `size` slots, true for these rows."""
    mask = np.zeros(size, dtype=np.bool_)
    slots = sketch.slots_of(row_ids)
    mask[slots[slots < size]] = True
    return mask
