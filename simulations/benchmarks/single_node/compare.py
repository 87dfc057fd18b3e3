"""The everyday calls of hive, mem0, chromadb and LanceDB, and then the speed of hive's nodes.

The first table has the CPU time of eight calls, and the share of questions that each system answers
in its first ten hits. `calls_only=1` prints only this table. All systems get the same texts, users,
calls and embedding model. docs/internals/benchmarks.md has each system's set-up.

The peers are optional, and the report names those that are missing. In another virtual environment,
run `pip install "mem0ai[nlp]==2.2.1" fastembed "psycopg[binary,pool]" chromadb==1.5.9
lancedb==0.42.1` and `python -m spacy download en_core_web_sm`. Set `HIVE_BENCH_MEM0_PYTHON`,
`HIVE_BENCH_CHROMADB_PYTHON` and `HIVE_BENCH_LANCEDB_PYTHON` to its interpreter. mem0 runs on local
Qdrant up to 20,000 memories, and also on Postgres if the `pg_config` of one with pgvector is on
PATH. The benchmark turns the peers' telemetry off.

`--locomo` gives the texts and questions, with one user for each conversation. Without it, the first
sentence of a Python docstring asks for the rest; hive was tuned on those. The lines of `--filler`,
or else sentences of docstrings, fill the store up to `memories_count`. `call_count` questions are
asked, and as many calls of each other kind are made. `tests/measurements/realtalk_questions.py`
makes the files of the published run.

The second table compares hive's nodes with those of `--baseline`. Each program serves the same
memories from a node of its own, with default settings. The programs take turns in slices of less
than a second, so that a change in the machine's speed affects them alike. A third table has the
Python calls of each operation, from further nodes that count them. Those hardly depend on the
machine's load, so trust them if they disagree with a small change of a time.

Only the goals marked "required" decide the exit status, and most of them need `--baseline`. A
"target" is reported as "not reached" instead of "MISSED". No cost should exceed the baseline's by
more than a tenth.

Calls: each node has `memories_count` pairs of docstring sentences, without links or marks.
On a node with links, a recall also takes a thread switch and the look-ups of its evidence.
Questions are drawn at random and no answer is cached, but hits recur, and a node keeps 12 MiB of
recently recalled memories decoded. The recalls through MCP run first, so only they start with an
empty cache. The HTTP figure is for 32 agents that call at once, with one write to four recalls, and
includes indexing the writes.

Writes: clients write over HTTP to one of two nodes of an organisation, with governance on. One
client uses `local`, one `quorum:2`, and then 32 make each new agent's first `quorum:2` write. The
programs' nodes run at the same time. CPU time and LMDB commits are summed over both nodes until
seven seconds after the last write. The goal for a first write is 0.5 commits.

Steady writes: four nodes of one organisation form a full mesh, without governance. One client
writes `call_count` texts of 100 characters to the first, ten a second and five in a turn. A node's
CPU time is counted until it has indexed them all, less what it uses when idle. The floor is the
library calls that a receiver needs: decrypt, decode, verify one signature, commit with a sync,
embed and index. It runs once between any two writes, so its caches are as cold as a node's. The
delay lasts from the start of a write until the last receiver has committed it. Nodes record that
time themselves, and are asked for it after the CPU time is read. Each program has `round_count`
runs, and the table has the medians. The goals are relative to the baseline and to the floor.
`memories_count=0` measures only this part, which needs no stored memories.

For `--hypercore hypercore`, run `npm install --prefix hypercore hypercore@11.39.5` with Node 22 or
newer. The help of `hive bench replication` says how it is measured.

With `--texts`, the only table is that of `hive bench latency --texts`, with a column for the
baseline and the Python calls of both. The programs take turns. Restarts, routine jobs and the bulk
write are too long for turns, so the baseline has no figures for them.
An "agreement" is the share of the prompts for which `context` chose the same memories in both.
It has no goal.
`calls_only=1` then leaves out the restarts, the routine jobs and the bulk write. The partner stops
after writing its twentieth, so nobody writes during the calls, and filling takes half as long.
"""

from __future__ import annotations

import tempfile
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import asdict, dataclass, field
from itertools import islice
from pathlib import Path
from statistics import median
from typing import Final, Literal

from hive.batches import batched
from hive.errors import ConfigError

