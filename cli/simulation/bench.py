"""`hive bench`."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import click

from hive.errors import ConfigError

from ..common.command import HiveCommand, command, group
from ..common.flags import warn
from ..common.interrupts import interruptible
from ..common.output import FAILED
from ..common.session import Session
from .options import module

BENCHES: Final[dict[str, str]] = {
    "agents": "Measure the start time and memory of a node among 10^5 agents.",
    "aggregate": "Measure private aggregates over 10^5 memories, beside one governance commit.",
    "audit": "Measure what the read log adds to a recall, with one client and with many.",
    "claims": "Measure contended claims beside quorum writes, and the loss of their orderer.",
    "compare": "Measure everyday calls beside mem0, chromadb and LanceDB, and the speed of nodes.",
    "context": "Measure how much neighbouring memories improve recall.",
    "custody": "Measure writes with keys in a SoftHSM token beside key files.",
    "durability": "Measure quorum writes beside local ones, and the loss of a region.",
    "fleet": "Enrol 10^5 or more agents on real nodes, and let all or some write and recall.",
    "flood": "Measure writes and recalls under another organisation's flood, and under overload.",
    "fuzz": "Fuzz a live node with datagrams and frames, and report uncaught errors.",
    "graph": "Measure link import and graph queries beside SQLite, and patterns beside Ladybug.",
    "governance": "Measure commits to the governance log beside etcd, and leader failover.",
    "holders": "Simulate how fast shared namespaces spread with and without private ones.",
    "ingest": "Measure the checks of single and batched writes against raw signature verification.",
    "latency": "Measure recall through the client beside chromadb, and a subject search.",
    "ledger": "Simulate the cost of joining an old governance log, and its growth with agents.",
    "mcp": "Measure the context that MCP profiles take, and the start-up of `hive mcp`.",
    "network": "Run all network benchmarks and compare them with baselines and goals.",
    "node": "Measure the memory and CPU use of an idle node with 10^4 memories.",
    "peers": "Measure per-peer memory and idle traffic for 1,000 peers in one process.",
    "postgres": "Measure indexing, recall and erasure of a node that searches in Postgres.",
    "quality": "Measure recall quality on given question sets, or on docstrings.",
    "reach": "Measure the quality of federation-wide recall against one pooled store.",
    "recall": "Measure recall at 10^5 memories against bare hnswlib, and restart against rebuild.",
    "reconciliation": "Measure the traffic and CPU time to reconcile two replicas of 10^6 deltas.",
    "replication": "Measure the CPU time of writes that two node processes replicate and index.",
    "restarts": "Measure the heap of an idle namespace, and the first answer after a restart.",
    "scale": "Measure calls among 200 and 20,000 agents, and a node that serves 50,000.",
    "seals": "Rotate a node with 10^4 logs, and measure a receiver's pauses at 10^5.",
    "servers": "Measure the latency that HTTP and MCP add to a call on the control socket.",
    "screening": "Measure the CPU time that credential screening adds to a write.",
    "startup": "Measure the CPU time of three commands without a node, and of `hive up --http`.",
    "storage": "Measure durable writes against raw LMDB with fsync, and disk use per memory.",
    "sync": "Measure a sync of 10^4 changed rows or links beside their first import.",
    "versions": "Measure reads and puts of a key with 1,000 versions beside one with 10.",
}
"""Every benchmark is `simulations/benchmarks/<group>/<name>.py`; see `find` in that package."""

LEAST: Final[dict[str, dict[str, int]]] = {
    "agents": {"agent_count": 1, "day_count": 1},
    "aggregate": {"memories_count": 1, "queries_count": 1},
    "audit": {"memories_count": 1, "queries_count": 1, "client_count": 1, "round_count": 1},
    "compare": {"call_count": 1, "client_count": 1, "round_count": 1},
    "claims": {"claim_count": 1},
    "context": {"queries_count": 100},
    "custody": {"write_count": 1, "round_count": 1},
    "durability": {"write_count": 2},
    "fleet": {"agent_count": 6, "connection_count": 1, "org_count": 3, "memory_count": 1},
    "flood": {"writes_count": 4, "rounds_count": 1, "phase_s": 1},
    "graph": {"link_count": 10, "query_count": 2},
    "governance": {"commit_count": 1, "failover_count": 1},
    "holders": {"seed_count": 1, "node_count": 10},
    "ingest": {"deltas_count": 64, "rounds_count": 1},
    "latency": {"memories_count": 1, "queries_count": 1},
    "ledger": {"short_count": 1, "long_count": 1, "agent_count": 10, "checkpoint_entries": 8},
    "mcp": {"round_count": 1},
    "peers": {"peer_count": 2, "cell_count": 1, "cluster_count": 1, "quiet_s": 1, "pace": 1},
    "reach": {"holder_count": 1, "query_count": 1},
    "postgres": {"memories_count": 1_000},
    "recall": {"memories_count": 10_200, "queries_count": 1},
    "replication": {
        "single_count": 1,
        "batch_count": 1,
        "round_count": 1,
        "step_s": 1,
        "agent_count": 1,
    },
    "restarts": {"namespace_count": 200},
    "scale": {"namespace_count": 1, "call_count": 50, "round_count": 1},
    "seals": {"log_count": 1, "held_count": 100},
    "servers": {"memories_count": 1, "queries_count": 1},
    "screening": {"memory_count": 8},
    "startup": {"round_count": 1},
    "storage": {"memory_count": 1},
    "sync": {"row_count": 1, "round_count": 1},
    "versions": {"version_count": 1, "round_count": 1},
}
"""Minimum values of settings. Below them, a benchmark has nothing to measure."""
MOST: Final = 2**63 - 1
"""The largest allowed count or seed."""

_BASELINE: Final = click.Option(
    ["--baseline"],
    type=click.Path(
        exists=True, dir_okay=False, executable=True, resolve_path=True, path_type=Path
    ),
    help="Also measure this `hive` program of another version.",
)
_HYPERCORE: Final = click.Option(
    ["--hypercore"],
    type=click.Path(exists=True, file_okay=False, resolve_path=True, path_type=Path),
    help="Also measure the hypercore that npm installed in this directory. Needs Node 22.",
)
_QUESTION_SETS: Final = {
    name: click.Option([name], type=click.Path(exists=True, path_type=Path), help=text)
    for name, text in (
        ("--stores", "Memories with questions: a JSON file, or a folder of them."),
        ("--hotpotqa", "Multi-hop questions: JSON lines with `question` and `paragraphs`."),
        ("--locomo", "Conversations: the file locomo10.json."),
        ("--graphs", "Graphs with questions: a folder, or one NAME.graph.json."),
        ("--languages", "NAME.LANGUAGE.json files like XQuAD's, or /usr/share/locale."),
    )
}
_KEEP: Final = click.Option(
    ["--keep"],
    type=click.Path(file_okay=False, resolve_path=True, path_type=Path),
    help="Keep the data in this directory, and resume from what it holds.",
)
_TEXTS: Final = click.Option(
    ["--texts"],
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Measure a large shared namespace, with one memory for each line of this file.",
)
_FILLER: Final = click.Option(
    ["--filler"],
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Fill the store up with the lines of this file, one memory each.",
)
OPTIONS: Final = {
    "latency": [_TEXTS, _KEEP],
    "fleet": [_KEEP],
    "postgres": [_KEEP],
    "quality": list(_QUESTION_SETS.values()),
    "agents": [_BASELINE],
    "compare": [_BASELINE, _HYPERCORE, _QUESTION_SETS["--locomo"], _FILLER, _TEXTS, _KEEP],
    "flood": [_BASELINE],
    "graph": [_BASELINE],
    "mcp": [_BASELINE],
    "replication": [_BASELINE, _HYPERCORE],
    "startup": [_BASELINE],
    "sync": [_BASELINE],
}
"""Passed to `measure` as keyword arguments."""


@group("bench", example="hive bench storage --json")
def bench() -> None:
    """Benchmark hive against baselines measured in the same run."""


class _Benchmark(HiveCommand):
    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Adds the method, from the benchmark's docstring, and the settings of `--set`."""
        measure = module("benchmarks").find(self.name)
        if method := (inspect.getdoc(inspect.getmodule(measure)) or "").partition("\n\n")[2]:
            with formatter.section("Method"):
                formatter.write_text(method)
        super().format_options(ctx, formatter)
        least = LEAST.get(str(self.name), {})
        rows = [
            (name, f"default {value}" + (f", at least {least[name]}" if name in least else ""))
            for name, value in _defaults(measure).items()
        ]
        if rows:
            with formatter.section("Settings for --set"):
                formatter.write_dl(rows)


