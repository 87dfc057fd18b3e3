"""Import time, query latency and memory of the knowledge graph, beside recursive SQL in SQLite.

Hive is measured through the client against a node process, signatures and provenance included.
SQLite runs in this process on a plain indexed table, and also stops after the first page.
Both ends of a link are drawn with a cubic skew, so a few entities are hubs.

A query asks for the first 100 links from each of 200 entities. SQLite has no rights, times or
provenance. Depth 3 is measured first, with colder caches.

With `--baseline`, a node of that program takes turns with this one, for each batch and each query.
A batch then has 512 links instead of 4,096, so that a turn takes less than a second. Further nodes
count the Python calls of both, on the first 2,000 links.

Then 16 pattern queries run on a supply chain with as many links, and in Ladybug if that is
installed. Both run in this process and return all rows, so these times exclude hive's API. Ladybug
has one thread, only the readable links, and tables that are prepared for the past.
"""

from __future__ import annotations

import json
import os
import sqlite3
import tempfile
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import asdict, dataclass, field
from functools import partial
from pathlib import Path
from statistics import quantiles
from time import perf_counter
from typing import Final, NamedTuple

from hive.batches import batched
from hive.client.client import Client
from hive.importers.links import BATCH_COUNT, LinkFile, link_argument
from hive.node import clocks
from hive.testbed.any_release import connect_any_release
from hive.wire.randomness import Stream

from ..fixtures.call_counter import CallCounter
from ..fixtures.pattern_queries import PatternReport, measure_patterns
from ..fixtures.program import cpu_s, init_home, peak_resident_bytes, programs, run
from ..fixtures.python_calls import Counts, call_lines, calls_per_round

PAGE_COUNT: Final = 100
TURN_LINK_COUNT: Final = 512
COUNTED_LINK_COUNT: Final = 2_000
GOAL_LINK_COUNT: Final = 100_000
IMPORT_GOAL_S: Final = 30
P95_GOAL_MS: Final = {3: 10, 5: 50}
"""By depth. Above `GOAL_LINK_COUNT` links, twice as much is allowed."""
AS_OF_GOAL_RATIO: Final = 2
MEMORY_GOAL_BYTES: Final = 10**9

_RECURSIVE_SQL: Final = f"""
WITH RECURSIVE reached(name, depth) AS (
    VALUES (?, 1)
    UNION SELECT object, depth + 1 FROM reached JOIN links ON subject = name WHERE depth < ?)
SELECT DISTINCT links.* FROM reached CROSS JOIN links ON subject = name LIMIT {PAGE_COUNT}"""


@dataclass(frozen=True, slots=True)
class Latency:
    """Milliseconds for the first page at one depth: `current`, `as_of`, `sqlite`, `baseline`."""

    depth: int
    p50_ms: dict[str, float]
    p95_ms: dict[str, float]
    cpu_p50_ms: dict[str, float] = field(default_factory=dict)
    cpu_p95_ms: dict[str, float] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class GraphReport:
    link_count: int
    import_s: float
    sqlite_import_s: float
    peak_resident_bytes: int
    latencies: list[Latency]
    import_cpu_s: float
    query_cpu_ms: float
    """CPU times are the node's. They depend less than the others on the machine's load."""
    sqlite_import_cpu_s: float = 0
    baseline_import_cpu_s: float | None = None
    patterns: PatternReport | None = None
    python_calls: Counts = field(default_factory=dict)

    @property
    def goal_met(self) -> bool:
        scale = max(1, self.link_count / GOAL_LINK_COUNT)
        return (
            self.import_s <= IMPORT_GOAL_S * scale
            and self.peak_resident_bytes < MEMORY_GOAL_BYTES
            and all(
                each.p95_ms["current"] <= P95_GOAL_MS[each.depth] * min(scale, 2)
                and each.p50_ms["as_of"] <= AS_OF_GOAL_RATIO * each.p50_ms["current"]
                for each in self.latencies
            )
        )

    def as_dict(self) -> dict[str, object]:
        return asdict(self) | {"goal_met": self.goal_met}

    def text(self) -> str:
        rows = [["p50 / p95 ms", *self.latencies[0].p50_ms]]
        for latency in self.latencies:
            for title, p50, p95 in (
                (f"depth {latency.depth}", latency.p50_ms, latency.p95_ms),
                (f"depth {latency.depth}, CPU", latency.cpu_p50_ms, latency.cpu_p95_ms),
            ):
                rows.append([title, *(f"{p50[name]:.2f} / {p95[name]:.2f}" for name in p50)])
        table = "\n".join("".join(f"{cell:19}" for cell in row).rstrip() for row in rows)
        if self.baseline_import_cpu_s:
            table += f"\nbaseline's node CPU: {self.baseline_import_cpu_s:.1f} s to import"
        return (
            f"{self.link_count:,} links imported and indexed in {self.import_s:.1f} s "
            f"(plain SQLite: {self.sqlite_import_s:.1f} s)\n{table}\n"
            f"node CPU: {self.import_cpu_s:.1f} s to import, {self.query_cpu_ms:.1f} ms a query\n"
            f"peak resident memory of the node: {self.peak_resident_bytes / 1e6:.0f} MB"
            + (f"\n\n{self.patterns.text()}" if self.patterns else "")
            + "".join(f"\n{line}" for line in call_lines(self.python_calls))
        )


