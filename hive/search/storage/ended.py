"""Finds the slots of the rows that a filter lists as ended."""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

import numpy as np

from hive.search.storage.catalogue import Integers


class EndedSlots(NamedTuple):
    """The slots, among the first `slot_count` of a namespace, that have one of the `rows`."""

    rows: frozenset[int]
    slot_count: int
    slots: Integers

    @classmethod
    def of(cls, rows: frozenset[int], column: Integers, known: EndedSlots | None) -> EndedSlots:
        """`column` has the row of each slot. Queries repeat a set, so only new slots are tested."""
        if known is None or known.rows is not rows:
            known = cls(rows, 0, np.zeros(0, dtype=np.int64))
        added = column[known.slot_count :]
        if not len(added):
            return known
        wanted = sorted_rows(rows)
        if len(added) < len(wanted):
            is_ended = wanted.take(wanted.searchsorted(added), mode="clip") == added
        else:
            is_ended = np.isin(added, wanted)
        slots = np.append(known.slots, known.slot_count + np.flatnonzero(is_ended))
        return cls(rows, len(column), slots)


@lru_cache(maxsize=4)
def sorted_rows(rows: frozenset[int]) -> Integers:
    """An array that all namespaces of a query share. The caller must not change it."""
    return np.sort(np.fromiter(rows, np.int64, len(rows)))
