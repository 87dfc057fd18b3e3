"""The keys and metadata fields of one namespace's rows, for the embedded index."""

from __future__ import annotations

from array import array
from bisect import bisect_left, insort
from collections.abc import Callable, Iterator, Sequence
from functools import reduce
from itertools import accumulate, pairwise
from typing import Any, Final
from zlib import crc32

import numpy as np
from numpy.typing import NDArray

from hive.memory.queries.where import PATH_BYTES, Clause, Condition, Field, Group
from hive.search.backend import key_order, key_order_end

_ERASED: Final = bytes(PATH_BYTES)
COMPARED_COUNT_MAX: Final = 256
"""With more fields than this, comparing their checksums first is faster."""


def clause_mask(
    clause: Clause, at_path: Callable[[Condition], NDArray[np.bool_]]
) -> NDArray[np.bool_]:
    """The slots for which a clause holds. `at_path` tests one path, and ignores negation."""
    if isinstance(clause, Group):
        parts = (clause_mask(part, at_path) for part in clause.parts)
        return reduce(np.logical_or if clause.is_any else np.logical_and, parts)
    found = at_path(clause)
    if clause.elements_path:
        found |= at_path(clause.on_elements)
    return ~found if clause.is_negated else found


class FieldColumns:
    """Metadata fields in slot order. The caller holds the lock."""

    def __init__(self) -> None:
        self._slots = array("q")
        self._paths = bytearray()
        self._values: list[bytes] = []
        self._checksums = array("I")
        """The CRC of each value, so that a test for equality reads only the likely matches."""

    def append(self, slot: int, fields: Sequence[Field]) -> None:
        for path, value in fields:
            self._slots.append(slot)
            self._paths += path
            self._values.append(value)
            self._checksums.append(crc32(value))

    def forget(self, slot: int) -> None:
        first, end = (bisect_left(self._slots, each) for each in (slot, slot + 1))
        self._paths[first * PATH_BYTES : end * PATH_BYTES] = _ERASED * (end - first)
        self._values[first:end] = [b""] * (end - first)
        self._checksums[first:end] = array("I", [0] * (end - first))

    def matching(self, clause: Clause, slot_count: int) -> NDArray[np.bool_]:
        """The slots for which the clause holds."""
        return clause_mask(clause, lambda condition: self._at_path(condition, slot_count))

    def between(self, first: int, end: int) -> Iterator[tuple[int, bytes]]:
        """Each field of a range of slots: its slot, and its path followed by its value."""
        for at in range(bisect_left(self._slots, first), bisect_left(self._slots, end)):
            path = bytes(self._paths[at * PATH_BYTES : (at + 1) * PATH_BYTES])
            yield self._slots[at], path + self._values[at]

    def _at_path(self, condition: Condition, slot_count: int) -> NDArray[np.bool_]:
        """Compares only the values at the condition's path, and ignores its negation."""
        # No view is kept in a variable, because it would block resizing.
        wanted = np.frombuffer(self._paths, np.int64) == np.frombuffer(condition.path, np.int64)[0]
        options, low, high = condition.options, condition.low, condition.high
        found = np.full(slot_count, condition.or_missing)
        if condition.or_missing:
            found[np.frombuffer(self._slots, np.int64)[wanted]] = False
        if low >= high and len(wanted) > COMPARED_COUNT_MAX + len(options):
            sought = np.fromiter(map(crc32, options), np.uint32)
            wanted &= np.isin(np.array(self._checksums), sought, kind="sort")
        places = np.flatnonzero(wanted)
        values = map(self._values.__getitem__, places.tolist())
        slots = np.frombuffer(self._slots, np.int64)[places]
        if low >= high:
            holds = list(map(options.__contains__, values))
        else:
            holds = [each in options or low <= each < high for each in values]
        found[slots[np.array(holds, dtype=np.bool_)]] = True
        return found

    def compacted(self, moved: Sequence[int]) -> FieldColumns:
        """A copy with new slot numbers; a negative one drops the row."""
        made = FieldColumns()
        for at, (slot, value) in enumerate(zip(self._slots, self._values, strict=True)):
            if moved[slot] >= 0:
                path = bytes(self._paths[at * PATH_BYTES : (at + 1) * PATH_BYTES])
                made.append(moved[slot], [Field(path, value)])
        return made

    @property
    def size_bytes(self) -> int:
        """An estimate of the memory used."""
        return estimate_bytes(self._values)

    def sizes(self) -> Iterator[tuple[int, int]]:
        """The slot and the estimated memory of each field."""
        for slot, value in zip(self._slots, self._values, strict=True):
            yield slot, estimate_bytes((value,))

    def to_bytes(self) -> bytes:
        """A count, three columns of eight bytes a field, and the values."""
        ends = array("q", accumulate(map(len, self._values)))
        return b"".join([len(ends).to_bytes(8), self._slots, self._paths, ends, *self._values])

    @classmethod
    def from_bytes(cls, content: bytes) -> FieldColumns:
        made, size = cls(), 8 * int.from_bytes(content[:8])
        slots, paths, ends = (content[8 + at * size :][:size] for at in range(3))
        values = content[8 + 3 * size :]
        made._slots, made._paths = array("q", slots), bytearray(paths)
        made._values = [values[first:end] for first, end in pairwise([0, *array("q", ends)])]
        made._checksums = array("I", map(crc32, made._values))
        return made


