"""A node that searches in Postgres: indexing, recall, and recall during an erasure pass.

1. A client writes the memories to a home without a database.
2. The store is copied to Postgres and indexed, as by `hive postgres sync`.
3. The truth is computed by scoring every row for each query, with the embedded index's code.
4. A node process answers the queries, and again while it runs an erasure pass.
5. With `added_count`, steps 1 and 2 add so many memories, which gives the rate at the full size.

After step 4, an idle node answers recalls and `context` calls for their CPU time alone.

With `keep`, the first three steps resume, and a later run skips them. `queries_count=0` only loads.
Added memories stay, so the next run computes the truth again.

The memories are pairs of docstring sentences in 101 namespaces, and a tenth are turns of
conversations. One client asks 100 queries of each of four kinds, while the node's daily scan of the
store runs. Recall@10 is the overlap with the truth, and a hit that ties with the tenth counts.
Loading 10^6 memories takes about 20 CPU minutes. `erasure_count=0` leaves out the pass.
"""

from __future__ import annotations

import json
import os
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import asdict, dataclass, field
from itertools import cycle
from pathlib import Path
from statistics import fmean
from typing import Any, Final

import numpy as np

from hive import Client, connect, initialise
from hive.errors import ConfigError, HiveError
from hive.files import replace_file
from hive.memory.queries.filters import NO_FILTER, RecallFilter
from hive.node import config
from hive.node.home import Home
from hive.store.postgres.url import require_usable
from hive.testbed.docstrings import docstrings
from hive.testbed.federation import Federation
from hive.testbed.member import Member
from hive.wire.randomness import Stream

from ..fixtures.homes import running
from ..fixtures.postgres import Server, kept_server, temporary_server
from ..fixtures.program import cpu_s, is_idle
from ..fixtures.shared_store import WAIT_S
from .recall import RARE_EVERY

FILTERS: Final = {"no filter": NO_FILTER, "1% filter": RecallFilter(tags=("rare",))}
P95_GOAL_MS: Final = 50
RECALL_GOAL: Final = 0.95
INDEXED_GOAL_PER_S: Final = 3_000
MEMORY_GOAL_MB: Final = 500
BATCH_COUNT: Final = 1_000
TEAM_COUNT: Final = 100
TURN_COUNT: Final = 20
IDLE_CHECK_COUNT: Final = 20
TEXT_ARGUMENTS: Final = {"recall": "text", "context": "prompt"}

Call = tuple[str, dict[str, Any]]
Hits = list[tuple[str, int]]
"""Ids and scores."""
Answers = tuple[list[Hits], list[float]]
"""The hits and the milliseconds of each query."""


@dataclass(frozen=True, slots=True)
class Figures:
    """The results of one kind of query. CPU times are means."""

    p50_ms: float
    p95_ms: float
    embedded_p95_ms: float
    """The p95 of the exact search, with all rows in memory."""
    recall_at_10: float
    node_cpu_ms: float = 0
    server_cpu_ms: float = 0


@dataclass(frozen=True, slots=True)
class Cost:
    """The time that a step took."""

    wall_s: float = 0
    node_cpu_s: float = 0
    server_cpu_s: float = 0

    def __str__(self) -> str:
        return (
            f"{self.wall_s:.1f} s (CPU: node {self.node_cpu_s:.1f} s, "
            f"server {self.server_cpu_s:.1f} s)"
        )


@dataclass(frozen=True, slots=True)
class ErasureFigures:
    """One erasure pass, and the recalls that one client made meanwhile."""

    cost: Cost
    answered_count: int
    failed_count: int
    p50_ms: float
    p95_ms: float
    max_ms: float


