"""Reads and encodes the deltas in a window of time buckets, as session ids and full ids."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import field
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.batches import batched
from hive.lazy_dataclass import dataclass
from hive.protocol.limits.slices import Slice, Work
from hive.protocol.ports import LINE_BYTES, StoreReader
from hive.protocol.reconciliation.iblt import Symbols, Walk
from hive.protocol.reconciliation.short_ids import Numbers, rows_of, session_ids
from hive.protocol.state.digests import (
    PAGE,
    STAMP_BYTES,
    lines_between,
    number_last,
    span_of,
)
from hive.wire.clock import Hlc
from hive.wire.ids import DIGEST_BYTES

ChargeWork = Callable[[int], bool]
"""Charges lines of work to the peer that caused them. Returns False if its budget is used up."""

WALK_ITEMS: Final = 16_384
"""Items encoded in one step. Fewer need more calls, and more block other work for longer."""

_HASHED_COST: Final = 2
"""The cost of hashing one line to a session id, in lines."""
_NO_NUMBERS: Final = np.zeros(0, np.uint64)


@dataclass(slots=True)
class Elements:
    """Session ids and full ids (32 bytes each), in the order of (hlc, id)."""

    shorts: Numbers
    ids: bytes

    def __len__(self) -> int:
        return len(self.shorts)

    def ids_at(self, mask: NDArray[np.bool_]) -> bytes:
        """The concatenated full ids at the positions where `mask` is set."""
        rows = np.frombuffer(self.ids, np.uint8).reshape(-1, DIGEST_BYTES)
        return rows[mask].tobytes()


@dataclass(slots=True)
class Window:
    """A group of differing buckets whose ids are compared. The counts come from step two."""

    namespace: str
    level: int
    numbers: tuple[int, ...]
    own_count: int = 0
    their_count: int = 0
    differences_min: int = 0
    elements: Elements | None = None
    walks: list[Walk] = field(default_factory=list)
    symbols: Symbols = field(default_factory=lambda: Symbols.empty(0))
    heard: Symbols = field(default_factory=lambda: Symbols.empty(0))
    pages: list[Numbers] = field(default_factory=list)

    @property
    def listed(self) -> Numbers:
        """The session ids that the peer has listed so far."""
        return np.concatenate(self.pages) if self.pages else _NO_NUMBERS


def steps_of(numbers: Sequence[int]) -> tuple[int, ...]:
    """Delta-encodes ascending numbers, so that most take one byte on the wire."""
    return tuple(number - before for before, number in zip((0, *numbers), numbers, strict=False))


def numbers_of_untrusted(untrusted_steps: Sequence[int], level: int) -> tuple[int, ...]:
    """Decodes `steps_of`, stopping at the first number that repeats or is out of range."""
    found, number, last = list[int](), 0, number_last(level)
    for place, step in enumerate(untrusted_steps):
        number += step
        if number > last or (place and not step):
            break
        found.append(number)
    return tuple(found)


def read(
    reader: StoreReader,
    window: Window,
    key: bytes,
    slice: Slice,
    charge_work: ChargeWork,
    count_max: int,
) -> Work[Elements | None]:
    """Reads a window's deltas. Returns None above `count_max` or if the peer's budget ends."""
    shorts, ids, count = [_NO_NUMBERS], list[bytes](), 0
    for lines in _batches(reader, window):
        rows = rows_of(lines)
        count += len(rows)
        if count > count_max or not charge_work(_HASHED_COST * len(rows)):
            return None
        shorts.append(session_ids(key, rows))
        ids.append(rows[:, STAMP_BYTES:-1].tobytes())
        slice.spend(_HASHED_COST * len(rows))
        if slice.is_spent:
            yield
    return Elements(np.concatenate(shorts), b"".join(ids))


def _batches(reader: StoreReader, window: Window) -> Iterator[bytes]:
    """The lines of the window's buckets, joined into batches that are efficient to hash."""
    waiting, size = list[bytes](), 0
    for first, last in _spans(window.numbers, window.level):
        for lines in lines_between(reader, window.namespace, first, last):
            waiting.append(lines)
            size += len(lines)
            if size >= PAGE * LINE_BYTES:
                yield b"".join(waiting)
                waiting, size = [], 0
    if waiting:
        yield b"".join(waiting)


def _spans(numbers: Sequence[int], level: int) -> Iterator[tuple[Hlc, Hlc]]:
    """The timestamp ranges of the buckets, with adjacent buckets merged."""
    start = 0
    for place, number in enumerate(numbers):
        if place + 1 == len(numbers) or numbers[place + 1] != number + 1:
            yield span_of(numbers[start], level)[0], span_of(number, level)[1]
            start = place + 1


def code(window: Window, count: int, slice: Slice, charge_work: ChargeWork) -> Work[bool]:
    """Extends the window's own symbols to `count`. Returns False if the peer's budget ends."""
    assert window.elements is not None
    shorts = window.elements.shorts
    if not window.walks:
        window.walks = [Walk.begin(batch) for batch in batched(shorts, WALK_ITEMS)]
    window.symbols.extend(Symbols.empty(count - len(window.symbols)))
    for walk in window.walks:
        if not charge_work(len(walk.items)):
            return False
        walk.fold(window.symbols)
        slice.spend(len(walk.items))
        if slice.is_spent:
            yield
    return True
