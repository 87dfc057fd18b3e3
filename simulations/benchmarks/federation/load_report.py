"""The load curve of `hive bench replication`, as values, a table and a chart."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, Final

from ...sweeps.report import plots

COPIES_GOAL: Final = 1.3
SUSTAINED_SHARE: Final = 0.9
SUSTAINED_DELAY_MS: Final = 5_000
_HEADINGS: Final = " offered accepted   p50 ms   p99 ms   copies  CPU ms: writer receiver"
_CHARTS: Final = (
    ("delay_p99_ms", "Delay until every node has a write", "99th percentile, ms"),
    ("copies", "Copies of a write that a node gets", "copies"),
    ("receiver_cpu_ms", "CPU time of a write on a receiving node", "ms"),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Point:
    """One step of a curve. Rates are totals over all writers."""

    offered_per_s: int
    accepted_per_s: float
    refused_count: int
    delay_p50_ms: float
    delay_p99_ms: float
    copies: float
    writer_cpu_ms: float
    """A writer makes its share of the writes, and receives the rest."""
    receiver_cpu_ms: float
    death_count: int

    @property
    def is_sustained(self) -> bool:
        """Whether the nodes accepted the offered rate, and delivered it in time."""
        is_accepted = self.accepted_per_s >= SUSTAINED_SHARE * self.offered_per_s
        return is_accepted and self.delay_p99_ms <= SUSTAINED_DELAY_MS

    def text(self) -> str:
        faults = f"  {self.refused_count} refused, {self.death_count} declared dead"
        return (
            f"{self.offered_per_s:8}{self.accepted_per_s:9.0f}{self.delay_p50_ms:9.0f}"
            f"{self.delay_p99_ms:9.0f}{self.copies:9.2f}{self.writer_cpu_ms:16.1f}"
            f"{self.receiver_cpu_ms:9.1f}{faults if self.refused_count or self.death_count else ''}"
        )


@dataclass(frozen=True, slots=True)
class Series:
    """The steps of one kind of agent, by rising rate."""

    by_new_agents: bool
    points: Sequence[Point]

    @property
    def name(self) -> str:
        return "new agents" if self.by_new_agents else "known agents"


@dataclass(frozen=True, slots=True)
class CurveReport:
    """The result of `hive bench replication --set org_count=N`."""

    node_count: int
    step_s: int
    series: Sequence[Series]

    @property
    def goal_met(self) -> bool:
        """Whether the nodes sent few copies and declared no node dead, at every rate."""
        return all(
            point.copies <= COPIES_GOAL and not point.death_count
            for series in self.series
            for point in series.points
        )

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        named = [{"name": series.name, **asdict(series)} for series in self.series]
        return {**asdict(self), "series": named, "goal_met": self.goal_met}

    def text(self) -> str:
        """One table for each series."""
        lines = [f"Writes a second on {self.node_count} nodes; goal: at most {COPIES_GOAL} copies"]
        for series in self.series:
            lines += ["", series.name, _HEADINGS, *(point.text() for point in series.points)]
        return "\n".join(lines)


def chart_svg(saved: Mapping[str, Any]) -> str:
    """Draws the output of `--json`."""
    charts = [
        plots.Chart(
            title=title,
            x_label="offered writes a second",
            y_label=unit,
            series=[_line(series, key) for series in saved["series"]],
            is_y_log=key == "delay_p99_ms",
        )
        for key, title, unit in _CHARTS
    ]
    return plots.stacked_svg(charts)


def _line(series: Mapping[str, Any], key: str) -> plots.Series:
    return plots.Series(
        name=series["name"],
        points=[(point["offered_per_s"], point[key]) for point in series["points"]],
        style=plots.LINE,
        colour=int(series["by_new_agents"]),
    )
