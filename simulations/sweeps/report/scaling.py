"""The report section on cost as the number of peers grows."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from hive.protocol.settings.dissemination import ViewConfig

from ...engine.runs.rows import Result, Results
from ...peers.components.gossip import INGRESS_US
from ...peers.components.gossip_figures import IN_ZONE_US
from . import theory
from .components import MEASURE, by_setting, figure_text
from .pages import Section, Table
from .plots import DASHED, DOTS, Chart, Series, plots_of

TIME, BYTES, MEMORY, SPEED = "time", "bytes", "memory", "speed"
ACROSS: Final = "time across cells"
MEASURES: Final = {
    ACROSS: ("p99 delivery time to other cells", "ms"),
    TIME: ("p99 delivery time within a cell", "ms"),
    BYTES: ("Traffic", "bytes per peer per second"),
    MEMORY: ("Peak memory", "MB"),
    SPEED: ("Speed", "events per CPU second"),
}


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of run in the scaling plots. `setting` names the setting that gives its size."""

    experiment: str
    name: str
    setting: str
    figures: dict[str, str]
    machine: str = ""
    """The kernel's name, or empty if the experiment does not use kernels."""

    @property
    def command(self) -> str:
        """The subcommand of `hive simulate` that produces its rows."""
        return f"{self.experiment} {self.machine}".strip()

    def groups(self, results: Results) -> list[list[Result]]:
        """Its rows, grouped by their settings."""
        groups = results.groups(self.experiment).values()
        return [rows for rows in groups if rows[0].settings.get("machine", "") == self.machine]


KINDS: Final = (
    Kind(
        "scaling",
        "dissemination, real code",
        "nodes",
        {TIME: "p99 ms", BYTES: "bytes a node a second", MEMORY: "rss_bytes"},
    ),
    Kind(
        "fleet",
        "full peers, real code",
        "peers",
        {
            ACROSS: "across_p99_ms",
            TIME: "delivery_p99_ms",
            BYTES: "median_bytes_per_s",
            MEMORY: "resident_bytes",
        },
    ),
    Kind(
        "kernel",
        "membership, compiled kernel",
        "peers",
        {BYTES: "median_bytes_per_s", MEMORY: "peak_bytes"},
        "membership",
    ),
    Kind(
        "kernel",
        "dissemination, compiled kernel",
        "nodes",
        {TIME: "p99 ms", BYTES: "bytes a node a second", MEMORY: "rss_bytes"},
        "dissemination",
    ),
)


def scaling(results: Results) -> Section:
    """Time, traffic, memory and speed by the number of peers."""
    found = {kind.name: kind.groups(results) for kind in KINDS}
    table = [
        [kind.name, rows[0].label, *(figure_text(rows, _figure(kind, each)) for each in MEASURES)]
        for kind in KINDS
        for rows in found[kind.name]
    ]
    largest = [_largest(kind, groups) for kind in KINDS if (groups := found[kind.name])]
    head = ["simulated", "settings", *(", ".join(each) for each in MEASURES.values())]
    return Section(
        title="Scaling",
        about=(
            "Dissemination: production views and trees, as one static cell even above hive's limit "
            "of 512 nodes. Full peers: converged cells, as many at a time as the settings specify. "
            "Kernels: their histories are identical to those of the real code. Memory is the peak "
            "over all processes; for full peers it is the increase from loading them. "
            "A line joins runs that differ only in size."
        ),
        command=f"{MEASURE} scaling --set nodes=100,1000,10000 --seeds 0:3 --to DIR",
        used=[row for groups in found.values() for rows in groups for row in rows],
        headline=f"Most peers: {'; '.join(largest)}.",
        plots=plots_of(*(_plot(found, measure) for measure in MEASURES)),
        tables=[Table(head, table)],
        notes=tuple(
            f"No rows for {kind.name}: generate them with `hive simulate {kind.command} … --rows "
            f"DIR/{kind.experiment}.jsonl`."
            for kind in KINDS[1:]
            if not found[kind.name]
        ),
    )


def _largest(kind: Kind, groups: Sequence[Sequence[Result]]) -> str:
    settings = max((rows[0].settings for rows in groups), key=lambda each: int(each[kind.setting]))
    peers = int(settings[kind.setting])
    is_apart = settings.get("apart") or settings.get("at_once", peers) < peers
    is_isolated = is_apart if kind.experiment == "fleet" else kind.machine == "membership"
    return f"{peers:,} ({kind.name}{', isolated cells' if is_isolated else ''})"


def _figure(kind: Kind, measure: str) -> str:
    return kind.figures.get(measure, "events_per_cpu_s" if measure == SPEED else "")


def _plot(found: dict[str, list[list[Result]]], measure: str) -> Chart:
    series = []
    for colour, kind in enumerate(KINDS):
        points, band = by_setting(found[kind.name], kind.setting, _figure(kind, measure))
        if _differ_only_in_size(kind, found[kind.name]):
            series.append(Series(name="", points=points, band=band, colour=colour))
        series.append(Series(name=kind.name, points=points, style=DOTS, colour=colour))
    if measure == TIME:
        series.append(_least(found[KINDS[0].name]))
    title, y_label = MEASURES[measure]
    return Chart(
        title=title,
        x_label="peers",
        y_label=y_label,
        series=series,
        is_x_log=True,
        is_y_log=True,
    )


def _differ_only_in_size(kind: Kind, groups: Sequence[Sequence[Result]]) -> bool:
    others = [{**rows[0].settings, kind.setting: 0} for rows in groups]
    return all(each == others[0] for each in others)


def _least(groups: Sequence[Sequence[Result]]) -> Series:
    """The theoretical minimum latency to the farthest node."""
    counts = sorted({int(rows[0].settings["nodes"]) for rows in groups})
    hop_ms, active = (IN_ZONE_US + INGRESS_US) / 1e3, ViewConfig().active_max
    points = [(float(n), theory.hops_at_least(n, active) * hop_ms) for n in counts]
    return Series(name="theory: minimum for the last hop", points=points, style=DASHED, colour=7)
