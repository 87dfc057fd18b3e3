"""Report sections on membership, dissemination and lookups, compared with theory."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from hive.protocol.settings.discovery import DiscoveryConfig
from hive.protocol.settings.dissemination import ViewConfig

from ...engine.runs.rows import SWEEP, Result, Results, figure
from ...engine.runs.statistics import Interval, interval, intervals_of_curves, number
from ..experiments.studies import SCOPES, swim_of
from . import theory
from .pages import Section, Table, counted
from .plots import DASHED, Chart, Heat, Point, Series, plots_of

MEASURE = "hive simulate measure"
SPREAD = (
    "Figures are means over seeds. Brackets, bands and error bars are 95% confidence intervals "
    "(Student's t), cut off at 0 and, for fractions, at 1. With few seeds they are wide; one seed "
    "gives none."
)
WITH_SECTIONS = (
    *(SWEEP, "mutants", "dissemination", "detection", "false-positives", "scaling"),
    *("lookups", "partition", "churn", "engine"),
)
"""Experiments that have a section of their own."""
COSTS = ("events", "cpu_s", "wall_s", "events_per_cpu_s")
"""Figures that every experiment has."""
SUSPICIONS, DEATHS = "false suspicions a member-hour", "false deaths a member-hour"
RATES = {SUSPICIONS: "False suspicions per member-hour", DEATHS: "False deaths per member-hour"}

Groups = Sequence[Sequence[Result]]


def distribution(rows: Sequence[Result], curve: str, name: str, colour: int) -> Series:
    """A cumulative distribution, averaged over the seeds of a group."""
    held = [row.curves[curve] for row in rows if row.curves.get(curve)]
    points = intervals_of_curves(held, is_by_share=True) if held else []
    return Series(
        name=name,
        points=[(each.mean, share) for share, each in points],
        band=[
            ((max(0.0, each.low), share), (each.high, share))
            for share, each in points
            if each.is_known
        ],
        colour=colour,
    )


def course(rows: Sequence[Result], curve: str, name: str, colour: int) -> Series:
    """A fraction over time, averaged over the seeds of a group."""
    held = [row.curves[curve] for row in rows if row.curves.get(curve)]
    points = intervals_of_curves(held, is_by_share=False) if held else []
    return Series(
        name=name,
        points=[(at, each.mean) for at, each in points],
        band=_fraction_band(points),
        colour=colour,
    )


def histogram(rows: Sequence[Result], curve: str, name: str, colour: int) -> Series:
    """A histogram averaged over the seeds of a group; a seed that lacks a bin counts as 0."""
    held = [{at[0]: at[1] for at in row.curves[curve]} for row in rows if row.curves.get(curve)]
    counts = sorted({count for shares in held for count in shares})
    points = [(count, interval([shares.get(count, 0.0) for shares in held])) for count in counts]
    return Series(
        name=name,
        points=[(count, each.mean) for count, each in points],
        band=_fraction_band(points),
        colour=colour,
    )


def _fraction_band(points: Sequence[tuple[float, Interval]]) -> list[tuple[Point, Point]]:
    known = [(x, each.within(0, 1)) for x, each in points if each.is_known]
    return [((x, each.low), (x, each.high)) for x, each in known]


def by_setting(
    groups: Groups, setting: str, name: str, per: float = 1.0
) -> tuple[list[Point], list[tuple[Point, Point]]]:
    """One figure of each group against one of its settings: means, and the band around them."""
    found: list[tuple[float, Interval]] = []
    for rows in groups:
        value = _shown(rows, name)
        if value is not None:
            found.append((float(rows[0].settings[setting]) * per, value))
    found.sort(key=lambda each: each[0])
    band = [((at, max(0.0, v.low)), (at, v.high)) for at, v in found if v.is_known]
    return [(at, value.mean) for at, value in found], band


def _shown(rows: Sequence[Result], name: str) -> Interval | None:
    """A figure in the report's units: memory is in MB."""
    value = figure(rows, name)
    if value is None or not name.endswith("_bytes"):
        return value
    return replace(value, mean=value.mean / 1e6, low=value.low / 1e6, high=value.high / 1e6)


