"""Report sections on membership, dissemination and lookups, compared with theory."""

from __future__ import annotations

from collections.abc import Sequence

from hive.protocol.discovery.config import DiscoveryConfig
from hive.protocol.dissemination.config import ViewConfig

from ..experiments.studies import SCOPES, swim_of
from ..runs.rows import Result, Results, figure
from ..runs.statistics import Interval, interval, intervals_of_curves, number
from . import theory
from .pages import Section, Table
from .plots import DASHED, Chart, Heat, Point, Series, chart_svg, heat_svg

MEASURE = "hive simulate measure"
SPREAD = (
    "Bands and brackets are 95 % confidence intervals over seeds (Student's t; with two or three "
    "seeds they are wide and may include impossible values)."
)


def distribution(rows: Sequence[Result], curve: str, name: str, colour: int) -> Series:
    """One curve over the seeds of a group, shares upward."""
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
    """One curve over the seeds of a group, values upward."""
    held = [row.curves[curve] for row in rows if row.curves.get(curve)]
    points = intervals_of_curves(held, is_by_share=False) if held else []
    return Series(
        name=name,
        points=[(at, each.mean) for at, each in points],
        band=[((at, max(0.0, each.low)), (at, each.high)) for at, each in points if each.is_known],
        colour=colour,
    )


def histogram(rows: Sequence[Result], curve: str, name: str, colour: int) -> Series:
    """Shares of counts over the seeds of a group; who never saw a count has 0 there."""
    held = [{at[0]: at[1] for at in row.curves[curve]} for row in rows if row.curves.get(curve)]
    counts = sorted({count for shares in held for count in shares})
    points = [(count, interval([shares.get(count, 0.0) for shares in held])) for count in counts]
    return Series(
        name=name,
        points=[(count, each.mean) for count, each in points],
        band=[((x, max(0.0, each.low)), (x, each.high)) for x, each in points if each.is_known],
        colour=colour,
    )


def by_setting(
    groups: Sequence[Sequence[Result]], setting: str, name: str, per: float = 1.0
) -> tuple[list[Point], list[tuple[Point, Point]]]:
    """One figure of each group against one of its settings: means, and the band around them."""
    found: list[tuple[float, Interval]] = []
    for rows in groups:
        value = figure(rows, name)
        if value is not None:
            found.append((float(rows[0].settings[setting]) * per, value))
    found.sort(key=lambda each: each[0])
    band = [((at, max(0.0, v.low)), (at, v.high)) for at, v in found if v.is_known]
    return [(at, value.mean) for at, value in found], band


def told(rows: Sequence[Result], name: str) -> str:
    """A figure of a group as text."""
    value = figure(rows, name)
    return "–" if value is None else value.text()


def dissemination(results: Results) -> Section:
    """When deltas come, by scope."""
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
        plots.append(
            chart_svg(
                Chart(
                    title=f"Deltas delivered {where}",
                    x_label="ms after writing",
                    y_label="share of deliveries",
                    series=series,
                    is_x_log=True,
                )
            )
        )
    active = ViewConfig().active_max
    for rows in groups:
        hops = theory.hops_at_least(int(rows[0].settings["nodes"]), active)
        table.append(
            [
                rows[0].label,
                *(f"{told(rows, f'{s} p50 ms')}; {told(rows, f'{s} p99 ms')}" for s in SCOPES),
                f"{told(rows, 'last hop')} (theory ≥ {number(hops)})",
                f"{told(rows, 'redundancy')} (theory ≥ 0)",
                told(rows, "reached before repair"),
                told(rows, "missed after repair"),
                told(rows, "copies between two regions"),
            ]
        )
    head = [
        *("settings", "cluster p50; p99 ms", "region p50; p99 ms", "global p50; p99 ms"),
        *("last hop", "redundancy", "reached before repair", "missed after repair"),
        "copies between two regions, worst delta",
    ]
    return Section(
        title="Dissemination",
        about=(
            "Views and trees run production code; membership, streams, ingress and reconciliation "
            "are modelled. There are six single-cell clusters in three regions. Each cell "
            "connects to the others only through its three super-peers. Theory: latency is at "
            "least one direct link plus one ingress, and the hop count is at least log n to the "
            f"base D - 1, with D = {active}. {SPREAD}"
        ),
        command=f"{MEASURE} dissemination --seeds 0:5 --to DIR",
        used=[row for rows in groups for row in rows],
        plots=plots if groups else (),
        tables=[Table(head, table)],
    )


