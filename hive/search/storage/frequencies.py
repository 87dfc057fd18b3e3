"""Counts the rows that contain each of many terms, without reading the whole of long postings."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import numpy as np

from hive.search.storage.catalogue import Mask
from hive.search.storage.postings import Piece

SAMPLE_COUNT: Final = 128
"""A longer posting list is sampled. A common word has little weight, so its count may be rough."""


def count_rows(
    lookups: Iterable[tuple[int, Iterable[Piece]]], term_count: int, visible: Mask
) -> tuple[int, list[int]]:
    """The number of `visible` slots, and of those with each term. A lookup has its slots' offset.

    A sample that is mostly invisible is replaced by an exact count. So another organisation's
    flood of a word cannot change the count of a word that few of our own rows have.
    """
    totals = np.zeros(term_count, dtype=np.int64)
    for offset, pieces in lookups:
        if not (listed := list(pieces)):
            continue
        numbers, postings, _ = zip(*listed, strict=True)
        own = visible[offset:]
        samples = [slots[:: len(slots) // SAMPLE_COUNT + 1] for slots in postings]
        lengths = np.array(list(map(len, postings)))
        sizes = np.array(list(map(len, samples)))
        is_visible = own.take(np.concatenate(samples))
        seen = np.add.reduceat(is_visible, sizes.cumsum() - sizes, dtype=np.int64)
        counts = seen * lengths // sizes
        for at in np.flatnonzero((sizes < lengths) & (2 * seen < sizes)).tolist():
            counts[at] = np.count_nonzero(own.take(postings[at]))
        np.add.at(totals, list(numbers), counts)
    return int(np.count_nonzero(visible)), totals.tolist()
