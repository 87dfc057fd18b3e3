"""Counters of refusals, by ingress step and reason, and of the peer's other `News` effects."""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from itertools import repeat
from typing import Final, NamedTuple

from hive.errors import HiveError, StoreError
from hive.node import clocks
from hive.node.reporting.calls import CallStatistics
from hive.protocol import events
from hive.protocol.refusals import REASONS

ARRIVAL_COUNT_MAX: Final = 8_192


class FailedRead(NamedTuple):
    """It lacks the error's message, which may quote text."""

    at_ms: int
    operation: str
    error_name: str
    hint: str


class Metrics:
    """Counts since this process started."""

    def __init__(self) -> None:
        self.started_at_us = clocks.read().wall_us
        self.refused: Counter[str] = Counter()
        self.counts: Counter[str] = Counter()
        self.calls: defaultdict[str, CallStatistics] = defaultdict(CallStatistics)
        """By the name of a declared operation."""
        self.failed_read: FailedRead | None = None
        """The latest read that failed because of this node, not its caller."""
        self.http_certificate_ms: tuple[int, int] | None = None
        """The start and end of the HTTPS certificate in use. Its file may have a newer one."""
        self._next_trial_us: dict[str, int] = {}
        """By dependency, the monotonic time from which a probe or a scrape may try it again."""
        self.arrivals: deque[tuple[bytes, int]] = deque(maxlen=ARRIVAL_COUNT_MAX)
        """The ids of the newest deltas, each with the wall time in µs at which it was durable."""

    def note(self, news: events.News) -> None:
        """Counts one `News` effect of the peer."""
        match news:
            case events.RefusedNews():
                self.refused[news.refusal.reason.code] += news.count
            case events.Admitted():
                origin = "own" if news.sender is None else "peers"
                ids = [id for run in news.runs for id in run.ids]
                self.counts[f"deltas_admitted_{origin}"] += len(ids)
                self.arrivals.extend(zip(ids, repeat(clocks.read().wall_us)))
            case events.MemberNews():
                self.counts[f"members_{news.state}"] += 1
            case events.ForkNews():
                self.counts["forks"] += 1
            case events.TrustNews():
                outcome = news.outcome if news.outcome == "admitted" else "refused"
                self.counts[f"records_{outcome}"] += 1
            case events.ReconciledNews():
                self.counts["deltas_reconciled"] += news.received

    def take_trial(self, dependency: str, interval_us: int) -> bool:
        """Whether a failed dependency may be tried again; true once in each interval."""
        now_us = clocks.read().monotonic_us
        if now_us < self._next_trial_us.get(dependency, 0):
            return False
        self._next_trial_us[dependency] = now_us + interval_us
        return True

    def note_read_error(self, operation: str, error: Exception) -> None:
        """Keeps a storage error or a defect for `hive doctor`."""
        if isinstance(error, StoreError) or not isinstance(error, HiveError):
            hint = error.hint if isinstance(error, StoreError) else ""
            at_ms = clocks.read().wall_us // 1_000
            self.failed_read = FailedRead(at_ms, operation, type(error).__name__, hint)

    def snapshot(self) -> dict[str, object]:
        """Every counter. Ingress steps and reasons are included even when they are 0."""
        by_step = {str(step): 0 for step in range(14)}
        by_reason = {}
        for code, reason in REASONS.items():
            by_reason[code] = self.refused[code]
            by_step[str(reason.step)] += self.refused[code]
        return {
            "refused_by_step": by_step,
            "refused_by_reason": by_reason,
            **{name: self.counts[name] for name in sorted(self.counts)},
        }
