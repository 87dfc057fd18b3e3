"""Import time, query latency and memory of the knowledge graph, beside recursive SQL in SQLite.

Hive is measured through the client against a node process, signatures and provenance included.
The baseline runs in this process on a plain indexed table, and also stops after the first page.
Both ends of a link are drawn with a cubic skew, so a few entities are hubs.

A query asks for the first 100 links from each of 200 entities. The baseline has no rights, times or
provenance. Depth 3 is measured first, with colder caches.
"""

from __future__ import annotations

import re
import sqlite3
import tempfile
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from statistics import median, quantiles
from time import perf_counter
from typing import Final

from hive.client.client import Client, connect
from hive.importers.links import LinkFile
from hive.node import clocks
from hive.node.home import initialise
from hive.wire.randomness import Stream

from ..fixtures.homes import running
from ..fixtures.program import cpu_s

PAGE_COUNT: Final = 100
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
    """Milliseconds for the first page at one depth: `current`, `as_of` and `sqlite`."""

    depth: int
    p50_ms: dict[str, float]
    p95_ms: dict[str, float]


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
        rows = [
            (
                f"depth {each.depth}",
                *(f"{p50:.2f} / {each.p95_ms[name]:.2f}" for name, p50 in each.p50_ms.items()),
                f"{each.p50_ms['as_of'] / each.p50_ms['current']:.2f}",
                f"{each.p50_ms['current'] / each.p50_ms['sqlite']:.1f}",
            )
            for each in self.latencies
        ]
        header = ("p50 / p95 ms", "current", "as of", "SQLite", "as of / current", "hive / SQLite")
        table = "\n".join("".join(f"{cell:17}" for cell in row).rstrip() for row in (header, *rows))
        return (
            f"{self.link_count:,} links imported and indexed in {self.import_s:.1f} s "
            f"(plain SQLite: {self.sqlite_import_s:.1f} s)\n{table}\n"
            f"node CPU: {self.import_cpu_s:.1f} s to import, {self.query_cpu_ms:.1f} ms a query\n"
            f"peak resident memory of the node: {self.peak_resident_bytes / 1e6:.0f} MB"
        )


def measure(link_count: int = GOAL_LINK_COUNT, query_count: int = 200) -> GraphReport:
    stream = Stream(b"graph", "bench")
    links = _skewed_links(stream, link_count)
    starts = [links[stream.below(link_count)][0] for _ in range(query_count)]
    with (
        tempfile.TemporaryDirectory(prefix="hive-bench-") as folder,
        closing(sqlite3.connect(Path(folder) / "baseline")) as baseline,
    ):
        sqlite_import_s = _seconds(partial(_fill, baseline, links))
        home = Path(folder) / "home"
        initialise(home, listen="127.0.0.1:0", upgraded=True)
        with running(home) as pid, connect(home) as hive:
            started_cpu_s = cpu_s(pid)
            import_s = _seconds(partial(_import, hive, links[: link_count // 2]))
            halfway_ms = clocks.read().wall_us // 1_000
            import_s += _seconds(partial(_import, hive, links[link_count // 2 :]))
            imported_cpu_s = cpu_s(pid)
            found = [_latency(hive, baseline, starts, depth, halfway_ms) for depth in P95_GOAL_MS]
            query_cpu_s = (cpu_s(pid) - imported_cpu_s) / (2 * len(found) * query_count)
            (peak_kib,) = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return GraphReport(
        link_count,
        import_s,
        sqlite_import_s,
        int(peak_kib) * 1_024,
        found,
        imported_cpu_s - started_cpu_s,
        1_000 * query_cpu_s,
    )


def _skewed_links(stream: Stream, count: int) -> list[tuple[str, str, str]]:
    def entity() -> str:
        return f"entity-{int(count // 5 * (stream.bits(32) / 2**32) ** 3)}"

    links: dict[tuple[str, str, str], None] = {}
    while len(links) < count:
        links[entity(), f"relation-{stream.below(20)}", entity()] = None
    return list(links)


def _fill(baseline: sqlite3.Connection, links: Sequence[tuple[str, str, str]]) -> None:
    with baseline:
        baseline.execute("CREATE TABLE links (subject TEXT, relation TEXT, object TEXT)")
        baseline.executemany("INSERT INTO links VALUES (?, ?, ?)", links)
        baseline.execute("CREATE INDEX by_subject ON links (subject)")


def _import(hive: Client, links: Sequence[tuple[str, str, str]]) -> None:
    content = "\n".join(map(",".join, [("subject", "relation", "object"), *links])).encode()
    source = LinkFile("links.csv", content)
    source.check()
    for batch in source.batches():
        hive.call("link_many", links=batch)
    hive.call("kg_links", count=1)  # waits for the graph index
    hive.call("taxonomy")  # and for the search index, which reads the same rows


def _latency(
    hive: Client, baseline: sqlite3.Connection, starts: Sequence[str], depth: int, as_of_ms: int
) -> Latency:
    ask = partial(hive.call, "kg_query", depth=depth, count=PAGE_COUNT)
    queries: dict[str, Callable[[str], object]] = {
        "current": lambda start: ask(entity=start),
        "as_of": lambda start: ask(entity=start, as_of=as_of_ms),
        "sqlite": lambda start: baseline.execute(_RECURSIVE_SQL, (start, depth)).fetchall(),
    }
    samples: dict[str, list[float]] = defaultdict(list)
    for start in starts:
        for name, query in queries.items():
            samples[name].append(1_000 * _seconds(partial(query, start)))
    return Latency(
        depth,
        {name: median(each) for name, each in samples.items()},
        {name: quantiles(each, n=20, method="inclusive")[-1] for name, each in samples.items()},
    )


def _seconds(action: Callable[[], object]) -> float:
    began = perf_counter()
    action()
    return perf_counter() - began
