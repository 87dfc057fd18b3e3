"""Recall latency and memory of a whole node, measured through the client, beside chromadb.

chromadb runs embedded in the interpreter that `HIVE_BENCH_CHROMADB_PYTHON` names, with the same
texts and embedding model. Its time therefore includes no socket. The two take turns, so that both
see the same machine load.

Recall is also measured straight after a write, and so is the node's resident memory. The run ends
with one subject search that has 100 matches, while another client keeps calling `get`.

With `--texts`, it measures a large shared namespace instead. Two organisations write the file's
lines to `commons`, the partner a twentieth of them. Each memory has one of 5,000 customers in its
metadata, and every tenth has a key. A question is up to six words of a random text. The node is
restarted three times, and the median counts. Then the partner writes and forgets one memory a
second. Calls are timed meanwhile, after a warm-up with other questions, so their CPU time includes
that work. Private memory is read after them. Fifty answers are compared with exact recalls. Another
client recalls in a small private namespace during an erasure pass and a backup. `context` gets one
question as its prompt, and `long_context` six.

Four recalls have a filter: one customer, one of 50 tags, a quarter to three quarters of the
customers (`broad_recall`), and validity now, which every memory passes. Each call has other values.

Last, the node writes and indexes a fiftieth more, and the partner catches up. The bytes are those
that Linux charges to each process from its start to its exit, so use a disk and not tmpfs. `--keep`
reuses the homes, including that fiftieth.

If `HIVE_BENCH_LANCEDB_PYTHON` is set, LanceDB's hybrid search gets the same texts and questions, in
turns with the node. It has a full-text index, IVF_SQ with up to 256 partitions, a scalar index on
each filtered column, and no writer. It answers every question once before it is timed. Its
`exact_overlap` is with its own hybrid search without the vector index, for twenty questions.
"""

from __future__ import annotations

import tempfile
import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

import numpy as np

from hive.client.client import Client, connect
from hive.errors import StateError
from hive.node.home import initialise

from ..fixtures.homes import running
from ..fixtures.program import cpu_s, resident_bytes
from ..fixtures.sample_texts import memories
from ..fixtures.search_peers import CHROMADB, search_peer
from .large_store import LargeStoreReport, measure_large
from .recall import Latency

P95_GOAL_MS: Final = 10.0
RATIO_GOAL: Final = 1.5
RESIDENT_GOAL_BYTES: Final = 350 * 10**6
SUBJECT_GOAL_S: Final = 5.0
SUBJECT: Final = "Zoë Quandt"
SUBJECT_MATCH_COUNT: Final = 100
BATCH_COUNT: Final = 1_000
TURN_COUNT: Final = 25
DOCUMENT_COUNT: Final = 20
"""Memories per source, so that context ranking is part of the cost."""


@dataclass(frozen=True, slots=True)
class SubjectSearch:
    """One `subject_find` over the whole store."""

    wall_s: float
    node_cpu_s: float
    slowest_get_ms: float
    """The slowest `get` of another client during the search.

    A stalled event loop would show here.
    """


@dataclass(frozen=True, slots=True)
class LatencyReport:
    """The result of `hive bench latency`."""

    memories_count: int
    recall: Latency
    after_write: Latency
    chromadb: Latency | None
    resident_bytes: int
    node_cpu_ms: float
    """Mean CPU time of the node per recall, which depends less on other load."""
    subject: SubjectSearch | None = None

    @property
    def ratio(self) -> float | None:
        """The slower of hive's two medians, divided by chromadb's."""
        slower = max(self.recall.p50_ms, self.after_write.p50_ms)
        return slower / self.chromadb.p50_ms if self.chromadb else None

    @property
    def goal_met(self) -> bool:
        """Whether every measured figure meets its target."""
        is_fast = self.recall.p95_ms <= P95_GOAL_MS and (self.ratio or 0) <= RATIO_GOAL
        is_fast &= self.subject is None or self.subject.wall_s <= SUBJECT_GOAL_S
        return is_fast and self.resident_bytes <= RESIDENT_GOAL_BYTES

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "ratio": self.ratio, "goal_met": self.goal_met}

    def text(self) -> str:
        """The report as a table."""
        rows = {"hive": self.recall, "after a write": self.after_write, "chromadb": self.chromadb}
        ratio = f"{self.ratio:8.2f}" if self.ratio else f"not measured: set {CHROMADB.variable}"
        return "\n".join(
            [
                f"{self.memories_count:,} memories, p50 / p95 (target {P95_GOAL_MS} ms)",
                *(f"{n:16}{v.p50_ms:8.2f} /{v.p95_ms:7.2f} ms" for n, v in rows.items() if v),
                f"worst p50 ratio {ratio} (target {RATIO_GOAL})",
                f"node CPU        {self.node_cpu_ms:8.2f} ms per recall",
                f"resident MB     {self.resident_bytes / 1e6:8.0f}"
                f" (target {RESIDENT_GOAL_BYTES / 1e6:.0f})",
                *(
                    f"subject search  {each.wall_s:8.2f} s (target {SUBJECT_GOAL_S}), node CPU "
                    f"{each.node_cpu_s:.2f} s, slowest get meanwhile {each.slowest_get_ms:.0f} ms"
                    for each in filter(None, [self.subject])
                ),
            ]
        )


