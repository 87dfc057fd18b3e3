"""Finds the forgets in a stored log without reading the log.

The store lists forgets only by target. This index is built from that list, a slice at a time, and
kept in memory at 8 bytes for each forget. A position may be out of date after a truncation, so
whoever reads it checks the delta's kind.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from hive.memory.deltas.delta import Header
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.ports import StoreReader
from hive.wire.ids import DeltaId, Digest

SLICE_COUNT: Final = 512
"""Targets that one step of the build reads, which takes up to 15 ms."""
RECENT_COUNT_MAX: Final = 8_192


class IndexedLog(NamedTuple):
    header: Header
    """The header of one of its forgets."""
    sequences: array[int]
    """Ascending."""


class ForgetIndex:
    def __init__(self, reader: StoreReader) -> None:
        self.logs: dict[Digest, IndexedLog] = {}
        self.is_built = False
        self._reader = reader
        self._unread: Iterator[DeltaId] | None = None
        self._recent: BoundedMap[DeltaId, None] = BoundedMap(RECENT_COUNT_MAX)
        """The forgets that the build has read. Each is listed once for each of its targets."""

    def build_slice(self) -> list[Header]:
        """Continues the build. Returns the forgets that it has added."""
        if self._unread is None:
            self._unread = (forget.forgetting for forget in self._reader.forgets())
        ids = list(islice(self._unread, SLICE_COUNT))
        new = [id for id in dict.fromkeys(ids) if id not in self._recent]
        self._recent.put_all(new)
        if len(ids) < SLICE_COUNT:
            self.is_built = True
            self._recent.clear()
        stored = filter(None, map(self._reader.delta_to_show, new))
        return [held.delta.header for held in stored if self.add(held.delta.header)]

    def add(self, header: Header) -> bool:
        """Adds a stored forget. Returns False if its position was known."""
        sequences = self.logs.setdefault(header.chain, IndexedLog(header, array("Q"))).sequences
        at = bisect_left(sequences, header.sequence)
        is_new = at == len(sequences) or sequences[at] != header.sequence
        if is_new:
            sequences.insert(at, header.sequence)
        return is_new

    def sequences(self, chain: Digest, first: int, count_max: int) -> Sequence[int]:
        """The positions of a log's forgets from `first` on."""
        if (log := self.logs.get(chain)) is None:
            return ()
        at = bisect_left(log.sequences, first)
        return log.sequences[at : at + count_max]