def detection(results: Results) -> Section:
    """How fast deaths are noticed."""
    groups = list(results.groups("detection").values())
    series, table = [], []
    for place, rows in enumerate(groups):
        settings = rows[0].settings
        members, config = int(settings["members"]), swim_of(settings)
        name = f"n {members}, loss {settings['loss']}"
        series.append(distribution(rows, "first verdict", f"first verdict, {name}", 2 * place))
        series.append(distribution(rows, "verdict of each", f"each verdict, {name}", 2 * place + 1))
        expected = theory.everybody_knows_s(members, config)
        series.append(
            Series(
                name=f"theory: all, n {members}",
                points=[(expected, 0.0), (expected, 1.0)],
                style=DASHED,
                colour=2 * place + 1,
            )
        )
        table.append(
            [
                rows[0].label,
                told(rows, "first suspicion p50 s"),
                number(theory.first_suspicion_s(config)),
                f"{told(rows, 'first verdict p50 s')}; {told(rows, 'first verdict p99 s')}",
                number(theory.declared_s(members, config)),
                f"{told(rows, 'verdict of each p50 s')}; {told(rows, 'verdict of each p99 s')}",
                told(rows, "last verdict p99 s"),
                number(expected),
                f"{told(rows, 'unaware')}; {told(rows, 'false deaths')}",
            ]
        )
    head = [
        *("settings", "first suspicion p50 s", "theory", "first verdict p50; p99 s", "theory"),
        *("each verdict p50; p99 s", "last verdict p99 s", "theory", "unaware; false deaths"),
    ]
    plot = Chart(
        title="Failures detected",
        x_label="seconds after the failure",
        y_label="share",
        series=series,
    )
    return Section(
        title="Detection",
        about=(
            "Production membership code with LAN settings. Theory (means for an idealised "
            "round-robin SWIM): the first suspicion takes 19/12 of an interval, the verdict takes "
            "the minimum suspicion timeout, and gossip reaches all members in log(n) to the base "
            "1 + f plus ln(n)/f rounds. hive can suspect earlier because it decides as soon as "
            f"the helpers' nacks arrive. {SPREAD}"
        ),
        command=f"{MEASURE} detection --seeds 0:5 --to DIR",
        used=[row for rows in groups for row in rows],
        plots=[chart_svg(plot)],
        tables=[Table(head, table)],
    )


def false_positives(results: Results) -> Section:
    """Who is suspected and buried alive, against loss."""
    used = results.of("false-positives")
    slow_shares = sorted({row.settings["slow"] for row in used})
    plots = []
    for name, title in (
        ("false suspicions a member-hour", "False suspicions against loss"),
        ("false deaths a member-hour", "False death verdicts against loss"),
    ):
        series: list[Series] = []
        for slow in slow_shares:
            for health in ("on", "off"):
                groups = list(results.groups("false-positives", slow=slow, health=health).values())
                points, band = by_setting(groups, "loss", name, 100)
                label = f"local health {health}, {slow:.0%} slow"
                series.append(Series(name=label, points=points, band=band, colour=len(series)))
        if used and "suspicions" in name:
            series.append(_expected_suspicions(used))
        plots.append(
            chart_svg(
                Chart(
                    title=title,
                    x_label="packets lost, %",
                    y_label="per member-hour (log scale; 0 on the axis)",
                    series=series,
                    is_y_log=True,
                )
            )
        )
    table = [
        [
            rows[0].label,
            told(rows, "false suspicions a member-hour"),
            number(
                theory.false_suspicions_per_hour(
                    float(rows[0].settings["loss"]), swim_of(rows[0].settings)
                )
            ),
            told(rows, "false deaths a member-hour"),
            told(rows, "members falsely dead"),
            told(rows, "false deaths of healthy members"),
        ]
        for rows in results.groups("false-positives").values()
    ]
    head = [
        *("settings", "false suspicions a member-hour", "theory (loss only)"),
        *("false verdicts a member-hour", "members falsely dead", "verdicts on healthy members"),
    ]
    return Section(
        title="False positives",
        about=(
            "No member fails; slow members pause for up to two seconds about every ten seconds. "
            "Each suspicion is counted once, and each verdict once per observer. The theory "
            "covers only loss, not slow members: (1 - q^2)^tries * (1 - q^4)^helpers per probe. "
            f"{SPREAD}"
        ),
        command=f"{MEASURE} false-positives --seeds 0:3 --to DIR",
        used=used,
        plots=plots,
        tables=[Table(head, table)],
    )