class _Node(NamedTuple):
    pid: int
    client: Client


class _Timings:
    """The wall time of each action and the CPU time of its process, in seconds and by name."""

    def __init__(self) -> None:
        self.wall_s: dict[str, list[float]] = defaultdict(list)
        self.cpu_s: dict[str, list[float]] = defaultdict(list)

    def take(self, name: str, pid: int, action: Callable[[], object]) -> None:
        began_cpu_s = cpu_s(pid)
        began_s = perf_counter()
        action()
        self.wall_s[name].append(perf_counter() - began_s)
        self.cpu_s[name].append(cpu_s(pid) - began_cpu_s)


def measure(
    link_count: int = GOAL_LINK_COUNT, query_count: int = 200, *, baseline: Path | None = None
) -> GraphReport:
    stream = Stream(b"graph", "bench")
    links = _skewed_links(stream, link_count)
    starts = [links[stream.below(link_count)][0] for _ in range(query_count)]
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hive-bench-")))
        table = stack.enter_context(closing(sqlite3.connect(folder / "table")))
        imports = _Timings()
        imports.take("sqlite", os.getpid(), partial(_fill, table, links))
        compared = programs(baseline)
        nodes = {name: _start(stack, program, folder / name) for name, program in compared.items()}
        began_cpu_s = {name: cpu_s(node.pid) for name, node in nodes.items()}
        _import(nodes, links[: link_count // 2], imports)
        halfway_ms = clocks.now_ms()
        _import(nodes, links[link_count // 2 :], imports)
        import_cpu_s = {name: cpu_s(node.pid) - began_cpu_s[name] for name, node in nodes.items()}
        pid = nodes["hive"].pid
        imported_cpu_s = cpu_s(pid)
        found = [_latency(nodes, table, starts, depth, halfway_ms) for depth in P95_GOAL_MS]
        return GraphReport(
            link_count=link_count,
            import_s=sum(imports.wall_s["parsing"] + imports.wall_s["hive"]),
            sqlite_import_s=sum(imports.wall_s["sqlite"]),
            peak_resident_bytes=peak_resident_bytes(pid),
            latencies=found,
            import_cpu_s=import_cpu_s["hive"],
            query_cpu_ms=1_000 * (cpu_s(pid) - imported_cpu_s) / (2 * len(found) * query_count),
            sqlite_import_cpu_s=sum(imports.cpu_s["sqlite"]),
            baseline_import_cpu_s=import_cpu_s.get("baseline"),
            patterns=measure_patterns(link_count, folder),
            python_calls=_count_calls(compared, links[:COUNTED_LINK_COUNT]) if baseline else {},
        )


def _count_calls(
    compared: Mapping[str, Sequence[str]], links: Sequence[tuple[str, str, str]]
) -> Counts:
    counts: Counts = defaultdict(dict)

    def query(node: _Node, depth: int, number: int) -> None:
        node.client.call("kg_query", entity=links[0][0], depth=depth, count=PAGE_COUNT)

    for name, program in compared.items():
        with ExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hive-bench-")))
            counter = CallCounter(program, folder / "calls")
            node = _start(stack, counter.program, folder / "home")
            before = counter.total()
            _import({name: node}, links, _Timings())
            counts[f"import of {len(links):,} links"][name] = counter.total() - before
            for depth in P95_GOAL_MS:
                (count,) = calls_per_round([counter], partial(query, node, depth))
                counts[f"query of depth {depth}"][name] = count
    return dict(counts)


def _start(stack: ExitStack, program: Sequence[str], home: Path) -> _Node:
    init_home(program, home, "--listen", "127.0.0.1:0")
    started = json.loads(run(program, home, "up", "--detach", "--json"))
    stack.callback(run, program, home, "down")
    return _Node(started["pid"], stack.enter_context(connect_any_release(home)))


def _skewed_links(stream: Stream, count: int) -> list[tuple[str, str, str]]:
    def entity() -> str:
        return f"entity-{int(count // 5 * (stream.bits(32) / 2**32) ** 3)}"

    links: dict[tuple[str, str, str], None] = {}
    while len(links) < count:
        links[entity(), f"relation-{stream.below(20)}", entity()] = None
    return list(links)


def _fill(table: sqlite3.Connection, links: Sequence[tuple[str, str, str]]) -> None:
    with table:
        table.execute("CREATE TABLE links (subject TEXT, relation TEXT, object TEXT)")
        table.executemany("INSERT INTO links VALUES (?, ?, ?)", links)
        table.execute("CREATE INDEX by_subject ON links (subject)")


def _import(
    nodes: Mapping[str, _Node], links: Sequence[tuple[str, str, str]], timings: _Timings
) -> None:
    content = "\n".join(map(",".join, [("subject", "relation", "object"), *links])).encode()
    source = LinkFile("links.csv", content)
    arguments: list[dict[str, object]] = []
    timings.take("parsing", os.getpid(), source.check)
    timings.take("parsing", os.getpid(), lambda: arguments.extend(map(link_argument, source)))

    def call(operation: str, **arguments: object) -> None:
        for name, node in nodes.items():
            timings.take(name, node.pid, partial(node.client.call, operation, **arguments))

    for batch in batched(arguments, TURN_LINK_COUNT if len(nodes) > 1 else BATCH_COUNT):
        call("link_many", links=batch)
    call("kg_links", count=1)  # waits for the graph index
    call("taxonomy")  # and for the search index, which reads the same rows


def _latency(
    nodes: Mapping[str, _Node],
    table: sqlite3.Connection,
    starts: Sequence[str],
    depth: int,
    as_of_ms: int,
) -> Latency:
    timings = _Timings()

    def ask(name: str, node: _Node, **arguments: object) -> None:
        query = partial(node.client.call, "kg_query", depth=depth, count=PAGE_COUNT, **arguments)
        timings.take(name, node.pid, query)

    def select(start: str) -> None:
        table.execute(_RECURSIVE_SQL, (start, depth)).fetchall()

    for start in starts:
        ask("current", nodes["hive"], entity=start)
        ask("as_of", nodes["hive"], entity=start, as_of=as_of_ms)
        timings.take("sqlite", os.getpid(), partial(select, start))
        if "baseline" in nodes:
            ask("baseline", nodes["baseline"], entity=start)
    return Latency(
        depth,
        p50_ms=_percentile_ms(timings.wall_s, 50),
        p95_ms=_percentile_ms(timings.wall_s, 95),
        cpu_p50_ms=_percentile_ms(timings.cpu_s, 50),
        cpu_p95_ms=_percentile_ms(timings.cpu_s, 95),
    )


def _percentile_ms(samples_s: Mapping[str, Sequence[float]], percent: int) -> dict[str, float]:
    return {
        name: 1_000 * quantiles(samples, n=100, method="inclusive")[percent - 1]
        for name, samples in samples_s.items()
    }
