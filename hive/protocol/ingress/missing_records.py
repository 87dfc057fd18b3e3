"""Decides when the senders of deferred deltas are asked for the trust records that those lack.

Several peers push a new author's delta at about the same time. The first is asked at once. Those
that follow are asked together after a growing delay, if the record is still missing. So a peer that
does not answer can delay a record by at most `DELAY_MULTIPLE_MAX` times the first delay.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.protocol.ingress.outcomes import RecordsMissing
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.limits.bounded import BoundedMap
from hive.wire.ids import PeerId, RecordId

DELAY_MULTIPLE_MAX: Final = 4


class _Wanted(Retry):
    """`asked` got the last request for the record, and `unasked` get the next."""

    __slots__ = ("asked", "unasked")

    def __init__(self, delays: Delays) -> None:
        super().__init__(delays)
        self.asked: tuple[PeerId, ...] = ()
        self.unasked: dict[PeerId, None] = {}


class MissingRecords:
    """The requests for at most `count_max` records. The owner calls `due` at `deadline`."""

    def __init__(self, first_us: int, count_max: int) -> None:
        self._delays = Delays(first_us, DELAY_MULTIPLE_MAX * first_us)
        self._wanted: BoundedMap[RecordId, _Wanted] = BoundedMap(count_max)
        self.deadline: int | None = None

    def ask(self, records: Sequence[RecordId], sender: PeerId, now_us: int) -> list[RecordsMissing]:
        """Notes that a peer cited these records. Returns the requests to send now."""
        requests: list[RecordsMissing] = []
        for record in records:
            wanted = self._wanted.get(record) or _Wanted(self._delays)
            self._wanted.put(record, wanted)
            if wanted.is_due(now_us) or sender not in wanted.asked:
                wanted.unasked[sender] = None
                requests += self._advance(record, wanted, now_us)
        return requests

    def admitted(self, records: Sequence[RecordId]) -> None:
        for record in records:
            self._wanted.pop(record)

    def due(self, now_us: int) -> list[RecordsMissing]:
        """The postponed requests whose delay has passed."""
        if self.deadline is None or now_us < self.deadline:
            return []
        self.deadline = None
        postponed = (item for item in self._wanted.items() if item[1].unasked)
        return [request for item in postponed for request in self._advance(*item, now_us)]

    def _advance(self, record: RecordId, wanted: _Wanted, now_us: int) -> list[RecordsMissing]:
        if not wanted.is_due(now_us):
            self.deadline = min(self.deadline or wanted.due_us, wanted.due_us)
            return []
        wanted.attempted(now_us)
        wanted.asked, wanted.unasked = tuple(wanted.unasked), {}
        return [RecordsMissing(peer, (record,)) for peer in wanted.asked]