from ..federation import replication, write_cost
from ..federation.steady_writes import SteadyRun, measure_steady
from ..fixtures.mcp_host import handshake_s
from ..fixtures.program import BASELINE_GOAL, init_home, programs
from ..fixtures.python_calls import Counts, call_lines, count_calls
from ..fixtures.sample_texts import memories
from ..fixtures.serving import Sample, ServingNode
from ..search.large_store import LargeStoreReport, measure_large
from ..search.latency import BATCH_COUNT, numbered_item
from ..search.side_by_side import Comparison, compare_calls
from ..search.workload import make_workload
from . import startup

TURN_COUNT: Final = 15
"""Calls that one program answers before the next has its turn."""
HTTP_CALLS_PER_CLIENT: Final = 4
"""In each turn."""
HTTP_TURNS_PER_ROUND: Final = 3
HTTP_CALLS_GOAL: Final = 300
WRITER_FLOOR_GOAL: Final = 4.5
RECEIVER_FLOOR_GOAL: Final = 2.5

Figures = Mapping[str, float]
"""By program or peer."""
Call = Callable[[ServingNode, str], object]
CALLS: Final[dict[str, Call]] = {
    "MCP recall": lambda node, text: node.host.call("recall", context=text),
    "MCP write": lambda node, text: node.host.call("store", content=text),
}


@dataclass(frozen=True, slots=True)
class Row:
    """One figure. The goal bounds its ratio to the system `against`, or else the figure itself."""

    name: str
    figures: Figures
    against: str | None
    bound: Literal["<=", ">="]
    goal: float
    is_required: bool = False
    """Otherwise the goal is a target, which does not affect the exit code."""

    @property
    def result(self) -> float | None:
        """What the goal applies to; None if the other system was not measured."""
        if self.against is None:
            return self.figures["hive"]
        other = self.figures.get(self.against)
        return None if other is None else self.figures["hive"] / other

    @property
    def is_met(self) -> bool | None:
        """None if it could not be checked."""
        if self.result is None:
            return None
        return self.result <= self.goal if self.bound == "<=" else self.result >= self.goal

    def text(self) -> str:
        """One line of the table."""
        peer = next((name for name in self.figures if name not in ("hive", "baseline")), "")
        values = [*map(self.figures.get, ("hive", "baseline", peer)), self.against and self.result]
        cells = "".join(
            f"{each:10.2f}" if isinstance(each, float) else f"{'-':>10}" for each in values
        )
        goal = f"{self.bound} {self.goal:g}" + (f" of {self.against}" if self.against else "")
        missed = "MISSED" if self.is_required else "not reached"
        verdict = {True: "met", False: missed, None: "not checked"}[self.is_met]
        kind = "required" if self.is_required else "target"
        return f"{self.name:42}{cells}  {kind} {goal}: {verdict}"


@dataclass(frozen=True, slots=True)
class CompareReport:
    """The result of `hive bench compare`."""

    rows: Sequence[Row]
    search: Comparison | None = None
    """The table of everyday calls."""
    steady_runs: Sequence[SteadyRun] = ()
    python_calls: Counts = field(default_factory=dict)

    @property
    def goal_met(self) -> bool:
        """Whether no required goal was missed."""
        return not any(row.is_required and row.is_met is False for row in self.rows)

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        rows = [{**asdict(row), "result": row.result, "is_met": row.is_met} for row in self.rows]
        search = asdict(self.search) if self.search else None
        runs = [run._asdict() for run in self.steady_runs]
        return {
            "rows": rows,
            "search": search,
            "steady_runs": runs,
            "python_calls": self.python_calls,
            "goal_met": self.goal_met,
        }

    def text(self) -> str:
        """The tables that were measured."""
        tables = [self.search.lines()] if self.search else []
        if self.rows:
            tables.append(self._row_lines())
        if self.python_calls:
            tables.append(call_lines(self.python_calls))
        return "\n\n".join(map("\n".join, tables))

    def _row_lines(self) -> list[str]:
        """The nodes' table, and which of its goals decide the exit status."""
        header = "".join(f"{name:>10}" for name in ("hive", "baseline", "peer", "ratio"))
        required = [row for row in self.rows if row.is_required]
        checked = [row.name for row in required if row.is_met is not None]
        notes = [
            "Only required goals decide the exit status; a target that is not reached does not.",
            f"Required goals checked in this run: {'; '.join(checked) or 'none'}.",
        ]
        if len(checked) < len(required):
            notes.append(f"The other {len(required) - len(checked)} need --baseline.")
        lines = [f"{'':42}{header}  goal", *(row.text() for row in self.rows), "", *notes]
        if self.steady_runs:
            lines += ["", "Runs of steady writes:", *(run.text() for run in self.steady_runs)]
        return lines


