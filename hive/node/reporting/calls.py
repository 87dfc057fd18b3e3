"""Counts and durations of the calls of each operation."""

from __future__ import annotations

from bisect import bisect_left
from typing import Final

from hive.errors import LocalError, Refused, RemoteError
from hive.node.concurrency.turns import Overloaded
from hive.protocol.refusals import REASONS, Fault

BUCKETS_S: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
CAUSES: Final = ("caller", "node", "overload")


class CallStatistics:
    """The finished calls of one operation."""

    def __init__(self) -> None:
        self.count = 0
        self.errors = dict.fromkeys(CAUSES, 0)
        self.buckets = [0] * (len(BUCKETS_S) + 1)
        """Not cumulative. The last has the calls above every bound."""
        self.total_s = 0.0

    def add(self, duration_s: float, error: Exception | None) -> None:
        """Counts a call. A shed one has no duration, or overload would look like a fast node."""
        self.count += 1
        if error is not None:
            self.errors[_cause_of(error)] += 1
        if not isinstance(error, Overloaded):
            self.buckets[bisect_left(BUCKETS_S, duration_s)] += 1
            self.total_s += duration_s


def _cause_of(error: Exception) -> str:
    if isinstance(error, Overloaded):
        return "overload"
    if isinstance(error, Refused) and (reason := REASONS.get(error.reason)):
        return "node" if reason.fault is Fault.OURSELVES else "caller"
    return "caller" if isinstance(error, LocalError | RemoteError) else "node"