def _defaults(measure: Callable[..., Any]) -> dict[str, int]:
    parameters = inspect.signature(measure).parameters.values()
    return {each.name: int(each.default) for each in parameters if isinstance(each.default, int)}


def _made(name: str, sentence: str) -> click.Command:
    @command(name, example=f"hive bench {name} --json", has_home=False, cls=_Benchmark)
    @click.option(
        "--set",
        "settings",
        multiple=True,
        metavar="NAME=NUMBER",
        help="Set a benchmark parameter, such as a count.",
    )
    def run(session: Session, settings: tuple[str, ...], **options: Path | None) -> None:
        if sys.platform != "linux":
            raise ConfigError(
                "the benchmarks need Linux: they use /proc, epoll and fdatasync",
                hint="run them on a Linux host or virtual machine",
            )
        measure = module("benchmarks").find(name)
        with interruptible():
            report = measure(**_arguments(measure, settings, LEAST.get(name, {})), **options)
        session.emit(report.as_dict(), report.text())
        if not report.goal_met:
            session.say("A goal was missed.")
            click.get_current_context().exit(FAILED)

    run.params[:0] = OPTIONS.get(name, [])
    run.help = f"{sentence}\n\nThe exit code is 1 if a required goal is missed."
    return run


def _arguments(
    measure: Callable[..., Any], settings: tuple[str, ...], least: dict[str, int]
) -> dict[str, int]:
    known = _defaults(measure)
    found = {}
    for setting in settings:
        name, _, value = setting.partition("=")
        if name not in known:
            allowed = ", ".join(f"{each}=NUMBER" for each in known)
            raise click.BadParameter(f"{setting!r} is not one of {allowed}", param_hint="--set")
        if not (value.isascii() and value.isdigit()):
            message = f"{name} must be a whole number of at least {least.get(name, 0)}"
            raise click.BadParameter(f"{message}, not {value!r}", param_hint="--set")
        if len(value) > len(str(MOST)) or int(value) > MOST:
            raise click.BadParameter(f"{name} must be at most {MOST}", param_hint="--set")
        if int(value) < least.get(name, 0):
            raise click.BadParameter(f"{name} must be at least {least[name]}", param_hint="--set")
        if name in found:
            warn(f"--set {name} is given more than once; the last value is used")
        found[name] = int(value)
    return found


for _name, _sentence in BENCHES.items():
    bench.add_command(_made(_name, _sentence))
