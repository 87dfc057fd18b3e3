"""Report sections that compare compiled kernels with the shipped machines."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from ..components.gossip_figures import HOPS_GOALS, REDUNDANCY_GOALS
from ..runs.rows import Result, Results
from .components import by_setting, told
from .pages import Section, Table
from .plots import DOTS, Chart, Series, chart_svg

_CPU: Final = {"cpu_s": "kernel", "real_cpu_s": "real code"}
_MEMORY: Final = {"peak_bytes": "kernel"}
_DETECTION: Final = {"detection_p50_ms": "p50", "detection_p99_ms": "p99"}
_HOPS: Final = {"last hop": "last hop"}
_COMMAND: Final = "hive simulate kernel {} --beside-real --rows DIR/kernel.jsonl"
_ONE_HISTORY: Final = "When both ran, their histories were identical unless the row says otherwise."


def membership_kernel(results: Results) -> Section:
    """How far one machine reaches, and where both histories were compared to the bit."""
    groups = _groups(results, "membership")
    names = (
        *("detection_p50_ms", "detection_p99_ms", "first_detection_p50_ms", "unaware_count"),
        *("false_death_count", "median_bytes_per_s", "events_per_cpu_s"),
        *("cpu_s", "real_cpu_s", "peak_bytes"),
    )
    return Section(
        title="Membership kernel",
        about=(
            "Converged cells running the production SWIM state machine and its compiled kernel. "
            + _ONE_HISTORY
        ),
        command=_COMMAND.format("membership"),
        used=[row for rows in groups for row in rows],
        plots=[
            _plot(groups, "peers", "CPU time", "cpu-seconds", _CPU),
            _plot(groups, "peers", "Peak memory of all processes", "bytes", _MEMORY),
            _plot(groups, "peers", "Time until all members detect a crash", "ms", _DETECTION),
        ],
        tables=[_table(groups, names)],
    )


def dissemination_kernel(results: Results) -> Section:
    """Trees of many nodes; how their times and bytes grow is in the section on scaling."""
    groups = _groups(results, "dissemination")
    names = (
        *("redundancy", "last hop", "p50 ms", "p99 ms", "missed", "grafts", "prunes"),
        *("events_per_cpu_s", "cpu_s", "real_cpu_s", "rss_bytes"),
    )
    return Section(
        title="Dissemination kernel",
        about=(
            "One cell with static views, running the production broadcast trees and their "
            f"compiled kernel. {_ONE_HISTORY} Goals: redundancy {REDUNDANCY_GOALS['multi']}, in "
            f"bursts {REDUNDANCY_GOALS['burst']}; last hop at 100 to 1,000 nodes "
            f"{HOPS_GOALS['multi']}, in bursts {HOPS_GOALS['burst']}."
        ),
        command=_COMMAND.format("dissemination"),
        used=[row for rows in groups for row in rows],
        plots=[
            _plot(groups, "nodes", "CPU time", "cpu-seconds", _CPU),
            _plot(groups, "nodes", "Last delivery hop", "hops", _HOPS),
        ],
        tables=[_table(groups, names)],
    )


def _groups(results: Results, machine: str) -> list[list[Result]]:
    groups = results.groups("kernel").values()
    return [rows for rows in groups if rows[0].settings.get("machine") == machine]


def _table(groups: Sequence[Sequence[Result]], names: Sequence[str]) -> Table:
    rows = [
        [_label(rows), *(told(rows, name) for name in names), _verdict(rows)] for rows in groups
    ]
    return Table(["run", *names, "history"], rows)


def _plot(
    groups: Sequence[Sequence[Result]],
    setting: str,
    title: str,
    y_label: str,
    figures: dict[str, str],
) -> str:
    series = []
    for colour, (name, label) in enumerate(figures.items()):
        told_of = [rows for rows in groups if any(row.figures.get(name) for row in rows)]
        points, band = by_setting(told_of, setting, name)
        series.append(Series(name=label, points=points, band=band, colour=colour, style=DOTS))
    shown = [one for one in series if one.points]
    return chart_svg(
        Chart(
            title=title,
            x_label=setting,
            y_label=y_label,
            series=shown,
            is_x_log=True,
            is_y_log=True,
        )
    )


def _label(rows: Sequence[Result]) -> str:
    """All settings but the machine."""
    said = rows[0].settings.items()
    return ", ".join(f"{name} {value}" for name, value in said if name != "machine")


def _verdict(rows: Sequence[Result]) -> str:
    """What became of the comparison."""
    compared = [row for row in rows if row.plain.get("real_digest")]
    if not compared:
        return "kernel alone"
    is_equal = all(row.plain["real_digest"] == row.digest for row in compared)
    return "equal" if is_equal else "NOT EQUAL"