class KeyTable:
    """The live versions of each (organisation, key), oldest first. The caller holds the lock."""

    def __init__(self) -> None:
        self._versions: dict[tuple[bytes, str], list[int]] = {}
        self._keys: dict[int, tuple[bytes, str]] = {}
        self._sorted: array[int] | None = None
        """The slots by key, from the first search for a prefix on."""

    def add(self, slot: int, org: bytes, key: str, order: Callable[[int], Any]) -> None:
        self._keys[slot] = org, key
        insort(self._versions.setdefault((org, key), []), slot, key=order)
        if self._sorted is not None:
            insort(self._sorted, slot, key=self._sort_key)

    def forget(self, slot: int) -> None:
        if self._sorted is not None and slot in self._keys:
            del self._sorted[bisect_left(self._sorted, self._sort_key(slot), key=self._sort_key)]
        if (key := self._keys.pop(slot, None)) is not None:
            self._versions[key].remove(slot)
            if not self._versions[key]:
                del self._versions[key]

    def sizes(self) -> Iterator[tuple[int, int]]:
        """The slot and the estimated memory of each key."""
        for slot, (_, key) in self._keys.items():
            yield slot, estimate_bytes((), (key,))

    def key_at(self, slot: int) -> str | None:
        return self._keys[slot][1] if slot in self._keys else None

    def versions_at(self, slot: int) -> Sequence[int]:
        """The versions that share a key with this slot; none if it has no key."""
        return self._versions[self._keys[slot]] if slot in self._keys else ()

    def starting_with(self, prefix: str) -> NDArray[np.int64]:
        """The slots whose keys have this prefix, in `key_order`."""
        if self._sorted is None:
            self._sorted = array("q", sorted(self._keys, key=self._sort_key))
        first = bisect_left(self._sorted, (key_order(prefix), 0), key=self._sort_key)
        end = bisect_left(self._sorted, (key_order_end(prefix), 0), key=self._sort_key)
        return np.array(self._sorted[first:end], dtype=np.int64)

    def prefixes(self, visible: NDArray[np.bool_], delimiter: str, after: str) -> Iterator[str]:
        """See `SearchBackend.key_prefixes`. It skips the other keys of a prefix by bisection."""
        ordered = self.starting_with("")
        slots = ordered[visible[ordered]].data
        at = self._end_of(slots, after, 0) if after else 0
        while at < len(slots):
            start, found, _ = self._keys[slots[at]][1].partition(delimiter)
            at += 1
            if found:
                yield start + found
                at = self._end_of(slots, start + found, at)

    def _end_of(self, slots: Sequence[int], prefix: str, first: int) -> int:
        """An exponential search for the first position past a prefix, which is often near."""
        end, step = (key_order_end(prefix), 0), 1
        while first + step <= len(slots) and self._sort_key(slots[first + step - 1]) < end:
            first, step = first + step, step * 8
        return bisect_left(slots, end, first, min(first + step - 1, len(slots)), key=self._sort_key)

    def _sort_key(self, slot: int) -> tuple[bytes, int]:
        return key_order(self._keys[slot][1]), slot

    def compacted(self, moved: Sequence[int]) -> KeyTable:
        """A copy with new slot numbers. Only forgotten rows may be dropped."""
        return self.from_plain(
            [[org, key, [moved[each] for each in slots]] for org, key, slots in self.to_plain()]
        )

    @property
    def size_bytes(self) -> int:
        """An estimate of the memory used."""
        return estimate_bytes([], [key for _, key in self._keys.values()])

    def to_plain(self) -> list[Any]:
        return [[org.hex(), key, slots] for (org, key), slots in self._versions.items()]

    @classmethod
    def from_plain(cls, plain: list[Any]) -> KeyTable:
        made = cls()
        for org, key, slots in plain:
            name = bytes.fromhex(org), key
            made._versions[name] = slots
            made._keys.update(dict.fromkeys(slots, name))
        return made


def estimate_bytes(values: Sequence[bytes], keys: Sequence[str] = ()) -> int:
    """The memory that these field values and keys take, with Python's overhead."""
    return sum(map(len, values)) + 64 * len(values) + sum(map(len, keys)) + 400 * len(keys)