@dataclass(frozen=True, slots=True)
class PostgresReport:
    """The result of `hive bench postgres`."""

    memories_count: int
    indexed_per_s: float
    """The indexing rate: of the added memories if there are any, else of the whole load."""
    peak_mb: float
    """The most private memory seen in the node process. The store's mapped file is not counted."""
    queries: dict[str, Figures]
    costs: dict[str, Cost] = field(default_factory=dict)
    erasure: ErasureFigures | None = None
    added_count: int = 0
    node_cpu_ms: dict[str, dict[str, float]] = field(default_factory=dict)
    """By program and call, without background work."""

    @property
    def goal_met(self) -> bool:
        """Whether all figures meet their goals at this size."""
        return (
            self.indexed_per_s >= INDEXED_GOAL_PER_S
            and self.peak_mb <= MEMORY_GOAL_MB
            and not (self.erasure and self.erasure.failed_count)
            and all(
                each.p95_ms <= P95_GOAL_MS and each.recall_at_10 >= RECALL_GOAL
                for each in self.queries.values()
            )
        )

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """The report, one figure to a line."""
        added = f"then {self.added_count} more at " if self.added_count else ""
        lines = [
            f"{self.memories_count} memories, {added}{self.indexed_per_s:.0f} copied and indexed/s "
            f"(goal {INDEXED_GOAL_PER_S}), node peak {self.peak_mb:.0f} MB (goal {MEMORY_GOAL_MB})",
            *(f"{name}: {cost}" for name, cost in self.costs.items()),
        ]
        lines += [
            f"{name}: p50 {each.p50_ms:.1f} ms, p95 {each.p95_ms:.1f} ms (goal {P95_GOAL_MS}, "
            f"exact {each.embedded_p95_ms:.0f}), CPU: node {each.node_cpu_ms:.1f} ms, server "
            f"{each.server_cpu_ms:.1f} ms, recall@10 {each.recall_at_10:.3f} (goal {RECALL_GOAL})"
            for name, each in self.queries.items()
        ]
        for program, costs in self.node_cpu_ms.items():
            listed = ", ".join(f"{call} {cpu_ms:.1f} ms" for call, cpu_ms in costs.items())
            lines.append(f"node CPU of {program}: {listed}")
        if erasure := self.erasure:
            lines.append(
                f"erasure pass: {erasure.cost}; meanwhile {erasure.answered_count} recalls, "
                f"{erasure.failed_count} failed, p50 {erasure.p50_ms:.0f} ms, "
                f"p95 {erasure.p95_ms:.0f} ms, longest {erasure.max_ms:.0f} ms"
            )
        return "\n".join(lines)


def measure(
    memories_count: int = 10_000,
    queries_count: int = 100,
    erasure_count: int = 1,
    keep: Path | None = None,
    added_count: int = 0,
) -> PostgresReport:
    """`erasure_count` memories are written and forgotten before the pass; 0 skips it."""
    with ExitStack() as stack:
        folder = keep or Path(stack.enter_context(tempfile.TemporaryDirectory()))
        bench = _Bench(folder, memories_count)
        server = stack.enter_context(kept_server(keep / "postgres") if keep else temporary_server())
        require_usable(server.url())
        calls = bench.calls(queries_count)
        bench.write()
        bench.index(server)
        truth = bench.truth(server, calls)
        costs = {name: Cost(**cost) for name, cost in bench.saved["steps"].items()}
        figures, erasure, peak_mb = {}, None, 0.0
        if queries_count:
            with bench.node(server) as node:
                with node.timed(costs, "first recall after a start"):
                    node.ask(calls["no filter"][0])
                figures = {name: node.compare(each, *truth[name]) for name, each in calls.items()}
                erasure = node.erase(erasure_count, calls["no filter"]) if erasure_count else None
                peak_mb = node.note_memory()
        texts = [arguments["text"] for _, arguments in calls["no filter"]]
        cpu_ms = {"hive": bench.idle_cpu_ms(texts)} if texts else {}
        rate = bench.saved["indexed_count"] / costs["copy and index"].wall_s
        size = memories_count + bench.saved.get("added_count", 0)
        if added_count:
            costs |= bench.add(server, added_count)
            rate = added_count / costs["copy and index more"].wall_s
        return PostgresReport(size, rate, peak_mb, figures, costs, erasure, added_count, cpu_ms)


def batch(sentences: Sequence[str], number: int) -> tuple[str, list[dict[str, Any]]]:
    """A namespace and its memories.

    One batch in ten is conversations, and one belongs to a team.
    """
    stream, items = Stream(b"bench", f"postgres {number}"), []
    for at in range(BATCH_COUNT):
        first, second = (sentences[stream.below(len(sentences))] for _ in range(2))
        item: dict[str, Any] = {"text": f"{first}. {second}"}
        if at % RARE_EVERY == 0:
            item["tags"] = ["rare"]
        if number % 10 == 4:
            item["source"] = f"chat-{number}-{at // TURN_COUNT}#{at % TURN_COUNT}"
        items.append(item)
    return f"home/team-{number // 10 % TEAM_COUNT}" if number % 10 == 9 else "home/shared", items


