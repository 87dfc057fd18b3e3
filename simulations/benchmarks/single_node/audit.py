"""What the read log adds to a recall of ten hits.

One node process has the same memories in an audited namespace and in a plain one. HTTP clients
recall from each in turn. The cost is the node's CPU time per recall, in the median round.

The cost to the other holders, each of which also stores every record, is not included.
"""

from __future__ import annotations

import tempfile
import time
from contextlib import ExitStack
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median
from typing import Final

from hive.batches import batched
from hive.errors import StateError
from hive.node.home import initialise

from ..fixtures.program import THIS_VERSION
from ..fixtures.sample_texts import memories
from ..fixtures.serving import ServingNode

ADDED_GOAL: Final = 0.25
BATCH_COUNT: Final = 1_000
PLAIN, AUDITED = "home/plain", "home/audited"


@dataclass(frozen=True, slots=True)
class Load:
    """Milliseconds per recall with some number of clients."""

    client_count: int
    plain_cpu_ms: float
    audited_cpu_ms: float
    plain_wall_ms: float
    audited_wall_ms: float
    reads_per_record: float

    @property
    def added(self) -> float:
        return self.audited_cpu_ms / self.plain_cpu_ms - 1


@dataclass(frozen=True, slots=True)
class AuditReport:
    """The result of `hive bench audit`. The goal applies to the concurrent load."""

    alone: Load
    concurrent: Load

    @property
    def goal_met(self) -> bool:
        return self.concurrent.added <= ADDED_GOAL

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "added": self.concurrent.added, "goal_met": self.goal_met}

    def text(self) -> str:
        """One line for each load."""
        rows = (
            f"{x.client_count:3} clients: CPU {x.plain_cpu_ms:.2f} -> {x.audited_cpu_ms:.2f} ms "
            f"({x.added:+.0%}), wall {x.plain_wall_ms:.2f} -> {x.audited_wall_ms:.2f} ms, "
            f"{x.reads_per_record:.1f} reads per record"
            for x in (self.alone, self.concurrent)
        )
        return "\n".join(
            [f"per recall, plain -> audited (goal {ADDED_GOAL:+.0%} under load)", *rows]
        )


def measure(
    memories_count: int = 10_000,
    queries_count: int = 640,
    client_count: int = 16,
    round_count: int = 5,
) -> AuditReport:
    """Measures one client, and then `client_count` at once."""
    texts, queries = memories(memories_count, queries_count)
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder, ExitStack() as stack:
        initialise(home := Path(folder) / "home", listen="127.0.0.1:0")
        node = ServingNode(stack, THIS_VERSION, home)
        source = f'namespace = "{AUDITED}"\naudit_reads = true\n'
        node.client.call("policy_propose", source=source, approve=True)
        tokens = {name: _fill(node, name, texts, client_count) for name in (PLAIN, AUDITED)}
        for some in tokens.values():
            node.recalls_cpu_s(some, queries)  # builds the index and fills the caches
        alone = {name: some[:1] for name, some in tokens.items()}
        return AuditReport(
            _load(node, alone, queries[: len(queries) // 8 + 1], round_count),
            _load(node, tokens, queries, round_count),
        )


def _fill(node: ServingNode, namespace: str, texts: list[str], client_count: int) -> list[str]:
    """Writes the memories, and returns the tokens of agents that may read only these."""
    for batch in batched(texts, BATCH_COUNT):
        items = [{"text": text} for text in batch]
        node.client.call("remember_many", items=items, namespace=namespace)
    rights = [{"prefix": namespace, "actions": ["recall"]}]
    names = [f"{namespace.rpartition('/')[2]}-{n}" for n in range(client_count)]
    items_of = [{"name": name, "capabilities": rights} for name in names]
    issued = node.client.call("agent_issue_many", items=items_of, tokens=True)
    return [each["token"] for each in issued["agents"]]


def _load(
    node: ServingNode, tokens: dict[str, list[str]], queries: list[str], round_count: int
) -> Load:
    cpu_ms: dict[str, list[float]] = {name: [] for name in tokens}
    wall_ms: dict[str, list[float]] = {name: [] for name in tokens}
    records: set[str] = set()
    read_count = 0
    for turn in range(round_count):
        for name in (PLAIN, AUDITED)[:: 1 if turn % 2 else -1]:
            started = time.perf_counter()
            cpu_ms[name].append(1_000 * node.recalls_cpu_s(tokens[name], queries) / len(queries))
            wall_ms[name].append(1_000 * (time.perf_counter() - started) / len(queries))
        newest = node.client.call("audit_log", count=min(len(queries), 10_000))["reads"]
        if not newest or not records.isdisjoint(each["record"] for each in newest[:1]):
            raise StateError("the audited recalls are not in the read log")
        records |= {each["record"] for each in newest}
        read_count += len(newest)
    figures = (median(x[name]) for x in (cpu_ms, wall_ms) for name in (PLAIN, AUDITED))
    plain_cpu, audited_cpu, plain_wall, audited_wall = figures
    clients = len(tokens[PLAIN])
    return Load(
        clients, plain_cpu, audited_cpu, plain_wall, audited_wall, read_count / len(records)
    )