def _expected_suspicions(used: Sequence[Result]) -> Series:
    losses = sorted({float(row.settings["loss"]) for row in used})
    config = swim_of(used[0].settings)
    points = [(100 * loss, theory.false_suspicions_per_hour(loss, config)) for loss in losses]
    return Series(name="theory, 0% slow", points=points, style=DASHED, colour=7)


def heat(results: Results) -> Section:
    """Loss times slow members."""
    used = results.of("false-positives", health="on")
    losses = sorted({row.settings["loss"] for row in used})
    slows = sorted({row.settings["slow"] for row in used}, reverse=True)
    plots, tables = [], []
    for name in ("false suspicions a member-hour", "false deaths a member-hour"):
        values: list[list[float | None]] = []
        texts = []
        for slow in slows:
            groups = [results.of("false-positives", health="on", slow=slow, loss=x) for x in losses]
            held = [figure(rows, name) if rows else None for rows in groups]
            values.append([None if each is None else each.mean for each in held])
            texts.append([f"{slow:.0%}", *("–" if v is None else v.text() for v in held)])
        columns = [f"{loss:.0%}" for loss in losses]
        plots.append(
            heat_svg(
                Heat(
                    title=name,
                    x_label="packets lost",
                    y_label="slow members",
                    columns=columns,
                    rows=[f"{slow:.0%}" for slow in slows],
                    values=values,
                )
            )
        )
        tables.append(Table([f"{name}: slow \\ loss", *columns], texts))
    return Section(
        title="Loss and slow members",
        about="The combined effect of loss and slow members, with default settings and local "
        "health on.",
        command=f"{MEASURE} false-positives --seeds 0:3 --set health=on --to DIR",
        used=used,
        plots=plots,
        tables=tables,
    )


def lookups(results: Results) -> Section:
    """Hops and latency against the share of the dead."""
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
                told(rows, "hops mean"),
                number(theory.lookup_hops_at_most(int(settings["peers"]), k)),
                *(told(rows, f) for f in ("p50 ms", "p99 ms", "right", "recall", "ended")),
                told(rows, "dead asked a lookup"),
                told(rows, "messages a lookup"),
            ]
        )
    plots = [
        Chart(title="Lookups", x_label="ms", y_label="share of lookups completed", series=latency),
        Chart(title="Hops to the nearest peer", x_label="hops", y_label="share", series=hops),
    ]
    head = [
        *(
            "settings",
            "hops mean",
            "theory, none dead ≤",
            "p50 ms",
            "p99 ms",
            "right",
            "recall",
            "ended",
        ),
        *("dead asked a lookup", "messages a lookup"),
    ]
    return Section(
        title="Lookups",
        about=(
            "Production discovery code in three regions. A fraction of the peers fail at once, "
            "then the others look up random keys with stale routing tables. A lookup is correct "
            "if it finds exactly the k nearest live peers. Message counts include all responses "
            "and handshakes in that period. A query sent after a timeout counts as an additional "
            f"hop. Theory: at most log2(n / k) + 1 hops with no failures. {SPREAD}"
        ),
        command=f"{MEASURE} lookups --seeds 0:5 --to DIR",
        used=[row for rows in groups for row in rows],
        plots=[chart_svg(plot) for plot in plots],
        tables=[Table(head, table)],
    )
