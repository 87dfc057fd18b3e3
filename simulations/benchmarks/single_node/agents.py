"""Start time and memory of a node among many agents.

The node is the issuer of one organisation with all the agents, so it stores every renewal, and it
holds a memory of each. A first start builds the search index; the second is measured.

The benchmark writes the memories and two days of renewals straight to the store. The node has no
live peers and no governance log, and the page cache is warm.

With `--baseline`, that program gets a home of its own with as many agents. The two measured starts
take turns, so they have no wall time. A further start of each counts its Python calls.

At start a node verifies roots, organisations, issuers and revocations, about four records of each
known node, and the current records of the agents that have key files. Other records were verified
on arrival, and are read by their hash when a delta cites them. One that is needed to renew, revoke
or sign another record is verified again. Memory caches 4,096 of them per organisation.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Final

from hive.client.client import connect
from hive.errors import StateError
from hive.testbed.any_release import connect_any_release

from ..fixtures.agent_load import heap_mb
from ..fixtures.call_counter import CallCounter
from ..fixtures.homes import found_homes
from ..fixtures.population import populate
from ..fixtures.program import cpu_s, programs, resident_bytes
from ..fixtures.python_calls import Counts, call_lines
from ..fixtures.turns import Process, started, take_turns, text_of

START_GOAL_S: Final = 3.0
RESIDENT_GOAL_MB: Final = 500
CALLS: Final[dict[str, dict[str, Any]]] = {
    "status": {},
    "exposition": {},
    "log": {"author": "agent-0"},
    "agent_renew": {"name": "me"},
    "revoke": {"name": "agent-0"},
}


@dataclass(frozen=True, slots=True)
class Start:
    """One process, from its launch until it is ready."""

    wall_s: float | None
    cpu_s: float
    resident_mb: int


@dataclass(frozen=True, slots=True)
class AgentsReport:
    """The result of `hive bench agents`."""

    agent_count: int
    record_count: int
    store_mb: int
    starts: dict[str, Start]
    serving_mb: int
    """Resident after a recall, with the search index and the mapped pages of the store."""
    serving_heap_mb: int
    call_cpu_s: dict[str, float]
    python_calls: Counts = field(default_factory=dict)

    @property
    def goal_met(self) -> bool:
        return self.starts["hive"].cpu_s <= START_GOAL_S and self.serving_mb <= RESIDENT_GOAL_MB

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """The figures beside their goals."""
        lines = [f"{self.agent_count:,} agents, {self.record_count:,} records, {self.store_mb} MB"]
        for name, start in self.starts.items():
            took = f"{start.cpu_s:.2f} s CPU (goal {START_GOAL_S:.0f})"
            if start.wall_s is not None:
                took += f", {start.wall_s:.2f} s wall"
            lines.append(f"{name + ' start':16}{took}, {start.resident_mb} MB")
        memory = f"{self.serving_mb} MB (goal {RESIDENT_GOAL_MB}), {self.serving_heap_mb} MB heap"
        lines.append(f"{'after a recall':16}{memory}")
        lines += [f"{name:16}{used:.2f} s CPU" for name, used in self.call_cpu_s.items()]
        return "\n".join(lines + call_lines(self.python_calls))


def measure(
    agent_count: int = 100_000, day_count: int = 2, baseline: Path | None = None
) -> AgentsReport:
    compared = programs(baseline)
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        homes = {}
        for name in compared:
            Path(folder, name).mkdir()
            (home,) = found_homes(Path(folder, name), ("acme",), node_quota=1_000_000)
            record_count = populate(home, "acme", agent_count, day_count)
            homes[name] = home.path
        store_mb = _build_indexes(compared, homes)["hive"]
        counts = _count_calls(compared, homes) if baseline else {}
        with _running(compared, homes) as (nodes, starts), connect(homes["hive"]) as hive:
            pid = nodes["hive"].pid
            if not hive.recall("noted")["hits"]:
                raise StateError("the node recalled none of the agents' memories")
            memory = resident_bytes(pid) // 10**6, heap_mb(pid)
            calls = {}
            for name, arguments in CALLS.items():
                before = cpu_s(pid)
                hive.call(name, **arguments)
                calls[name] = round(cpu_s(pid) - before, 2)
    return AgentsReport(agent_count, record_count, store_mb, starts, *memory, calls, counts)


def _build_indexes(
    compared: Mapping[str, Sequence[str]], homes: Mapping[str, Path]
) -> dict[str, int]:
    """Makes the first start of each program, and returns the megabytes of its store."""
    store_mb = {}
    for name, program in compared.items():
        with _running({name: program}, homes), connect_any_release(homes[name]) as hive:
            hive.recall("noted")
            store_mb[name] = hive.status()["store"]["bytes_used"] // 10**6
    return store_mb


def _count_calls(compared: Mapping[str, Sequence[str]], homes: Mapping[str, Path]) -> Counts:
    counts = {}
    for name, program in compared.items():
        counter = CallCounter(program, homes[name].with_name("calls"))
        with _running({name: counter.program}, homes):
            counts[name] = counter.total()
    return {"start": counts}


@contextmanager
def _running(
    compared: Mapping[str, Sequence[str]], homes: Mapping[str, Path]
) -> Iterator[tuple[dict[str, Process], dict[str, Start]]]:
    """Starts a node of each program. They take turns until all are ready."""
    starts = {}
    with ExitStack() as stack:
        outputs = {name: stack.enter_context(tempfile.TemporaryFile()) for name in compared}
        errors = {name: stack.enter_context(tempfile.TemporaryFile()) for name in compared}
        began_s = time.perf_counter()
        nodes = {}
        for name, program in compared.items():
            command = [*program, "up", "--json", "--home", str(homes[name])]
            nodes[name] = stack.enter_context(started(command, outputs[name], errors[name]))

        def is_ready(name: str) -> bool:
            if nodes[name].poll() is not None:
                reason = text_of(errors[name]).strip()
                raise StateError(f"`{' '.join(compared[name])}` did not start a node: {reason}")
            if not text_of(outputs[name]):
                return False
            pid = nodes[name].pid
            wall_s = round(time.perf_counter() - began_s, 2) if len(nodes) == 1 else None
            starts[name] = Start(wall_s, cpu_s(pid), resident_bytes(pid) // 10**6)
            return True

        take_turns(nodes, is_ready)
        yield nodes, {name: starts[name] for name in compared}
        for node in nodes.values():
            node.terminate()
            node.wait()
