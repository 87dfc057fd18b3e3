"""Finds the forgets in a stored log without reading the log.

The store lists forgets only by target. This index is built from that list, a slice at a time, and
kept in memory at 8 bytes for each forget. A position may be out of date after a truncation, so
whoever reads it checks the delta's kind.

The index also keeps a sample of each log's targets, which shows who was once allowed to store them.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from hive.errors import MalformedFrame
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Header
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.ports import Forget, StoreReader
from hive.wire.ids import DeltaId, Digest

SLICE_COUNT: Final = 256
"""Targets that one step of the build reads, which takes up to 15 ms."""
RECENT_COUNT_MAX: Final = 8_192


class IndexedLog(NamedTuple):
    header: Header
    """The header of one of its forgets."""
    sequences: array[int]
    """Ascending."""
    targets: dict[tuple[tuple[int, ...], tuple[str, ...]], Header]
    """One target's header for each combination of policy epochs and signed regions."""


def targets_of(reader: StoreReader, forget: Delta) -> list[Header]:
    """The headers of a forget's stored targets in its own namespace."""
    try:
        ids = ForgetBody.from_body_untrusted(forget.body).targets
    except MalformedFrame:
        return []
    return _headers(reader, forget.header.namespace, map(DeltaId, ids))


def _headers(reader: StoreReader, namespace: str, ids: Iterable[DeltaId]) -> list[Header]:
    headers = []
    for id in ids:
        found = reader.delta_to_show(id) or reader.cut_off(id)
        if found and found.delta.header.namespace == namespace:
            headers.append(found.delta.header)
    return headers


class ForgetIndex:
    def __init__(self, reader: StoreReader) -> None:
        self.logs: dict[Digest, IndexedLog] = {}
        self.is_built = False
        self._reader = reader
        self._unread: Iterator[Forget] | None = None
        self._recent: BoundedMap[DeltaId, Header] = BoundedMap(RECENT_COUNT_MAX)
        """The forgets that the build has read. Each is listed once for each of its targets."""

    def build_slice(self) -> list[tuple[IndexedLog, int, int]]:
        """Continues the build. Returns the ranges of logs about which it has learned something."""
        if self._unread is None:
            self._unread = iter(self._reader.forgets())
        forgets = list(islice(self._unread, SLICE_COUNT))
        ranges = []
        for forget in forgets:
            if (header := self._header_of(forget.forgetting)) is None:
                continue
            if self.add(header):
                ranges.append((self.logs[header.chain], header.sequence, header.sequence))
            log = self.logs[header.chain]
            if self.add_targets(header, _headers(self._reader, header.namespace, [forget.target])):
                ranges.append((log, log.sequences[0], log.sequences[-1]))
        if len(forgets) < SLICE_COUNT:
            self.is_built = True
            self._recent.clear()
        return ranges

    def _header_of(self, id: DeltaId) -> Header | None:
        if id not in self._recent and (held := self._reader.delta_to_show(id)):
            self._recent.put(id, held.delta.header)
        return self._recent.get(id)

    def add(self, header: Header) -> bool:
        """Adds a stored forget. Returns False if its position was known."""
        sequences = self.logs.setdefault(header.chain, IndexedLog(header, array("Q"), {})).sequences
        at = bisect_left(sequences, header.sequence)
        is_new = at == len(sequences) or sequences[at] != header.sequence
        if is_new:
            sequences.insert(at, header.sequence)
        return is_new

    def add_targets(self, forget: Header, targets: Iterable[Header]) -> bool:
        """Notes the targets of an added forget. Returns whether the log's sample has grown."""
        sample = self.logs[forget.chain].targets
        count = len(sample)
        for target in targets:
            sample.setdefault((target.epochs, target.residency), target)
        return len(sample) > count

    def sequences(self, chain: Digest, first: int, count_max: int) -> Sequence[int]:
        """The positions of a log's forgets from `first` on."""
        if (log := self.logs.get(chain)) is None:
            return ()
        at = bisect_left(log.sequences, first)
        return log.sequences[at : at + count_max]