def figure_text(rows: Sequence[Result], name: str) -> str:
    """A figure of a group as text, with its interval if there are several seeds."""
    value = _shown(rows, name)
    if value is None:
        return "–"
    return value.text() if value.is_known else number(value.mean)


def figure_table(groups: Groups, columns: Mapping[str, str]) -> Table:
    """A row for each group. `columns` maps figures to headings."""
    lines = [[rows[0].label, *(figure_text(rows, name) for name in columns)] for rows in groups]
    return Table(["settings", *columns.values()], lines)


def highest(groups: Groups, name: str, what: str, unit: str = "") -> str:
    """A headline: the highest mean of a figure, and the settings at which it occurs."""
    means = [(value.mean, rows[0].label) for rows in groups if (value := _shown(rows, name))]
    if not means:
        return f"{what}: no value recorded."
    mean, label = max(means)
    if len(means) == 1:
        return f"{what}: {number(mean)}{unit} ({label})."
    return f"{what}: up to {number(mean)}{unit} ({label})." if mean else f"{what}: 0."


def dissemination(results: Results) -> Section:
    """Delivery latency, by scope."""
    groups = list(results.groups("dissemination").values())
    plots, table = [], []
    for scope in SCOPES:
        series = []
        for colour, rows in enumerate(groups):
            series.append(distribution(rows, scope, rows[0].label, colour))
        if groups:
            bound = distribution(groups[-1], f"{scope} direct", "one direct link + ingress", 7)
            series.append(Series(name=bound.name, points=bound.points, style=DASHED, colour=7))
        where = "between regions" if scope == "global" else f"inside one {scope}"
        plots += plots_of(
            Chart(
                title=f"Deltas delivered {where}",
                x_label="ms after writing",
                y_label="fraction of deliveries",
                series=series,
                is_x_log=True,
            )
        )
    active = ViewConfig().active_max
    for rows in groups:
        table.append(
            [
                rows[0].label,
                figure_text(rows, "last hop"),
                number(theory.hops_at_least(int(rows[0].settings["nodes"]), active)),
                figure_text(rows, "redundancy"),
                figure_text(rows, "reached before repair"),
                figure_text(rows, "missed after repair"),
                figure_text(rows, "copies between two regions"),
            ]
        )
    head = [
        *("settings", "most hops", "theoretical minimum", "duplicates per delivery"),
        *("fraction delivered before repair", "missed after repair"),
        "most copies of a delta between two regions",
    ]
    latencies = [f"{scope} {share} ms" for scope in SCOPES for share in ("p50", "p99")]
    return Section(
        title="Dissemination",
        about=(
            "Views and trees run production code; membership, streams, ingress and reconciliation "
            "are modelled. There are six single-cell clusters in three regions. Each cell "
            "connects to the others only through its three super-peers. Theory: latency is at "
            "least one direct link plus one ingress, and the hop count is at least log n to the "
            f"base D - 1, with D = {active}."
        ),
        command=f"{MEASURE} dissemination --seeds 0:5 --to DIR",
        used=[row for rows in groups for row in rows],
        headline=highest(groups, "global p99 ms", "p99 latency between regions", " ms"),
        plots=plots,
        tables=[figure_table(groups, {name: name for name in latencies}), Table(head, table)],
    )


