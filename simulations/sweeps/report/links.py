"""The report section that sizes a link: traffic by role, by kind and over time."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from ...engine.link_usage import ALL, DIRECTIONS, ROLES
from ...engine.measurement_text import LINK_HEADINGS, catch_up_text, kilobytes, link_rows
from ...engine.runs.figures import Record
from ...engine.runs.rows import Result, Results
from .pages import Section, Table, counted
from .plots import BLOCKS, COLOURS, DASHED, LINE, Chart, Point, Series, stacked_svg
from .sweep_groups import Group, groups_of
from .sweeps import SWEEP_COMMAND
from .timelines import TIMELINES_MAX, X_LABEL

_COLUMN_WIDTH: Final = 0.6
_REST: Final = "all other kinds"


def links(results: Results) -> Section:
    """For each combination of settings, the run with the highest peak."""
    rows = [row for group in groups_of(results) if (row := _busiest_run(group))]
    highest = max(map(_peak, rows), default=0)
    whole = [row for row in rows if "links" in _of(row)["timeline"]]
    undrawn = len(whole) - TIMELINES_MAX
    by_role = [[_label(row), *line] for row in rows for line in link_rows(_of(row)["links"])]
    tables = [Table(["run", "role (kB/s)", *LINK_HEADINGS], by_role)]
    if recovered := [row for row in rows if "catch_up" in _of(row)]:
        lines = [[_label(row), catch_up_text(_of(row)["catch_up"])] for row in recovered]
        tables.append(Table(["run", "time to catch up after a fault"], lines))
    return Section(
        title="Links",
        about="What a running node sends and receives. A mean covers the inject phase. A peak is "
        "the busiest second of any one node, and also covers the recovery. Each combination of "
        "settings shows its seed with the highest peak.",
        command=SWEEP_COMMAND,
        used=rows,
        headline=f"The highest peak of a node was {kilobytes(highest)} kB/s."
        if highest
        else "Peaks and plots need a run of every node.",
        plots=[
            stacked_svg([draw(row, direction) for direction in DIRECTIONS])
            for row in whole[:TIMELINES_MAX]
            for draw in (_over_time, _by_kind)
        ],
        tables=tables,
        notes=[f"Not drawn: the last {counted(undrawn, 'run')}."] if undrawn > 0 else (),
    )


def _of(row: Result) -> Record:
    record: Record = row.plain.get("measurements", {})
    return record


def _busiest_run(group: Group) -> Result | None:
    rows = (row for row in group.rows if not row.is_repeat and "links" in _of(row))
    return max(rows, key=_peak, default=None)


def _peak(row: Result) -> float:
    """0 if the run left its peaks out."""
    usage = _of(row)["links"][ALL]
    return float(max(usage[direction].get("peak_per_s", 0) for direction in DIRECTIONS))


def _label(row: Result) -> str:
    return f"{row.label.removeprefix('scenario ')}, seed {row.seed}"


def _over_time(row: Result, direction: str) -> Chart:
    timeline = _of(row)["timeline"]
    spans = [(each["from_s"], each["until_s"], each["name"]) for each in timeline["faults"]]
    spans += [(start_s, end_s, "catching up") for start_s, end_s in timeline.get("catch_ups", ())]
    series = [
        Series(
            name=f"{ROLES[role]}: {name}",
            points=[
                (interval["at_s"], interval[direction][key] / 1_000)
                for interval in intervals
                if interval[direction].get(key)
            ],
            style=style,
            colour=list(ROLES).index(role),
        )
        for role, intervals in timeline["links"].items()
        for key, name, style in (("peak_per_s", "peak", DASHED), ("mean_per_s", "mean", LINE))
    ]
    return Chart(
        title=f"Bytes {direction} over time: {_label(row)}",
        x_label=X_LABEL,
        y_label="kB/s of one node",
        series=series,
        is_y_log=True,
        bars=spans,
    )


def _by_kind(row: Result, direction: str) -> Chart:
    """A stacked column for each role. A kind has the same colour in both directions."""
    usage = _of(row)["links"]
    roles = [role for role in usage if role != ALL]
    blocks: dict[str, list[tuple[Point, Point]]] = {kind: [] for kind in _largest_kinds(usage)}
    blocks[_REST] = []
    for column, role in enumerate(roles):
        means = dict(_means(usage[role][direction]))
        means[_REST] = sum(mean for kind, mean in means.items() if kind not in blocks)
        bottom = 0.0
        for kind in filter(means.get, blocks):
            top = bottom + means[kind] / 1_000
            left, right = column - _COLUMN_WIDTH / 2, column + _COLUMN_WIDTH / 2
            blocks[kind].append(((left, bottom), (right, top)))
            bottom = top
    return Chart(
        title=f"Bytes {direction} by kind: {_label(row)}",
        x_label="role",
        y_label="mean kB/s of one node",
        series=[
            Series(
                name=kind,
                points=[corner for _, corner in band],
                band=band,
                style=BLOCKS,
                colour=colour,
            )
            for colour, (kind, band) in enumerate(blocks.items())
        ],
        categories=[ROLES[role] for role in roles],
    )


def _means(rates: Record) -> Iterator[tuple[str, float]]:
    return ((kind, rate.get("mean_per_s", 0.0)) for kind, rate in rates["by_kind"].items())


def _largest_kinds(usage: Record) -> list[str]:
    """As many as have a colour of their own."""
    means = [pair for role in usage.values() for way in DIRECTIONS for pair in _means(role[way])]
    largest_first = dict(sorted(means, key=lambda pair: -pair[1]))
    return list(largest_first)[: len(COLOURS) - 1]
