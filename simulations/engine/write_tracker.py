"""Follows each write from its request to the disks of its holders."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from hive.protocol.ports import PutDelta, PutRun, Write

from .measurements import RevocationResult, WriteResult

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
    """`holders_of` gives the nodes that should store a write; `cause_of` says why some did not."""

    def __init__(
        self,
        holders_of: Callable[[TrackedWrite], Iterable[int]],
        cause_of: Callable[[TrackedWrite, Sequence[int]], str],
    ) -> None:
        self.writes: list[TrackedWrite] = []
        self._holders_of = holders_of
        self._cause_of = cause_of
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
        return not any(map(self._missing, reversed(self.writes)))

    def results(self, start_us: int) -> list[WriteResult]:
        """The result of each write, with its time counted from `start_us`."""
        results, logs = [], set()
        for write in self.writes:
            log = write.author, write.namespace
            missing = self._missing(write)
            results.append(
                WriteResult(
                    at_us=write.at_us - start_us,
                    refusal=write.refusal,
                    delivery_us=None if missing else self._delivery_us(write),
                    is_undelivered=bool(missing),
                    cause=self._cause_of(write, missing) if missing else "",
                    is_first=log not in logs,
                )
            )
            if not write.refusal:
                logs.add(log)
        return results

    def spread(self, arrivals_us: Mapping[int, int], nodes: Sequence[int]) -> RevocationResult:
        """The result of a revocation for these nodes. Its first arrival is at its issuer."""
        if not arrivals_us:
            return RevocationResult(is_issued=False)
        issuer, first_us = next(iter(arrivals_us.items()))
        others = [node for node in nodes if node != issuer]
        reached = [node for node in others if node in arrivals_us]
        times_us = [
            arrivals_us[node] - first_us
            for node in reached
            if not self._has_restarted(node, first_us, arrivals_us[node])
        ]
        return RevocationResult(times_us, len(reached) - len(times_us), len(others) - len(reached))

    def _receivers(self, write: TrackedWrite) -> list[int]:
        holders = self._holders_of(write) if write.last_id else ()
        return [node for node in holders if node != write.node]

    def _missing(self, write: TrackedWrite) -> list[int]:
        arrivals_us = self._arrivals_us[write.last_id]
        return [node for node in self._receivers(write) if node not in arrivals_us]

    def _has_restarted(self, node: int, from_us: int, until_us: int) -> bool:
        return any(from_us < at_us <= until_us for at_us in self._starts_us[node])

    def _delivery_us(self, write: TrackedWrite) -> int | None:
        arrivals_us = self._arrivals_us[write.last_id]
        times_us = (
            arrivals_us[node] - write.at_us
            for node in self._receivers(write)
            if not self._has_restarted(node, write.at_us, arrivals_us[node])
        )
        return max(times_us, default=None)
