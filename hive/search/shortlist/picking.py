"""Picks the highest of many values without sorting them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hive.search.storage.catalogue import Integers
from hive.search.storage.postings import run_bounds

SAMPLE_STEP: Final = 61

TieBreak = Callable[[Integers], NDArray[Any]]
"""Maps indexes to keys. Among equal values, the lowest keys win."""


def top_indexes(values: NDArray[Any], count: int, tie_break: TieBreak = np.negative) -> Integers:
    """The ascending indexes of the `count` highest positive values. By default the last ties win.

    The result for a larger `count` includes this one, which pages by offset rely on.
    """
    indexes = _high_indexes(values, count)
    if len(indexes) <= count:
        return indexes
    own = values.take(indexes)
    least = _nth_highest(own, count)
    is_kept = own > least
    tied = (own == least).nonzero()[0]
    if (free_count := count - np.count_nonzero(is_kept)) < len(tied):
        tied = tied.take(tie_break(indexes.take(tied)).argpartition(free_count)[:free_count])
    is_kept[tied] = True
    return indexes.compress(is_kept)


def turns_of(keys: NDArray[np.integer]) -> Integers:
    """For each key, how often it has occurred before: 0, 0, 1, 2 for 7, 5, 7, 7."""
    turns = np.zeros(len(keys), dtype=np.int64)
    if distinct_count(keys) < len(keys):
        order = keys.argsort(kind="stable")
        ascending = keys.take(order)
        turns[order] = np.arange(len(keys)) - ascending.searchsorted(ascending)
    return turns


def distinct(parts: Sequence[Integers]) -> Integers:
    """The slots of all parts, ascending and without repeats. `np.unique` is much slower."""
    slots = np.concatenate(parts, dtype=np.uint32, casting="unsafe")
    slots.sort()
    return slots.take(run_bounds(slots)[:-1]).astype(np.int64)


def distinct_count(keys: NDArray[np.integer]) -> int:
    ascending = np.sort(keys)
    return len(keys) - int(np.count_nonzero(ascending[1:] == ascending[:-1]))


def _high_indexes(values: NDArray[Any], count: int) -> Integers:
    """A superset of `top_indexes`. A threshold from a sample is far cheaper than a partition."""
    sample = values[::SAMPLE_STEP]
    sample = sample.compress(sample > 0)  # many equal values partition slowly
    rank = 3 * count // (2 * SAMPLE_STEP) + 10
    if len(sample) > 2 * rank:
        threshold = _nth_highest(sample, rank)
        indexes: Integers = (values >= threshold).nonzero()[0]
        if len(indexes) >= count:
            return indexes
    return (values > 0).nonzero()[0]


def _nth_highest(values: NDArray[Any], count: int) -> Any:
    wide = values.astype(np.promote_types(values.dtype, np.uint32))  # 16 bits partition slowly
    wide.partition(-count)
    return wide.item(-count)
