"""Slices a sequence into batches. Unlike `itertools.batched`, a batch keeps the sequence's type."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Protocol, Self


class _Sliceable(Protocol):
    def __len__(self) -> int: ...

    def __getitem__(self, part: slice, /) -> Self: ...


def batched[S: _Sliceable](values: S, count: int) -> Iterator[S]:
    """Consecutive slices of `count` values. The last may be shorter, and none is empty."""
    for start in range(0, len(values), count):
        yield values[start : start + count]


def batched_by_size[T](
    values: Iterable[T], size_of: Callable[[T], int], size_max: int, count_max: int | None = None
) -> Iterator[list[T]]:
    """Batches whose sizes add up to at most `size_max`. A larger value gets its own batch."""
    batch: list[T] = []
    total = 0
    for value in values:
        size = size_of(value)
        if batch and (len(batch) == count_max or total + size > size_max):
            yield batch
            batch = []
            total = 0
        batch.append(value)
        total += size
    if batch:
        yield batch
