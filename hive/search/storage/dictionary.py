"""Maps the values that filters ask for to the slots of one segment."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterator, Sequence
from itertools import chain, pairwise
from typing import Final, NamedTuple, TypeAlias

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view
from numpy.typing import NDArray

Slots: TypeAlias = NDArray[np.uint16]

SEARCH_COST: Final = 32
"""A binary search takes as long as reading this many values in order."""


class Prefix:
    """The first byte of a value says what the rest is."""

    AUTHOR: Final = b"a"
    FIELD: Final = b"f"
    KEY: Final = b"k"
    LABEL: Final = b"l"
    ORIGIN: Final = b"o"
    TARGET: Final = b"t"


def label_value(label: int) -> bytes:
    return Prefix.LABEL + label.to_bytes(8, signed=True)


def prefix_range(prefix: bytes) -> tuple[bytes, bytes]:
    """The bounds of the values that start with a prefix; the upper one is exclusive."""
    stem = prefix.rstrip(b"\xff")
    return prefix, stem[:-1] + bytes([stem[-1] + 1])


class Pairs(NamedTuple):
    """`slots[n]` has the value `values[numbers[n]]`. A value may be repeated or unused."""

    values: list[bytes]
    numbers: NDArray[np.int64]
    slots: NDArray[np.int64]

    def moved(self, new_slots: NDArray[np.int64]) -> Pairs:
        """With other slot numbers. A negative one drops the slot."""
        slots = new_slots.take(self.slots)
        return Pairs(self.values, self.numbers[slots >= 0], slots[slots >= 0])


class Dictionary:
    """Distinct values in ascending order, so that a range of them has consecutive `slots`."""

    def __init__(
        self,
        text: NDArray[np.uint8],
        offsets: NDArray[np.uint32],
        starts: NDArray[np.uint32],
        slots: Slots,
    ) -> None:
        """Value n begins at `offsets[n]` in `text`, and its slots at `starts[n]` in `slots`."""
        self.arrays = text, offsets, starts, slots
        self.starts = starts
        self.slots = slots
        self._text = text.data
        self._offsets = offsets.data
        self._count = len(starts) - 1

    @classmethod
    def of(cls, parts: Sequence[Pairs]) -> Dictionary:
        used = (
            part.values[number]
            for part in parts
            for number in np.flatnonzero(np.bincount(part.numbers)).tolist()
        )
        values = sorted(dict.fromkeys(used))
        ranks = {value: rank for rank, value in enumerate(values)}
        keys = []
        for part in parts:
            own = np.array([ranks.get(value, 0) for value in part.values], dtype=np.int64)
            keys.append(own.take(part.numbers) << 16 | part.slots)
        ordered = np.sort(np.concatenate(keys))
        return cls(
            np.frombuffer(b"".join(values), np.uint8),
            np.cumsum([0, *map(len, values)], dtype=np.uint32),
            ordered.searchsorted(np.arange(len(values) + 1) << 16).astype(np.uint32),
            ordered.astype(np.uint16),
        )

    def value(self, number: int) -> bytes:
        return self._text[self._offsets[number] : self._offsets[number + 1]].tobytes()

    def rank(self, value: bytes) -> int:
        """The number of lower values."""
        return bisect_left(range(self._count), value, key=self.value)

    def between(self, low: bytes, high: bytes) -> Slots:
        return self.slots[self.starts[self.rank(low)] : self.starts[self.rank(high)]]

    def having(self, values: Collection[bytes]) -> Slots:
        """The slots with any of the values."""
        numbers: Sequence[int] = range(self._count)
        if SEARCH_COST * len(values) < self._count:
            numbers = [number for number in map(self.rank, values) if number < self._count]
        found = [self._slots_of(number) for number in numbers if self.value(number) in values]
        return found[0] if len(found) == 1 else np.concatenate([self.slots[:0], *found])

    def items(self, prefix: bytes) -> Iterator[tuple[bytes, list[int]]]:
        """The rest of each value with this prefix, and its slots."""
        for number in range(*map(self.rank, prefix_range(prefix))):
            yield self.value(number)[len(prefix) :], self._slots_of(number).tolist()

    def fixed_items(self, prefix: bytes, length: int) -> tuple[NDArray[np.uint8], Slots]:
        """`items` as two arrays with a row for each slot. Values of another length are left out."""
        text, offsets, starts, slots = self.arrays
        first, end = map(self.rank, prefix_range(prefix))
        numbers = np.arange(first, end).repeat(np.diff(starts[first : end + 1]))
        fits = offsets[numbers + 1] - offsets[numbers] == len(prefix) + length
        if not fits.any():
            return np.zeros((0, length), dtype=np.uint8), slots[:0]
        values = sliding_window_view(text, length)[offsets[numbers[fits]] + len(prefix)]
        return values, slots[starts[first] : starts[end]][fits]

    def pairs(self) -> Pairs:
        text = self._text.tobytes()
        values = [text[start:end] for start, end in pairwise(self._offsets)]
        numbers = np.arange(self._count).repeat(np.diff(self.starts))
        return Pairs(values, numbers, self.slots.astype(np.int64))

    def bytes_by_slot(self, slot_count: int) -> NDArray[np.number]:
        """The length of each slot's values."""
        lengths = np.diff(self.arrays[1]).repeat(np.diff(self.starts))
        return np.bincount(self.slots, lengths, slot_count)

    def _slots_of(self, number: int) -> Slots:
        return self.slots[self.starts.item(number) : self.starts.item(number + 1)]


class GrowingDictionary:
    """The same lookups for the newest rows, which are in no segment yet."""

    def __init__(self) -> None:
        self._slots: dict[bytes, list[int]] = {}

    def add(self, value: bytes, slot: int) -> None:
        self._slots.setdefault(value, []).append(slot)

    def between(self, low: bytes, high: bytes) -> Slots:
        return self.having([value for value in self._slots if low <= value < high])

    def having(self, values: Collection[bytes]) -> Slots:
        return np.fromiter(chain(*(self._slots.get(value, ()) for value in values)), np.uint16)

    def pairs(self) -> Pairs:
        counts = np.fromiter(map(len, self._slots.values()), np.int64)
        slots = np.fromiter(chain(*self._slots.values()), np.int64)
        return Pairs(list(self._slots), np.arange(len(counts)).repeat(counts), slots)