def measure(
    memories_count: int = 6_000,
    queries_count: int = 300,
    *,
    texts: Path | None = None,
    keep: Path | None = None,
) -> LatencyReport | LargeStoreReport:
    """`texts` selects the large shared namespace."""
    if texts or keep:
        return measure_large(texts, memories_count, queries_count, keep)
    return _measure_private(memories_count, queries_count)


def _measure_private(memories_count: int, queries_count: int) -> LatencyReport:
    """Fills a running node and queries it without a restart."""
    texts, queries = memories(memories_count, queries_count)
    plain, after_write, baseline = list[float](), list[float](), list[float]()
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        home = Path(folder) / "home"
        initialise(home, listen="127.0.0.1:0")
        with (
            running(home) as pid,
            connect(home) as hive,
            search_peer(CHROMADB, f"{folder}/chroma") as chromadb,
        ):
            for first in range(0, memories_count, BATCH_COUNT):
                batch = texts[first : first + BATCH_COUNT]
                hive.remember_many([numbered_item(*each) for each in enumerate(batch, first)])
                if chromadb:
                    chromadb.call("load", batch, ["bench"] * len(batch))
            hive.recall(queries[0])
            used_s = 0.0
            for first in range(0, queries_count, TURN_COUNT):
                turn = queries[first : first + TURN_COUNT]
                if chromadb:
                    baseline += [
                        chromadb.call_each("recall", [(query, None)]).wall_ms for query in turn
                    ]
                used_s -= cpu_s(pid)
                plain += [_recall_ms(hive, query) for query in turn]
                used_s += cpu_s(pid)
                for number, query in enumerate(turn, first):
                    hive.remember(texts[number % memories_count])
                    after_write.append(_recall_ms(hive, query))
            resident = resident_bytes(pid)
            subject = _search_subject(hive, home, pid)
    other = _summary(baseline) if baseline else None
    return LatencyReport(
        memories_count,
        _summary(plain),
        _summary(after_write),
        other,
        resident,
        1_000 * used_s / queries_count,
        subject,
    )


def _search_subject(hive: Client, home: Path, pid: int) -> SubjectSearch:
    item = {"text": "A customer's order", "metadata": {"customer": SUBJECT}}
    ids = hive.remember_many([item] * SUBJECT_MATCH_COUNT)
    hive.get(ids[-1])  # waits for the index
    done = threading.Event()

    def slowest_get_s(other: Client) -> float:
        slowest = 0.0
        while not done.wait(0.02):
            started = time.perf_counter()
            other.get(ids[0])
            slowest = max(slowest, time.perf_counter() - started)
        return slowest

    with connect(home) as other, ThreadPoolExecutor(1) as pool:
        probe = pool.submit(slowest_get_s, other)
        started, cpu_before = time.perf_counter(), cpu_s(pid)
        try:
            found = hive.call("subject_find", term=SUBJECT)["entries"]
        finally:
            done.set()
        wall_s, used_s = time.perf_counter() - started, cpu_s(pid) - cpu_before
        if {each["id"] for each in found} != set(ids):
            raise StateError(f"the subject search found {len(found)} of {len(ids)} memories")
        return SubjectSearch(wall_s, used_s, 1_000 * probe.result())


def numbered_item(number: int, text: str) -> dict[str, Any]:
    """A memory with a position in a document."""
    return {"text": text, "source": f"page{number // DOCUMENT_COUNT}:{number}"}


def _recall_ms(hive: Client, query: str) -> float:
    started = time.perf_counter()
    hive.recall(query)
    return 1_000 * (time.perf_counter() - started)


def _summary(times_ms: Sequence[float]) -> Latency:
    return Latency(*np.percentile(times_ms, [50, 95]).tolist())
