"""Sorts without holding the interpreter lock, and the index, for long."""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

from hive.batches import batched

SORT_COUNT: Final = 4_096


def sorted_in_runs[T](
    items: Sequence[T], note_work: Callable[[int], None], key: Callable[[T], Any] | None = None
) -> Iterator[T]:
    """A stable sort of short runs, which are merged as the result is read."""
    if len(items) <= SORT_COUNT:
        return iter(_sorted(items, key))
    return _merged(items, note_work, key)


def _sorted(items: Sequence[Any], key: Callable[[Any], Any] | None) -> list[Any]:
    return sorted(items, key=key)


def _merged(
    items: Sequence[Any], note_work: Callable[[int], None], key: Callable[[Any], Any] | None
) -> Iterator[Any]:
    runs = []
    for run in batched(items, SORT_COUNT):
        runs.append(_sorted(run, key))
        note_work(len(run))
    for item in heapq.merge(*runs, key=key):
        note_work(1)
        yield item
