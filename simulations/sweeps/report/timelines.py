"""The report section that shows a sweep's faults, refusals and delivery times over time."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import cycle
from statistics import median_low
from typing import Final

from ...engine.measurement_text import fault_texts, span_text
from ...engine.runs.figures import ACCEPTED, NEVER_DELIVERED, Record, refusals
from ...engine.runs.rows import Result, Results
from .pages import Section, Table, counted, seed_list
from .plots import BLOCKS, DOTS, Chart, Point, Series, stacked_svg
from .sweep_groups import Group, groups_of
from .sweeps import SWEEP_COMMAND

TIMELINES_MAX: Final = 24
X_LABEL: Final = "virtual seconds after warm-up"
_BLACK: Final = 7
_REFUSAL_COLOURS: Final = (1, 4, 3, 6, 2, 5)
"""Indexes into `COLOURS`, the warm ones first."""


@dataclass(frozen=True, slots=True)
class _Timeline:
    """The timelines of runs with the same faults, merged."""

    title: str
    rows: Sequence[Result]
    duration_s: float
    step_s: float
    faults: Sequence[tuple[float, float, str]]
    intervals: dict[float, list[Record]]
    """By start, in order: the record of each run that had a write in the interval."""


def timelines(results: Results) -> Section:
    """One timeline for each combination of settings. Those with a failed seed come first."""
    groups = sorted(groups_of(results), key=lambda group: not group.summary.failed)
    found = [timeline for group in groups if (timeline := _timeline_of(group))]
    head = ["settings", "runs", "faults", "refusals between"]
    undrawn = len(found) - TIMELINES_MAX
    return Section(
        title="Timelines",
        about="Each write is shown at the time when it was sent. Seeds are combined if their "
        "faults have the same times. Otherwise a timeline shows the first seed that failed, or the "
        "first seed.",
        command=SWEEP_COMMAND,
        used=[row for timeline in found for row in timeline.rows],
        headline=f"Writes were refused in {sum(bool(_refused_at(each)) for each in found)} of "
        f"{counted(len(found), 'timeline')}.",
        plots=[_svg(timeline) for timeline in found[:TIMELINES_MAX]],
        tables=[Table(head, [_table_line(timeline) for timeline in found])],
        notes=[f"Not drawn: the last {counted(undrawn, 'timeline')}."] if undrawn > 0 else (),
    )


def _timeline_of(group: Group) -> _Timeline | None:
    records = group.summary.records
    rows = [r for r in group.rows if not r.is_repeat and "timeline" in records.get(r.seed, {})]
    if not rows:
        return None
    first = min(rows, key=lambda row: row.seed not in group.summary.failed)
    record = records[first.seed]
    if any(_schedule(records[row.seed]) != _schedule(record) for row in rows):
        rows = [first]
    intervals: dict[float, list[Record]] = {}
    for row in rows:
        for interval in records[row.seed]["timeline"]["intervals"]:
            intervals.setdefault(interval["at_s"], []).append(interval)
    if not intervals:
        return None
    settings = "".join(f", {key} {value}" for key, value in group.settings.items())
    return _Timeline(
        title=f"{group.scenario}: timeline{settings}",
        rows=rows,
        duration_s=record["duration_s"],
        step_s=record["timeline"]["step_s"],
        faults=[(f["from_s"], f["until_s"], f["name"]) for f in record["timeline"]["faults"]],
        intervals=dict(sorted(intervals.items())),
    )


def _schedule(record: Record) -> object:
    return record["duration_s"], record["timeline"]["faults"]


def _svg(timeline: _Timeline) -> str:
    end_s = max(timeline.duration_s, max(timeline.intervals) + timeline.step_s)
    writes = Chart(
        title=timeline.title,
        x_label=X_LABEL,
        y_label="writes per second",
        series=_writes(timeline),
        bars=[(max(0, start), min(end, end_s), name) for start, end, name in timeline.faults],
        x_max=end_s,
    )
    delivery = Chart(
        title=f"Delivery to all holders ({seed_list(timeline.rows)})",
        x_label=X_LABEL,
        y_label="ms",
        series=[
            _delivery(timeline, "max_ms", max, "slowest write", colour=1),
            _delivery(timeline, "p50_ms", median_low, "median of the seeds' p50", colour=0),
        ],
        is_y_log=True,
        x_max=end_s,
    )
    return stacked_svg([writes, delivery] if any(x.points for x in delivery.series) else [writes])


def _writes(timeline: _Timeline) -> list[Series]:
    """Stacked columns, in which every write counts once."""
    reasons = refusals(each for records in timeline.intervals.values() for each in records)
    layers = [
        ("accepted", 0),
        ("accepted, never delivered", _BLACK),
        *zip((figure.heading for figure in reasons), cycle(_REFUSAL_COLOURS)),
    ]
    blocks: dict[str, list[tuple[Point, Point]]] = {name: [] for name, _ in layers}
    for at_s, records in timeline.intervals.items():
        accepted, undelivered, *refused = (
            math.fsum(figure.of(record) or 0 for record in records)
            for figure in (ACCEPTED, NEVER_DELIVERED, *reasons)
        )
        left_s = timeline.duration_s - at_s
        width_s = left_s if 0 < left_s < timeline.step_s else timeline.step_s
        bottom = 0.0
        for name, count in zip(
            blocks, (accepted - undelivered, undelivered, *refused), strict=True
        ):
            if count:
                top = bottom + count / len(timeline.rows) / width_s
                blocks[name].append(((at_s, bottom), (at_s + width_s, top)))
                bottom = top
    return [
        Series(
            name=name,
            points=[corner for _, corner in blocks[name]],
            band=blocks[name],
            style=BLOCKS,
            colour=colour,
        )
        for name, colour in layers
    ]


def _delivery(
    timeline: _Timeline, key: str, combine: Callable[[list[float]], float], name: str, colour: int
) -> Series:
    points = []
    for at_s, records in timeline.intervals.items():
        if values := [each["delivery"][key] for each in records if key in each.get("delivery", {})]:
            points.append((at_s + timeline.step_s / 2, combine(values)))
    return Series(name=name, points=points, style=DOTS, colour=colour)


def _refused_at(timeline: _Timeline) -> list[float]:
    return [at_s for at_s, records in timeline.intervals.items() if refusals(records)]


def _table_line(timeline: _Timeline) -> list[str]:
    refused_at = _refused_at(timeline)
    return [
        timeline.rows[0].label,
        seed_list(timeline.rows),
        ", ".join(fault_texts(timeline.rows[0].plain["measurements"])) or "none",
        span_text(refused_at[0], refused_at[-1] + timeline.step_s) if refused_at else "none",
    ]
