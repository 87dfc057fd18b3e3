"""The report section on sweeps: tables, and plots of each figure against the settings."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import cycle, product
from typing import Final

from hive.batches import batched

from ...engine.runs.figures import Figure, figures_in
from ...engine.runs.rows import Results
from ..by_setting import (
    COLUMNS,
    comparison,
    link_notes,
    measurement_tables,
    records_of,
    sample_notes,
)
from .pages import Section, Table, counted
from .plots import COLOURS, ERROR_BARS, Chart, Series, plots_of, stacked_svg
from .sweep_groups import Group, groups_of, is_number

Lines = dict[str, list[tuple[float, Group]]]
"""By a line's name, its groups with their positions on the x axis."""

SWEEP_COMMAND: Final = "hive simulate sweep correctness --seeds 0:200 --to DIR"
PLOTTED: Final = (
    *("writes_refused", "delivery_p50_ms", "delivery_p99_ms", "never_delivered", "converged_s"),
    *("delivery_max_ms", "catch_up_max_s", "node_bytes_per_s", "busiest_bytes_per_s"),
    *("peak_sent_per_s", "peak_received_per_s", "node_signatures_verified_per_s"),
)
LINK_PANELS: Final = {
    "Catch-up, s": ("catch_up_p50_s", "catch_up_p90_s", "catch_up_max_s"),
    "Delivery, ms": ("delivery_to_most_p50_ms", "delivery_to_most_p90_ms", "delivery_max_ms"),
    "False deaths": ("false_deaths",),
    "Busiest link, % used": ("busiest_link_percent",),
}
"""The parts of the plot against the link speed, and the figures in each."""


def sweeps(results: Results) -> Section:
    """The tables that `hive simulate sweep` prints, and their plots."""
    groups = groups_of(results)
    failed = sum(len(group.summary.failed) for group in groups)
    runs = counted(sum(len(group.summary.seeds) for group in groups), "run")
    lines = [[group.rows[0].label, *group.summary.cells()] for group in groups]
    tables, plots = [Table(["settings", *COLUMNS], lines)], []
    findings = [f"{failed} of {runs} failed, over {counted(len(groups), 'setting')}."]
    for grid in _grids(groups):
        summaries = [group.summary for group in grid]
        tables += [Table(head, rows) for head, *rows in measurement_tables(summaries)]
        findings += [*link_notes(summaries), *sample_notes(summaries)]
        if compared := comparison(summaries):
            findings.append(f"In {grid[0].scenario}: {'; '.join(compared)}.")
        plots += _plots(grid)
    return Section(
        title="Sweeps",
        about="Results for each scenario and combination of settings. Delivery is the time until "
        "the last holder has a write. Catch-up and convergence are timed from the end of a fault. "
        "Traffic is the total of the nodes that were run; signed and verified count signatures.",
        command=SWEEP_COMMAND,
        used=[row for group in groups for row in group.rows],
        headline=" ".join(findings),
        plots=plots,
        tables=tables,
    )


def _grids(groups: Sequence[Group]) -> list[list[Group]]:
    """Sets of groups that differ only in the values of their settings, and so can share a plot."""
    grids: dict[tuple[str, ...], list[Group]] = {}
    for group in groups:
        version = group.rows[0].plain.get("version", "")
        grids.setdefault((group.scenario, version, *group.settings), []).append(group)
    return list(grids.values())


def _plots(grid: Sequence[Group]) -> list[str]:
    """The last setting that varies is on the x axis. Each combination of the others is a line."""
    varied = [key for key in grid[0].settings if len({each.settings[key] for each in grid}) > 1]
    if not varied:
        return []
    *others, x_key = varied
    values = list(dict.fromkeys(group.settings[x_key] for group in grid))
    categories = [] if all(map(is_number, values)) else values
    lines: Lines = {}
    for group in grid:
        name = ", ".join(f"{key} {group.settings[key]}" for key in others)
        value = group.settings[x_key]
        x = categories.index(value) if categories else float(value)
        lines.setdefault(name, []).append((x, group))
    figures = figures_in(records_of(group.summary for group in grid))
    axes = Chart(
        title=grid[0].scenario, x_label=x_key, y_label="", series=(), categories=categories
    )
    plots = plots_of(*_charts(axes, figures, lines))
    if "link_mbit_s" in x_key and (panels := list(_link_panels(axes, figures, lines))):
        plots.insert(0, stacked_svg(panels))
    return plots


def _charts(axes: Chart, figures: Sequence[Figure], lines: Lines) -> Iterator[Chart]:
    for figure in figures:
        if figure.key not in PLOTTED:
            continue
        series = [_series(figure, name, lines[name], colour) for colour, name in enumerate(lines)]
        title = f"{axes.title}: {figure.heading}"
        for batch in batched(series, len(COLOURS)):
            yield replace(axes, title=title, y_label=_y_label(series), series=batch)


def _link_panels(axes: Chart, figures: Sequence[Figure], lines: Lines) -> Iterator[Chart]:
    for title, keys in LINK_PANELS.items():
        pairs = product((figure for figure in figures if figure.key in keys), lines)
        series = [
            _series(figure, ", ".join(filter(None, (figure.heading, name))), lines[name], colour)
            for colour, (figure, name) in zip(cycle(range(len(COLOURS))), pairs)
        ]
        if series:
            yield replace(
                axes,
                title=f"{axes.title}, by link speed: {title}",
                y_label=_y_label(series),
                series=series,
                is_x_log=not axes.categories,
            )


def _y_label(series: Sequence[Series]) -> str:
    return "mean over seeds, with 95% interval" if any(x.band for x in series) else "one seed"


def _series(figure: Figure, name: str, line: Sequence[tuple[float, Group]], colour: int) -> Series:
    means = [
        (x, value) for x, group in line if (value := figure.over(group.summary.records.values()))
    ]
    return Series(
        name=name,
        points=[(x, value.mean) for x, value in means],
        band=[((x, value.low), (x, value.high)) for x, value in means if value.is_known],
        style=ERROR_BARS,
        colour=colour,
    )