def measure(
    memories_count: int = 10_000,
    call_count: int = 300,
    client_count: int = 32,
    round_count: int = 3,
    calls_only: int = 0,
    *,
    baseline: Path | None = None,
    hypercore: Path | None = None,
    locomo: Path | None = None,
    filler: Path | None = None,
    texts: Path | None = None,
    keep: Path | None = None,
) -> CompareReport | LargeStoreReport:
    """`call_count` is for each kind of call and each interface."""
    if not memories_count and (calls_only or hypercore or locomo or filler or texts or keep):
        raise ConfigError(
            "memories_count=0 measures only steady writes",
            hint="raise it, or omit calls_only and every option but --baseline",
        )
    if texts or keep:
        if hypercore or locomo or filler:
            raise ConfigError(
                "--texts and --keep exclude --hypercore, --locomo and --filler",
                hint="make two runs",
            )
        return measure_large(
            texts, memories_count, call_count, keep, baseline, calls_only=bool(calls_only)
        )
    if calls_only:
        if baseline or hypercore:
            raise ConfigError(
                "calls_only=1 leaves out the table of --baseline and --hypercore",
                hint="omit either the setting or those options",
            )
        workload = make_workload(memories_count, call_count, locomo, filler)
        return CompareReport([], compare_calls(workload))
    compared = programs(baseline)
    if not memories_count:
        runs = measure_steady(compared, call_count, round_count)
        calls = count_calls(compared) if baseline else {}
        return CompareReport(steady_rows(runs), steady_runs=runs, python_calls=calls)
    workload = make_workload(memories_count, call_count, locomo, filler)
    runs = measure_steady(compared, call_count, round_count)
    search = compare_calls(workload)
    costs = replication.measure_pair(
        call_count, max(1, call_count // 20), 2, None, baseline=baseline, hypercore=hypercore
    ).costs
    rows = _node_rows(compared, memories_count, call_count, client_count, round_count)
    for phase, by_system in costs.items():
        rates = {name: 1e6 / sum(cost) for name, cost in by_system.items()}
        name = f"{phase} writes replicated per CPU s"
        rows.append(Row(name, rates, "hypercore", ">=", replication.GOALS[phase]))
    starts = startup.measure_times(compared, round_count)
    rows += [
        Row("`hive recall` without a node, CPU s", starts.cpu_s, "baseline", "<=", startup.GOAL),
        Row("`hive up --http`, CPU s", starts.up_cpu_s, "baseline", "<=", startup.UP_GOAL),
    ]
    rows += _write_rows(compared, 4 * call_count, client_count)
    calls = count_calls(compared) if baseline else {}
    return CompareReport(rows + steady_rows(runs), search, runs, calls)


def steady_rows(runs: Sequence[SteadyRun]) -> list[Row]:
    """Each program's medians. The floor is the one measured between this version's writes."""

    def medians(figure: Callable[[SteadyRun], float]) -> dict[str, float]:
        names = dict.fromkeys(run.program for run in runs)
        return {name: median(figure(run) for run in runs if run.program == name) for name in names}

    floor = {"floor": medians(lambda run: run.floor_cpu_ms)["hive"]}
    writer = medians(lambda run: run.writer_cpu_ms)
    receiver = medians(lambda run: run.receiver_cpu_ms)
    goals = [
        ("writer, CPU ms", writer, "baseline", BASELINE_GOAL),
        ("receiver, CPU ms", receiver, "baseline", BASELINE_GOAL),
        ("until stored, p50 ms", medians(lambda run: run.delay_p50_ms), "baseline", BASELINE_GOAL),
        ("writer and floor, CPU ms", writer | floor, "floor", WRITER_FLOOR_GOAL),
        ("receiver and floor, CPU ms", receiver | floor, "floor", RECEIVER_FLOOR_GOAL),
    ]
    return [
        Row(f"steady write, {name}", figures, against, "<=", goal)
        for name, figures, against, goal in goals
    ]


def _write_rows(compared: Mapping[str, Sequence[str]], count: int, client_count: int) -> list[Row]:
    costs, rows = write_cost.measure_writes(compared, count, client_count), []
    for case, by_program in costs.items():
        cpu_ms = {name: each.cpu_ms for name, each in by_program.items()}
        rows.append(Row(f"{case.name}, CPU ms", cpu_ms, "baseline", "<=", BASELINE_GOAL, True))
    commits = {name: each.commits for name, each in costs[write_cost.FIRST].items()}
    title = f"{write_cost.FIRST.name}, commits"
    return [*rows, Row(title, commits, None, "<=", write_cost.COMMITS_GOAL, client_count >= 16)]


def _node_rows(
    compared: Mapping[str, Sequence[str]],
    memories_count: int,
    call_count: int,
    client_count: int,
    round_count: int,
) -> list[Row]:
    http_count = client_count * HTTP_CALLS_PER_CLIENT
    turn_count = HTTP_TURNS_PER_ROUND * round_count
    extra_count = call_count + (1 + turn_count) * http_count
    texts, asked = memories(memories_count + extra_count, extra_count)
    unwritten, queries = iter(texts[memories_count:]), iter(asked)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hive-bench-")))
        nodes = {}
        for name, program in compared.items():
            init_home(program, folder / name, "--listen", "127.0.0.1:0")
            nodes[name] = ServingNode(stack, program, folder / name)
        for first in range(0, memories_count, BATCH_COUNT):
            batch = texts[first : min(first + BATCH_COUNT, memories_count)]
            for node in nodes.values():
                node.client.remember_many([numbered_item(*x) for x in enumerate(batch, first)])
        for node in nodes.values():
            node.host.call("recall", context=texts[0])  # waits for the indexes

        recall = median_samples(nodes, CALLS["MCP recall"], list(islice(queries, call_count)))
        write = median_samples(nodes, CALLS["MCP write"], list(islice(unwritten, call_count)))
        http_ms = http_cpu_ms(nodes, client_count, turn_count, queries, unwritten)
        rounds = [
            {name: handshake_s(program, folder / name)[0] for name, program in compared.items()}
            for _ in range(round_count)
        ]
    handshake = {name: median(each[name] for each in rounds) for name in compared}
    recall_cpu = {name: each.cpu_ms for name, each in recall.items()}
    http_rates = {name: 1_000 / used for name, used in http_ms.items()}
    return [
        Row("recall through MCP, p50 ms", _wall(recall), "baseline", "<=", BASELINE_GOAL, True),
        Row("write through MCP, p50 ms", _wall(write), "baseline", "<=", BASELINE_GOAL, True),
        Row("HTTP call, CPU ms", http_ms, "baseline", "<=", BASELINE_GOAL, True),
        Row("`hive mcp` handshake, s", handshake, "baseline", "<=", BASELINE_GOAL, True),
        Row("recall through MCP, CPU ms", recall_cpu, "baseline", "<=", BASELINE_GOAL),
        Row("HTTP calls per CPU s", http_rates, None, ">=", HTTP_CALLS_GOAL),
    ]


def median_samples(
    nodes: Mapping[str, ServingNode], call: Call, texts: Sequence[str]
) -> dict[str, Sample]:
    """Makes one call for each text to each node, and returns the medians."""
    samples = defaultdict[str, list[Sample]](list)
    for turn in batched(texts, TURN_COUNT):
        for name, node in nodes.items():
            samples[name] += [node.timed(call, text) for text in turn]
            node.client.recall(turn[0])  # no indexing is left to disturb the next turn
    return {name: Sample(*map(median, zip(*each, strict=True))) for name, each in samples.items()}


def http_cpu_ms(
    nodes: Mapping[str, ServingNode],
    client_count: int,
    turn_count: int,
    queries: Iterator[str],
    texts: Iterator[str],
) -> dict[str, float]:
    """Each node's median CPU time per call. Each client is an agent; a first turn warms up."""
    count, used_ms = client_count * HTTP_CALLS_PER_CLIENT, defaultdict[str, list[float]](list)
    tokens = {
        name: [node.new_token(f"client-{n}") for n in range(client_count)]
        for name, node in nodes.items()
    }
    for _ in range(1 + turn_count):
        calls = list(islice(queries, count)), list(islice(texts, count))
        for name, node in nodes.items():
            used_ms[name].append(1_000 * node.http_cpu_s(tokens[name], *calls) / count)
    return {name: median(each[1:]) for name, each in used_ms.items()}


def _wall(samples: Mapping[str, Sample]) -> Figures:
    return {name: each.wall_ms for name, each in samples.items()}
