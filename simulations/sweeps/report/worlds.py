"""Report sections on whole peers: timelines, traffic, guarantees and mutants."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from ...engine.runs.rows import EARLIER, SWEEP, Result, Results
from ...engine.runs.statistics import number
from ...peers.invariants.guarantees import PROMISES
from ..sweep import replay_line
from ..timeline import ONE_HIVE, SEEN, STALE, UP
from .components import MEASURE, course, figure_table, figure_text, highest
from .files import violations_text
from .pages import Section, Table, counted
from .plots import Chart, Heat, plots_of
from .sweeps import SWEEP_COMMAND

FINDINGS_SHOWN: Final = 20
WHOLE_PEERS: Final = (SWEEP, "partition", "churn")
MUTANT_DESCRIPTIONS: Final = {
    "receipts are anybody's": "accepts a receipt from any signer",
    "any encoding will do": "accepts non-canonical encodings",
    "answers before the disk": "acknowledges a write before it is synced",
    "never carries out a forget": "ignores forgets",
    "voids what is good": "stores valid deltas as void",
    "keeps forks quiet": "does not report forks",
    "tells no revocations": "does not forward revocations",
    "takes what revoked authors write": "accepts writes of revoked authors",
    "writes on though it hears of no revocation": "keeps writing with stale revocation lists",
    "chokes on garbage": "crashes on malformed input",
    "remembers all that it refused": "keeps an unbounded table of refusals",
    "keeps what is bound elsewhere": "stores data restricted to another region",
    "believes a residency that is no law": "accepts a residency label that contradicts the policy",
    "knows no regions": "ignores residency when sending",
    "knows no owners": "ignores namespace ownership when sending",
    "serves whoever asks": "serves private namespaces to any peer",
    "answers no ping": "ignores pings",
}
"""Shown instead of the names in result rows that do not explain their bug."""
LEGEND: Final = {
    ONE_HIVE: "nodes in the largest group of equal replicas",
    SEEN: "pairs of running nodes that consider each other alive",
    UP: "nodes running",
    STALE: "stale membership entries",
}


def partition(results: Results) -> Section:
    """A partition and the recovery from it."""
    return _course(
        results,
        "partition",
        "Partition and healing",
        (ONE_HIVE, SEEN, UP),
        "Full peers with real encoding and signatures. A third of the nodes are partitioned "
        "during the period shown by the bar. Users keep writing on both sides, so replicas can "
        "differ briefly even without a fault.",
    )


def churn(results: Results) -> Section:
    """Nodes that leave and return, and how well membership tracks them."""
    return _course(
        results,
        "churn",
        "Churn",
        (UP, STALE, SEEN),
        "Full peers with seeded, heavy-tailed session lengths; bars show the first seed. A stale "
        "entry is a stopped node that a running node still considers alive.",
    )


def _course(
    results: Results, experiment: str, title: str, curves: Sequence[str], about: str
) -> Section:
    groups = list(results.groups(experiment).values())
    charts = [
        Chart(
            title=f"{title}: {rows[0].label}",
            x_label="virtual seconds",
            y_label="fraction",
            series=[course(rows, curve, LEGEND[curve], at) for at, curve in enumerate(curves)],
            bars=[(start, end, name) for start, end, name in rows[0].bars],
        )
        for rows in groups
    ]
    columns = {
        "converged_s": "seconds to converge after healing",
        "delivery_max_ms": "slowest delivery ms",
        "writes_refused": "writes refused",
        "violations": "violations",
        "stale share mean": "fraction of stale entries",
        "population mean": "fraction of nodes running",
    }
    return Section(
        title=title,
        about=about,
        command=f"{MEASURE} {experiment} --seeds 0:3 --to DIR",
        used=[row for rows in groups for row in rows],
        headline=highest(groups, "converged_s", "Time to converge after healing", " s"),
        plots=plots_of(*charts),
        tables=[figure_table(groups, columns)],
    )


def traffic(results: Results) -> Section:
    """Bytes from region to region."""
    groups: dict[str, list[Result]] = {}
    for row in results.rows:
        if row.experiment in WHOLE_PEERS and row.plain.get("traffic") and not row.is_repeat:
            groups.setdefault(f"{row.experiment}: {row.label}", []).append(row)
    plots, tables, peak = [], [], 0.0
    for name, rows in groups.items():
        regions = sorted(
            {end for row in rows for pair in row.plain["traffic"] for end in pair.split(">")}
        )
        values = [[_rate(rows, f"{one}>{other}") for other in regions] for one in regions]
        peak = max(peak, *(value for line in values for value in line))
        heat = Heat(
            title=f"Bytes per second, {name}",
            x_label="to",
            y_label="from",
            columns=regions,
            rows=regions,
            values=values,
        )
        plots += plots_of(heat) if len(regions) > 1 else []
        texts = [
            [f"from {one}", *(number(value) for value in line)]
            for one, line in zip(regions, values, strict=True)
        ]
        tables.append(Table([name, *(f"to {region}" for region in regions)], texts))
    return Section(
        title="Traffic between regions",
        about="Bytes per virtual second sent by the peers that were run, including headers and "
        "encryption overhead, averaged over the runs.",
        command=f"{MEASURE} partition --seeds 0:3 --to DIR",
        used=[row for rows in groups.values() for row in rows],
        headline=f"Up to {number(peak)} bytes per second within or between regions.",
        plots=plots,
        tables=tables,
    )


def _rate(rows: Sequence[Result], pair: str) -> float:
    rates = [row.plain["traffic"].get(pair, 0) / row.figures["virtual_s"] for row in rows]
    return float(sum(rates) / len(rates))


def promises(results: Results) -> Section:
    """How often each guarantee was checked and violated, with commands that replay failures."""
    used = [row for row in results.rows if row.experiment in WHOLE_PEERS]
    checked = dict.fromkeys(PROMISES, 0)
    for row in used:
        for name, count in row.plain.get("checked", {}).items():
            checked[name] = checked.get(name, 0) + count
    broken = [(row, each) for row in used for each in row.plain.get("violations", [])]
    for first, again in _repeated(used):
        checked["P14"] += 1
        if first.digest != again.digest:
            text = f"histories differ: {first.digest[:16]} and {again.digest[:16]}"
            broken.append((again, {"promise": "P14", "text": text}))
    counts = {name: sum(each["promise"] == name for _, each in broken) for name in PROMISES}
    lines = [
        [
            name,
            text,
            f"{checked[name]:,}" if checked[name] else "never exercised",
            str(counts[name]),
        ]
        for name, text in PROMISES.items()
    ]
    findings = [
        [each["promise"], each["text"], _replay(row)] for row, each in broken[:FINDINGS_SHOWN]
    ]
    dead = [row for row in results.rows if "died" in row.plain]
    findings += [["worker died", row.plain.get("cause", ""), _replay(row)] for row in dead]
    tables = [Table(["id", "guarantee", "checks", "violations"], lines)]
    if findings:
        tables.append(Table(["failure", "details", "replay"], findings))
    violated = violations_text(each for _, each in broken)
    failures = [violated] if broken else []
    failures += [f"A worker died in {counted(len(dead), 'run')}"] if dead else []
    exercised = sum(bool(checked[name]) for name in PROMISES)
    unlisted = len(broken) - FINDINGS_SHOWN
    return Section(
        title="Guarantees",
        key="Promises",
        about=(
            "Invariant checks on simulations of peers. These runs say nothing about a "
            "guarantee that they never exercised."
        ),
        command=SWEEP_COMMAND,
        used=[*used, *(row for row in dead if row not in used)],
        headline=f"{violated or 'No violation'} in {counted(len(used), 'run')} of peers; "
        f"{exercised} of {len(PROMISES)} guarantees exercised.",
        failures=failures,
        tables=tables,
        notes=[f"Not listed: {counted(unlisted, 'more violation')}."] if unlisted > 0 else (),
    )


def _repeated(rows: Sequence[Result]) -> list[tuple[Result, Result]]:
    """Both runs of each seed that one build ran twice to the end."""
    turns: dict[bool, dict[tuple[str, ...], Result]] = {False: {}, True: {}}
    for row in rows:
        if row.digest:
            key = (*map(str, row.key), str(row.plain.get("world", "")))
            turns[row.is_repeat][key] = row
    return [(turns[False][key], row) for key, row in turns[True].items() if key in turns[False]]


def _replay(row: Result) -> str:
    if row.experiment == "mutants":
        seeds = f"{row.seed}:{row.seed + 1}"
        return f'`python -m tests.measurements.mutant_rows DIR {seeds} "{row.settings["mutant"]}"`'
    if row.experiment != SWEEP:
        given = "".join(f" --set {key}={value}" for key, value in row.settings.items())
        return f"`{MEASURE} {row.experiment}{given} --seeds {row.seed}:{row.seed + 1} --to DIR`"
    if EARLIER in row.settings:
        return "needs the earlier scenario file and build"
    settings = {key: value for key, value in row.settings.items() if key != "scenario"}
    source = row.plain.get("source") or row.settings["scenario"]
    return f"`{replay_line(source, row.seed, settings)}`"


def mutants(results: Results) -> Section:
    """Deliberate bugs, and how many seeds it took to catch each."""
    used = results.of("mutants")
    promised: dict[str, str] = {}
    for row in used:
        promised |= row.plain.get("mutants", {})
    lines = []
    for name, broken in promised.items():
        rows = sorted(results.of("mutants", mutant=name), key=lambda row: row.seed)
        hits = [bool(row.figures.get("caught")) for row in rows]
        died = any("died" in row.plain for row in rows)
        missed = "worker died" if died else "not caught" if rows else "not run"
        first = str(hits.index(True) + 1) if True in hits else missed
        lines.append(
            [MUTANT_DESCRIPTIONS.get(name, name), broken, first, f"{sum(hits)} of {len(hits)}"]
        )
    caught = sum(line[2].isdecimal() for line in lines)
    return Section(
        title="Mutants",
        about=(
            "Each mutant is production code with one deliberate bug, to show that the checks "
            "detect it. Mutants are run from the test suite in the source tree."
        ),
        command="python -m tests.measurements.mutant_rows DIR 0:5",
        used=used,
        headline=f"{caught} of {len(lines)} caught.",
        failures=[f"Mutant not caught: {line[0]}" for line in lines if line[2] == "not caught"],
        tables=[
            Table(["bug", "should violate", "seeds until caught", "seeds that catch it"], lines)
        ],
    )


def engine(results: Results) -> Section:
    """The CPU time and memory of each experiment."""
    lines, used = [], []
    for experiment in results.experiments():
        for label, rows in results.groups(experiment).items():
            alive = [row for row in rows if "cpu_s" in row.figures]
            if alive:
                used += alive
                names = ("events", "cpu_s", "events_per_cpu_s", "virtual_s", "rss_bytes")
                lines.append([experiment, label, *(figure_text(alive, name) for name in names)])
    head = [
        *("experiment", "settings", "events", "CPU s"),
        *("events per CPU s", "virtual s", "peak MB"),
    ]
    total_s = sum(row.figures["cpu_s"] for row in used)
    return Section(
        title="Simulation cost",
        key="Engine",
        about=(
            "The cost of each run, including the state machines; `engine` measures only the "
            "engine and network. Other load on the host slows the runs."
        ),
        command=f"{MEASURE} engine --seeds 0:3 --to DIR",
        used=used,
        headline=f"{number(total_s)} CPU seconds for {counted(len(used), 'run')}.",
        tables=[Table(head, lines)],
    )