class _Bench:
    """The steps of the benchmark that can resume from a kept folder."""

    def __init__(self, folder: Path, memories_count: int) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._file, self._home = folder / "progress.json", Home(folder / "home")
        self._count, self._documents = memories_count, docstrings()
        self.saved: dict[str, Any] = {"count": memories_count, "steps": {}}
        if self._file.exists():
            self.saved = json.loads(self._file.read_text())
        elif self._home.exists:
            raise ConfigError(f"{folder} has a home of its own", hint="keep an empty directory")
        if (kept := self.saved["count"]) != memories_count:
            raise ConfigError(f"{folder} has {kept} memories", hint=f"--set memories_count={kept}")
        self._save()
        if not self._home.exists:
            initialise(self._home.path, listen="127.0.0.1:0")

    def calls(self, count: int) -> dict[str, list[Call]]:
        """Each kind of query. The questions are first sentences, which no memory contains."""
        stream, documents = Stream(b"bench", "postgres queries"), self._documents
        texts = [documents[stream.below(len(documents))].sentence for _ in range(count)]
        # Another Python has other docstrings, and the kept truth is for the kept questions.
        kept = self.saved.get("questions", [])
        self.saved["questions"] = kept + texts[len(kept) :]
        texts = self.saved["questions"][:count]
        options = {name: {"tags": each.tags} for name, each in FILTERS.items()}
        found: dict[str, list[Call]] = {
            name: [("recall", {"text": text, **each}) for text in texts]
            for name, each in options.items()
        }
        if self._count >= 10 * BATCH_COUNT:
            found["one team"] = [("recall", {"text": x, "prefix": "home/team-0"}) for x in texts]
        pairs = [" ".join(sorted(text.split(), key=len)[-2:]) for text in texts]
        return found | {"two words": [("search", {"text": text}) for text in pairs]}

    def write(self) -> None:
        if "write" not in self.saved["steps"]:
            self.saved["steps"]["write"] = asdict(self._write(lambda stored: self._count))
            self._save()

    def add(self, server: Server, count: int) -> dict[str, Cost]:
        """Writes and indexes more memories. The time includes opening the node and the model."""
        self.saved.pop("truth", None)
        self.saved["added_count"] = self.saved.get("added_count", 0) + count
        self._save()
        costs = {"write more": self._write(lambda stored: stored + count)}
        self._use(server.url())
        with (
            _timed(costs, "copy and index more", os.getpid(), server),
            connect(self._home.path) as client,
        ):
            _sync(client)
        return costs

    def _write(self, end_of: Callable[[int], int]) -> Cost:
        """`end_of` maps the number of rows in the store to the number that it should have."""
        self._use("")
        sentences = [x for each in self._documents for x in each.rest.split(". ") if len(x) > 30]
        with connect(self._home.path) as client:
            began = time.perf_counter(), time.process_time()
            count = client.call("status")["store"]["last_row"]
            end = end_of(count)
            while count < end:
                number, first = divmod(count, BATCH_COUNT)
                namespace, items = batch(sentences, number)
                items = items[first:][: end - count]
                client.call("remember_many", items=items, namespace=namespace)
                count += len(items)
            return Cost(time.perf_counter() - began[0], time.process_time() - began[1])

    def truth(self, server: Server, calls: dict[str, list[Call]]) -> dict[str, Answers]:
        """For each kind of query, the exact answers and their times."""
        known = self.saved.get("truth", {})
        if any(len(known.get(name, [[]])[0]) < len(each) for name, each in calls.items()):
            from .postgres_truth import ExactSearch

            with self._home.open_store(self._home.settings()) as store:
                exact = ExactSearch(server.url(), store)
                for name in sorted(calls, key=lambda name: name not in ("no filter", "two words")):
                    answers = [exact.ask(operation, **each) for operation, each in calls[name]]
                    known[name] = list(zip(*answers, strict=True))
            self.saved["truth"] = known
            self._save()
        return {name: (hits, times) for name, (hits, times) in known.items()}

    def index(self, server: Server) -> None:
        if "copy and index" in self.saved["steps"]:
            return
        costs: dict[str, Cost] = {}
        self._use(server.url())
        with (
            _timed(costs, "copy and index", os.getpid(), server),
            connect(self._home.path) as client,
        ):
            first = client.call("postgres_sync", wait_s=1)["indexed_row"] or 0
            resumed = first if self.saved.get("is_indexing") else 0
            self.saved["is_indexing"] = True
            self._save()
            _sync(client)
        self.saved["indexed_count"] = self._count - resumed
        self.saved["steps"] |= {name: asdict(cost) for name, cost in costs.items()}
        self._save()

    @contextmanager
    def node(self, server: Server) -> Iterator[_Node]:
        self._use(server.url())
        with running(self._home.path) as pid, connect(self._home.path) as client:
            yield _Node(self._home.path, client, pid, server)

    def idle_cpu_ms(self, texts: Sequence[str]) -> dict[str, float]:
        """Starts a node, and returns the mean CPU milliseconds of each kind of call."""
        node = Member("home", "home", "", self._home.path, answer_s=WAIT_S)
        means_ms = {}
        node.start()
        try:
            node.await_ready(WAIT_S)
            node.call("context", prompt="What does the function return?")
            if not any(is_idle(node.pid) for _ in range(IDLE_CHECK_COUNT)):
                node.call("repair")  # ends the daily scan, which takes ten times as long unhurried
            for call, argument in TEXT_ARGUMENTS.items():
                before_s = cpu_s(node.pid)
                for text in texts:
                    node.call(call, **{argument: text})
                means_ms[call] = 1_000 * (cpu_s(node.pid) - before_s) / len(texts)
        finally:
            Federation(self._home.path.parent, [node]).stop()
        return means_ms

    def _use(self, url: str) -> None:
        config.write(self._home.config_file, self._home.settings(postgres_url=url))

    def _save(self) -> None:
        replace_file(self._file, json.dumps(self.saved).encode())


