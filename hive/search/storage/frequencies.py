"""Counts the visible rows that contain each of many terms."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from hive.search.storage.catalogue import Mask
from hive.search.storage.postings import Piece


def count_rows(
    lookups: Iterable[tuple[int, Iterable[Piece]]], term_count: int, visible: Mask
) -> tuple[int, list[int]]:
    """The number of `visible` slots, and of those with each term. A lookup has its slots' offset.

    The counts are exact, because a sample of the postings would depend on the invisible rows.
    """
    count = int(np.count_nonzero(visible))
    is_all_visible = count == len(visible)
    totals = [0] * term_count
    for offset, pieces in lookups:
        own = visible[offset:]
        for number, slots, _ in pieces:
            found = len(slots) if is_all_visible else np.count_nonzero(own.take(slots))
            totals[number] += int(found)
    return count, totals
