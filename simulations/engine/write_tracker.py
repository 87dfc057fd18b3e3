"""Follows each write from its request to the disks of its holders."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Final, NamedTuple

from hive.protocol.ports import PutDelta, PutRun, Write

from .measurements import MOST_HOLDERS_SHARE, CatchUp, RevocationResult, WriteResult
from .partial_cells import PartialCell
from .percentiles import Distribution

NO_ANSWER: Final = "no_answer"
AWAITED_CAUSES: Final = ("holder_down", "in_transit")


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
    scope: str = ""
    """One of `SCOPES`, or empty if it is unknown."""

    def accept(self, last_id: bytes) -> None:
        self.refusal, self.last_id = "", last_id


class FaultEnd(NamedTuple):
    """The end of a fault. The two functions take the numbers of two nodes."""

    at_us: int
    affected: Callable[[int, int], bool]
    """Whether the fault hit either node, or the path between them."""
    separated: Callable[[int, int], bool]
    """Whether it stopped either node, or cut that path."""


class WriteTracker:
    """`holders_of` gives the nodes that should store a write; `cause_of` says why some did not."""

    def __init__(
        self,
        holders_of: Callable[[TrackedWrite], Iterable[int]],
        cause_of: Callable[[TrackedWrite, Sequence[int]], str],
    ) -> None:
        self.writes: list[TrackedWrite] = []
        self.fault_ends: list[FaultEnd] = []
        """In order of time."""
        self.weights: dict[int, float] = {}
        """By node number, how many nodes its catch-up stands for, if not 1."""
        self.partial_cells: list[PartialCell] = []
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
                self.arrived(node, write.delta.id, now_us)
            elif isinstance(write, PutRun):
                for id in write.run.ids:
                    self.arrived(node, id, now_us)

    def arrived(self, node: int, id: bytes, now_us: int) -> None:
        self._arrivals_us[id].setdefault(node, now_us)

    def has_reached(self, id: bytes, node: int) -> bool:
        return node in self._arrivals_us[id]

    def delivery_count(self, write: TrackedWrite) -> int:
        """How many other nodes have stored the write."""
        return sum(node != write.node for node in self._arrivals_us[write.last_id])

    def was_stored_before(self, id: bytes, at_us: int) -> bool:
        return any(stored_us <= at_us for stored_us in self._arrivals_us[id].values())

    def results(self, start_us: int) -> list[WriteResult]:
        """The result of each write, with its time counted from `start_us`."""
        results, logs = [], set()
        for write in self.writes:
            log = write.author, write.namespace
            missing = self._missing(write)
            times = None if missing else self._delivery_times(write)
            results.append(
                WriteResult(
                    at_us=write.at_us - start_us,
                    refusal=write.refusal,
                    delivery_us=times.at(1) if times else None,
                    most_holders_us=times.at(MOST_HOLDERS_SHARE) if times else None,
                    is_undelivered=bool(missing),
                    cause=self._cause_of(write, missing) if missing else "",
                    is_first=log not in logs,
                    scope=write.scope,
                )
            )
            if not write.refusal:
                logs.add(log)
        return results

    def catch_ups(self, start_us: int) -> list[CatchUp]:
        """For each node and each fault's end or restart, how it fetched the writes that it lacked.

        A write counts for the last such event before its arrival that affected its writer or this
        holder. A write that can no longer arrive, such as a revoked one, is not waited for. Times
        are counted from `start_us`.
        """
        missed: dict[tuple[int, int], list[int | None]] = defaultdict(list)
        for write in self.writes:
            arrivals_us, missing = self._arrivals_us[write.last_id], self._missing(write)
            is_awaited = bool(missing) and self._cause_of(write, missing) in AWAITED_CAUSES
            for node in self._receivers(write):
                stored_us = arrivals_us.get(node)
                if stored_us is None and not is_awaited:
                    continue
                starts_us = self._starts_us[node]
                events_us = [at for at in starts_us if stored_us is None or at <= stored_us]
                ends = self._ends_between(write.at_us, stored_us)
                events_us += [end.at_us for end in ends if end.affected(write.node, node)]
                if (last_us := max(events_us, default=0)) > write.at_us:
                    missed[node, last_us].append(stored_us)
        return [
            CatchUp(
                at_us - start_us,
                len(stored_us),
                _longest_wait_us(at_us, stored_us),
                self.weights.get(node, 1.0),
            )
            for (node, at_us), stored_us in missed.items()
        ]

    def was_separated(self, one: int, other: int, from_us: int, until_us: int) -> bool:
        """Whether `other` restarted in this time, or a fault that separated the nodes ended."""
        ends = self._ends_between(from_us, until_us)
        has_restarted = self._has_restarted(other, from_us, until_us)
        return has_restarted or any(end.separated(one, other) for end in ends)

    def _ends_between(self, from_us: int, until_us: int | None) -> list[FaultEnd]:
        ends, time_of = self.fault_ends, attrgetter("at_us")
        last = len(ends) if until_us is None else bisect_right(ends, until_us, key=time_of)
        return ends[bisect_right(ends, from_us, key=time_of) : last]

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

    def _delivery_times(self, write: TrackedWrite) -> Distribution | None:
        """Leaves out the holders that were down or cut off, which `catch_ups` covers."""
        arrivals_us = self._arrivals_us[write.last_id]
        times_us = {
            node: arrivals_us[node] - write.at_us
            for node in self._receivers(write)
            if not self.was_separated(write.node, node, write.at_us, arrivals_us[node])
        }
        weighted_us = [(time_us, 1.0) for time_us in times_us.values()]
        for cell in self.partial_cells:
            weighted_us += cell.absent_times(times_us)
        return Distribution(weighted_us) if weighted_us else None


def _longest_wait_us(from_us: int, stored_us: Sequence[int | None]) -> int | None:
    times_us = [at_us - from_us for at_us in stored_us if at_us is not None]
    return max(times_us) if len(times_us) == len(stored_us) else None
