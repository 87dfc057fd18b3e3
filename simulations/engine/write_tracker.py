"""Follows each write from its request to the disks of its holders."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from hive.protocol.ports import PutDelta, PutRun, Write

from .measurements import WriteResult

NO_ANSWER: Final = "no_answer"


@dataclass(slots=True)
class TrackedWrite:
    """A write command at a node, by that node's number."""

    at_us: int
    node: int
    author: bytes
    namespace: str
    refusal: str = NO_ANSWER
    last_id: bytes = b""
    """Of its deltas, which a holder stores in order. Empty if the answer named none."""

    def accept(self, last_id: bytes) -> None:
        self.refusal, self.last_id = "", last_id


class WriteTracker:
    """`holders_of` gives the nodes that should store a write."""

    def __init__(self, holders_of: Callable[[TrackedWrite], Iterable[int]]) -> None:
        self.writes: list[TrackedWrite] = []
        self._holders_of = holders_of
        self._arrivals_us: dict[bytes, dict[int, int]] = defaultdict(dict)
        self._starts_us: dict[int, list[int]] = defaultdict(list)

    def started(self, node: int, now_us: int) -> None:
        """Notes a node's start. The earlier writes that it then fetches are not timed."""
        self._starts_us[node].append(now_us)

    def stored(self, node: int, writes: Sequence[Write], now_us: int) -> None:
        for write in writes:
            if isinstance(write, PutDelta):
                self._arrivals_us[write.delta.id].setdefault(node, now_us)
            elif isinstance(write, PutRun):
                for id in write.run.ids:
                    self._arrivals_us[id].setdefault(node, now_us)

    def has_reached(self, id: bytes, node: int) -> bool:
        return node in self._arrivals_us[id]

    def delivery_count(self, write: TrackedWrite) -> int:
        """How many other nodes have stored the write."""
        return sum(node != write.node for node in self._arrivals_us[write.last_id])

    def was_stored_before(self, id: bytes, at_us: int) -> bool:
        return any(stored_us <= at_us for stored_us in self._arrivals_us[id].values())

    def is_all_delivered(self) -> bool:
        """Whether every holder has stored every accepted write."""
        return not any(map(self._is_undelivered, reversed(self.writes)))

    def results(self, start_us: int) -> list[WriteResult]:
        """The result of each write, with its time counted from `start_us`."""
        results, logs = [], set()
        for write in self.writes:
            log, is_undelivered = (write.author, write.namespace), self._is_undelivered(write)
            results.append(
                WriteResult(
                    at_us=write.at_us - start_us,
                    refusal=write.refusal,
                    delivery_us=None if is_undelivered else self._delivery_us(write),
                    is_undelivered=is_undelivered,
                    is_first=log not in logs,
                )
            )
            if not write.refusal:
                logs.add(log)
        return results

    def _receivers(self, write: TrackedWrite) -> list[int]:
        holders = self._holders_of(write) if write.last_id else ()
        return [node for node in holders if node != write.node]

    def _is_undelivered(self, write: TrackedWrite) -> bool:
        arrivals_us = self._arrivals_us[write.last_id]
        return any(node not in arrivals_us for node in self._receivers(write))

    def _delivery_us(self, write: TrackedWrite) -> int | None:
        arrivals_us = self._arrivals_us[write.last_id]
        times_us = (
            arrivals_us[node] - write.at_us
            for node in self._receivers(write)
            if not any(write.at_us < at_us <= arrivals_us[node] for at_us in self._starts_us[node])
        )
        return max(times_us, default=None)
