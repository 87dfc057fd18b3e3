"""The report section on the cost of dissemination as the number of nodes grows."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.protocol.settings.dissemination import ViewConfig

from ...engine.runs.rows import Result, Results
from ...peers.components.gossip import INGRESS_US
from ...peers.components.gossip_figures import IN_ZONE_US
from . import theory
from .components import MEASURE, by_setting, figure_text
from .pages import Section, Table
from .plots import DASHED, DOTS, Chart, Series, plots_of

TIME: Final = "p99 ms"
MEASURES: Final = {
    TIME: ("p99 delivery time within a cell", "ms"),
    "bytes a node a second": ("Traffic", "bytes per peer per second"),
    "rss_bytes": ("Peak memory", "MB"),
    "events_per_cpu_s": ("Speed", "events per CPU second"),
}
"""The title and unit of each figure."""

Groups = Sequence[Sequence[Result]]


def scaling(results: Results) -> Section:
    """Time, traffic, memory and speed by the number of nodes."""
    groups = list(results.groups("scaling").values())
    table = [[rows[0].label, *(figure_text(rows, name) for name in MEASURES)] for rows in groups]
    return Section(
        title="Scaling",
        about="The production views and trees, as one static cell even above hive's limit of 512 "
        "nodes. A line joins runs that differ only in size.",
        command=f"{MEASURE} scaling --set nodes=100,1000,10000 --seeds 0:3 --to DIR",
        used=[row for rows in groups for row in rows],
        headline=f"Up to {max(_sizes(groups), default=0):,} nodes.",
        plots=plots_of(*(_plot(groups, name) for name in MEASURES)),
        tables=[Table(["settings", *(", ".join(each) for each in MEASURES.values())], table)],
    )


def _sizes(groups: Groups) -> list[int]:
    return sorted({int(rows[0].settings["nodes"]) for rows in groups})


def _plot(groups: Groups, name: str) -> Chart:
    points, band = by_setting(groups, "nodes", name)
    series = [Series(name="", points=points, band=band)] if _differ_only_in_size(groups) else []
    series.append(Series(name="measured", points=points, style=DOTS))
    if name == TIME:
        series.append(_least(groups))
    title, y_label = MEASURES[name]
    return Chart(
        title=title, x_label="nodes", y_label=y_label, series=series, is_x_log=True, is_y_log=True
    )


def _differ_only_in_size(groups: Groups) -> bool:
    others = [{**rows[0].settings, "nodes": 0} for rows in groups]
    return all(each == others[0] for each in others)


def _least(groups: Groups) -> Series:
    """The theoretical minimum latency to the farthest node."""
    hop_ms, active = (IN_ZONE_US + INGRESS_US) / 1e3, ViewConfig().active_max
    points = [(float(n), theory.hops_at_least(n, active) * hop_ms) for n in _sizes(groups)]
    return Series(name="theory: minimum for the last hop", points=points, style=DASHED, colour=7)