@dataclass
class _Node:
    """A running node with its server."""

    home: Path
    client: Client
    pid: int
    server: Server
    peak_mb: float = 0

    def note_memory(self) -> float:
        """Samples the private memory, and returns the highest sample."""
        lines = Path(f"/proc/{self.pid}/status").read_text(encoding="ascii").splitlines()
        kib = next(int(line.split()[1]) for line in lines if line.startswith("RssAnon:"))
        self.peak_mb = max(self.peak_mb, kib * 1_024 / 1e6)
        return self.peak_mb

    def ask(self, call: Call) -> tuple[Hits, float]:
        self.note_memory()
        return _ask(self.client, call)

    def timed(self, costs: dict[str, Cost], name: str) -> AbstractContextManager[None]:
        return _timed(costs, name, self.pid, self.server)

    def compare(self, calls: list[Call], truth: list[Hits], embedded_ms: list[float]) -> Figures:
        costs: dict[str, Cost] = {}
        with self.timed(costs, "all"):
            found, times_ms = zip(*map(self.ask, calls), strict=True)
        shares = [_share(a, b) for a, b in zip(found, truth, strict=False) if b]
        return Figures(
            _percentile(times_ms, 50),
            _percentile(times_ms, 95),
            _percentile(embedded_ms, 95),
            fmean(shares or [1]),
            1_000 * costs["all"].node_cpu_s / len(calls),
            1_000 * costs["all"].server_cpu_s / len(calls),
        )

    def erase(self, count: int, calls: list[Call]) -> ErasureFigures:
        for number in range(count):
            written = self.client.call("remember", text=f"The gate code is {number}")
            self.client.call("forget", ids=[written["id"]])
        costs, times_ms, failed_count = dict[str, Cost](), [], 0
        with connect(self.home) as other, ThreadPoolExecutor(1) as pool, self.timed(costs, "pass"):
            erasing = pool.submit(other.call, "compact")
            for call in cycle(calls):
                try:
                    times_ms.append(self.ask(call)[1])
                except HiveError:
                    failed_count += 1
                if erasing.done():
                    break
                time.sleep(0.2)
            erasing.result()
        cuts = (_percentile(times_ms or [0], percent) for percent in (50, 95, 100))
        return ErasureFigures(costs["pass"], len(times_ms), failed_count, *cuts)


@contextmanager
def _timed(costs: dict[str, Cost], name: str, node_pid: int, server: Server) -> Iterator[None]:
    clocks: list[Callable[[], float]] = [time.perf_counter, lambda: cpu_s(node_pid), server.cpu_s]
    began = [read() for read in clocks]
    yield
    costs[name] = Cost(*(read() - start for read, start in zip(clocks, began, strict=True)))


def _sync(client: Client) -> None:
    while not client.call("postgres_sync")["is_synced"]:
        pass


def _ask(client: Client, call: Call) -> tuple[Hits, float]:
    operation, arguments = call
    began = time.perf_counter()
    hits = client.call(operation, **arguments)["hits"]
    return [(hit["id"], hit["score"]) for hit in hits], 1_000 * (time.perf_counter() - began)


def _share(found: Hits, truth: Hits) -> float:
    """The share of the exact answer that was found.

    A hit that ties with its last one counts too.
    """
    ids = {id for id, _ in truth}
    return min(1, sum(id in ids or score == truth[-1][1] for id, score in found) / len(truth))


def _percentile(values: Sequence[float], percent: int) -> float:
    return float(np.percentile(values, percent))
