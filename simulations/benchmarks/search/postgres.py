"""Search in a temporary Postgres beside the embedded index, whose exact answers are the truth."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass
from statistics import fmean, quantiles
from typing import Final

from hive import system
from hive.memory.filters import NO_FILTER, RecallFilter
from hive.search.backend import Attributes, Entry, Query, SearchBackend
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import SearchIndex, SearchIndexConfig
from hive.store.postgres.url import require_usable

from ..fixtures.postgres import temporary_server
from .recall import BIG, NEAREST, RARE_EVERY, memories

FILTERS: Final = {"no filter": NO_FILTER, "1% filter": RecallFilter(tags=("rare",))}
P95_GOAL_MS: Final = 50
RECALL_GOAL: Final = 0.95


@dataclass(frozen=True, slots=True)
class Figures:
    """The results under one filter."""

    p50_ms: float
    p95_ms: float
    embedded_p95_ms: float
    recall_at_10: float


@dataclass(frozen=True, slots=True)
class PostgresReport:
    """The result of `hive bench postgres`."""

    memories_count: int
    indexed_per_s: float
    peak_mb: float
    """Of this process, with the model and all texts, before the embedded index is built."""
    queries: dict[str, Figures]

    @property
    def goal_met(self) -> bool:
        """Whether latency and recall meet their goals at this size."""
        return all(
            each.p95_ms <= P95_GOAL_MS and each.recall_at_10 >= RECALL_GOAL
            for each in self.queries.values()
        )

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """The report as a table."""
        return (
            f"{self.memories_count} memories, {self.indexed_per_s:.0f} indexed/s, "
            f"process peak {self.peak_mb:.0f} MB"
        ) + "".join(
            f"\n{name}: p50 {each.p50_ms:.1f} ms, p95 {each.p95_ms:.1f} ms (goal {P95_GOAL_MS}, "
            f"{each.p95_ms / each.embedded_p95_ms:.1f} x embedded), "
            f"recall@10 {each.recall_at_10:.3f} (goal {RECALL_GOAL})"
            for name, each in self.queries.items()
        )


def measure(memories_count: int = 10_000, queries_count: int = 100) -> PostgresReport:
    """Indexes the same memories in both backends and asks both the same questions."""
    embedder = StaticEmbedder()
    with temporary_server() as server:
        require_usable(server.url())
        from hive.search.postgres.index import PostgresIndex
        from hive.store.postgres.database import Database

        texts, queries = memories(memories_count, queries_count)
        with closing(Database(server.url(), b"bench", b"bench")) as database:
            index, started = PostgresIndex(database, embedder), time.perf_counter()
            rate = index.feed(_entries(texts)) / (time.perf_counter() - started)
            with database.connection() as connection:
                connection.execute("SET statement_timeout = 0")
                connection.execute("VACUUM ANALYZE")  # as autovacuum would
            answers = {name: _ask(index, queries, each) for name, each in FILTERS.items()}
    peak_mb = system.peak_resident_bytes() / 1e6
    embedded = SearchIndex(None, embedder, SearchIndexConfig(exact_rows_max=10**7))
    embedded.feed(_entries(texts))
    figures = {}
    for name, (found, p50_ms, p95_ms) in answers.items():
        truth, _, embedded_ms = _ask(embedded, queries, FILTERS[name])
        shares = [len(a & b) / len(b) for a, b in zip(found, truth, strict=True) if b]
        figures[name] = Figures(p50_ms, p95_ms, embedded_ms, fmean(shares))
    return PostgresReport(memories_count, rate, peak_mb, figures)


def _entries(texts: Sequence[str]) -> Iterator[Entry]:
    for row, text in enumerate(texts, 1):
        tags = () if row % RARE_EVERY else ("rare",)
        yield Entry(row, row.to_bytes(32), BIG, text, Attributes(tags=tags))


def _ask(
    index: SearchBackend, queries: Sequence[str], filter: RecallFilter
) -> tuple[list[set[bytes]], float, float]:
    found, times_ms = [], []
    for text in queries:
        started = time.perf_counter()
        hits, _ = index.query(Query(text, (BIG,), NEAREST, filter=filter))
        times_ms.append((time.perf_counter() - started) * 1_000)
        found.append({hit.delta_id for hit in hits})
    cuts = quantiles(times_ms, n=20, method="inclusive")
    return found, cuts[9], cuts[18]