def detection(results: Results) -> Section:
    """Failure detection time."""
    groups = list(results.groups("detection").values())
    first, each, table = [], [], []
    for place, rows in enumerate(groups):
        settings = rows[0].settings
        members, config = int(settings["members"]), swim_of(settings)
        name = f"{members} members, loss {settings['loss']}"
        expected = theory.everybody_knows_s(members, config)
        first.append(distribution(rows, "first verdict", name, place))
        each.append(distribution(rows, "verdict of each", name, place))
        each.append(
            Series(
                name=f"theory: all {members} members know",
                points=[(expected, 0.0), (expected, 1.0)],
                style=DASHED,
                colour=place,
            )
        )
        table.append(
            [
                rows[0].label,
                figure_text(rows, "first suspicion p50 s"),
                number(theory.first_suspicion_s(config)),
                *(figure_text(rows, f"first verdict {share} s") for share in ("p50", "p99")),
                number(theory.declared_s(members, config)),
                *(figure_text(rows, f"verdict of each {share} s") for share in ("p50", "p99")),
                figure_text(rows, "last verdict p99 s"),
                number(expected),
                figure_text(rows, "unaware"),
                figure_text(rows, "false deaths"),
            ]
        )
    head = [
        *("settings", "first suspicion p50 s", "theory", "first member p50 s"),
        *("first member p99 s", "theory", "each member p50 s", "each member p99 s"),
        *("last member p99 s", "theory", "missed detections", "false deaths"),
    ]
    plots = [
        Chart(title=title, x_label="seconds after the failure", y_label="fraction", series=series)
        for title, series in (
            ("Time until the first member declares a failure", first),
            ("Time until each member knows of a failure", each),
        )
    ]
    return Section(
        title="Detection",
        about=(
            "Time until members declare a crashed member dead, in production membership code "
            "with LAN settings. Theory (means for an idealised "
            "round-robin SWIM): the first suspicion takes 19/12 of an interval, declaring takes "
            "the minimum suspicion timeout, and gossip reaches all members in log(n) to the base "
            "1 + f plus ln(n)/f rounds. hive can suspect earlier because it decides as soon as "
            "the helpers' nacks arrive."
        ),
        command=f"{MEASURE} detection --seeds 0:5 --to DIR",
        used=[row for rows in groups for row in rows],
        headline=highest(groups, "last verdict p99 s", "p99 time until all members know", " s"),
        plots=plots_of(*plots),
        tables=[Table(head, table)],
    )


def false_positives(results: Results) -> Section:
    """Live members that are suspected or declared dead, by packet loss."""
    used = results.of("false-positives")
    slow_shares = sorted({row.settings["slow"] for row in used})
    plots = []
    for name, title in RATES.items():
        series: list[Series] = []
        for slow in slow_shares:
            for health in ("on", "off"):
                groups = list(results.groups("false-positives", slow=slow, health=health).values())
                points, band = by_setting(groups, "loss", name, 100)
                label = f"local health {health}, {slow:.0%} slow"
                series.append(Series(name=label, points=points, band=band, colour=len(series)))
        if used and name == SUSPICIONS:
            series.append(_expected_suspicions(used))
        plots += plots_of(
            Chart(
                title=title,
                x_label="packets lost, %",
                y_label="log scale; 0 is on the axis",
                series=series,
                is_y_log=True,
            )
        )
    groups = list(results.groups("false-positives").values())
    table = [
        [
            rows[0].label,
            figure_text(rows, SUSPICIONS),
            number(
                theory.false_suspicions_per_hour(
                    float(rows[0].settings["loss"]), swim_of(rows[0].settings)
                )
            ),
            figure_text(rows, DEATHS),
            figure_text(rows, "members falsely dead"),
            figure_text(rows, "false deaths of healthy members"),
        ]
        for rows in groups
    ]
    head = [
        *("settings", "false suspicions per member-hour", "theory (loss only)"),
        *("false deaths per member-hour", "members declared dead"),
        "false deaths of members that are not slow",
    ]
    return Section(
        title="False positives",
        about=(
            "No member fails; slow members pause for up to two seconds about every ten seconds. "
            "Each suspicion is counted once, and each false death once per observer. The theory "
            "covers only loss, not slow members: (1 - q^2)^tries * (1 - q^4)^helpers per probe, "
            "where q = 1 - loss."
        ),
        command=f"{MEASURE} false-positives --seeds 0:3 --to DIR",
        used=used,
        headline=highest(groups, DEATHS, RATES[DEATHS]),
        plots=plots,
        tables=[Table(head, table)],
    )


def _expected_suspicions(used: Sequence[Result]) -> Series:
    losses = sorted({float(row.settings["loss"]) for row in used})
    config = swim_of(used[0].settings)
    points = [(100 * loss, theory.false_suspicions_per_hour(loss, config)) for loss in losses]
    return Series(name="theory, 0% slow", points=points, style=DASHED, colour=7)


def heat(results: Results) -> Section:
    """False positives by packet loss and the fraction of slow members."""
    used = results.of("false-positives", health="on")
    losses = sorted({row.settings["loss"] for row in used})
    slows = sorted({row.settings["slow"] for row in used}, reverse=True)
    plots, tables = [], []
    for name, title in RATES.items():
        values: list[list[float | None]] = []
        texts = []
        for slow in slows:
            groups = [results.of("false-positives", health="on", slow=slow, loss=x) for x in losses]
            held = [figure(rows, name) if rows else None for rows in groups]
            values.append([None if each is None else each.mean for each in held])
            texts.append([f"{slow:.0%}", *(figure_text(rows, name) for rows in groups)])
        columns = [f"{loss:.0%}" for loss in losses]
        plots += plots_of(
            Heat(
                title=title,
                x_label="packets lost",
                y_label="slow members",
                columns=columns,
                rows=[f"{slow:.0%}" for slow in slows],
                values=values,
            )
        )
        head = [f"{title}, by slow members", *(f"{column} loss" for column in columns)]
        tables.append(Table(head, texts))
    healthy = list(results.groups("false-positives", health="on").values())
    return Section(
        title="Loss and slow members",
        about="The combined effect of loss and slow members, with default settings and local "
        "health on.",
        command=f"{MEASURE} false-positives --seeds 0:3 --set health=on --to DIR",
        used=used,
        headline=highest(healthy, SUSPICIONS, RATES[SUSPICIONS]),
        plots=plots,
        tables=tables,
    )


def lookups(results: Results) -> Section:
    """DHT lookup hops and latency, by the fraction of failed peers."""
    groups = list(results.groups("lookups").values())
    latency, hops, table = [], [], []
    k = DiscoveryConfig.for_internet().k
    for colour, rows in enumerate(groups):
        settings = rows[0].settings
        name = f"{settings['peers']} peers, {settings['dead']:.0%} dead, loss {settings['loss']}"
        latency.append(distribution(rows, "latency ms", name, colour))
        hops.append(histogram(rows, "hops", name, colour))
        table.append(
            [
                rows[0].label,
                figure_text(rows, "hops mean"),
                number(theory.lookup_hops_at_most(int(settings["peers"]), k)),
                *(figure_text(rows, f) for f in ("p50 ms", "p99 ms", "right", "recall", "ended")),
                figure_text(rows, "dead asked a lookup"),
                figure_text(rows, "messages a lookup"),
            ]
        )
    plots = [
        Chart(title="Lookup latency", x_label="ms", y_label="fraction completed", series=latency),
        Chart(title="Hops to the nearest peer", x_label="hops", y_label="fraction", series=hops),
    ]
    head = [
        *("settings", "mean hops", "theoretical maximum", "p50 ms", "p99 ms", "fraction correct"),
        *("fraction of the k nearest found", "fraction completed"),
        *("dead peers queried per lookup", "messages per lookup"),
    ]
    return Section(
        title="Lookups",
        about=(
            "Production discovery code in three regions. A fraction of the peers fail at once, "
            "then the others look up random keys with stale routing tables. A lookup is correct "
            "if it finds exactly the k nearest live peers. Message counts include all responses "
            "and handshakes in that period. A query sent after a timeout counts as an additional "
            "hop. Theory: at most log2(n / k) + 1 hops with no failures."
        ),
        command=f"{MEASURE} lookups --seeds 0:5 --to DIR",
        used=[row for rows in groups for row in rows],
        headline=highest(groups, "p99 ms", "p99 latency", " ms"),
        plots=plots_of(*plots),
        tables=[Table(head, table)],
    )


def other_experiments(results: Results) -> Section:
    """A table of all figures for each experiment that has no section of its own."""
    names = [name for name in results.experiments() if name not in WITH_SECTIONS]
    tables = []
    for name in names:
        figures = {key: key for row in results.of(name) for key in row.figures if key not in COSTS}
        table = figure_table(list(results.groups(name).values()), figures)
        tables.append(Table([name, *table.head[1:]], table.rows))
    return Section(
        title="Other experiments",
        about="The figures of experiments without plots, such as endurance, half-connected and "
        "take-over.",
        command=f"{MEASURE} take-over --seeds 0:3 --to DIR",
        used=[row for name in names for row in results.of(name)],
        headline=f"{counted(len(names), 'experiment')}: {', '.join(names)}.",
        tables=tables,
    )
