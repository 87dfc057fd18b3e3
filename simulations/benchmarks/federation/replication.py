"""CPU time of replicated writes in whole processes, beside hypercore and another hive version.

A phase ends when both nodes have stored and indexed every write, so deferred work is counted. The
systems take turns of 50 single writes or 8 batches, so that a change in the machine's speed affects
them alike. With `--baseline`, further nodes count the Python calls of a write and of a batch.

One client writes 200-character texts to a node process, which replicates them to a second on
loopback. The figure uses the CPU time of all three processes, and each one's share is reported. The
batches are repeated above 12,000 memories. A slow host spaces single writes out, so that few share
a frame.

The systems do different work. Hypercore runs with its defaults over one TCP connection: it appends
in the caller's process, signs, verifies and stores, with no index, and the benchmark requests no
fsync. Hive takes each write over a socket and signs it twice. On both nodes it checks rights, syncs
to disk, embeds the text and indexes its words. The texts cycle through 1,000 standard library
docstrings, which favours the embedder's word cache.

With `org_count`, it measures offered rate against delay, copies and CPU time instead. Each
organisation runs a node that writes and one that only receives, with governance on. One client on
each writer makes single writes to a shared namespace: first as one agent, then as a new agent each
time. The total rate starts at `rate_min` and doubles after each step of `step_s` seconds, until
`rate_max` or until the nodes fall behind. A write's delay lasts from its answer until the last node
has committed it. CPU time is for one write on one node, with anchoring and indexing, less the idle
load. All nodes share this machine, so they fall behind earlier than with a core each. Such a load
cannot take turns, so it refuses `--baseline`, as `sustain_s` does.

With `sustain_s`, it measures the rate of single writes that one node sustains for so long, first as
a writer and then as a receiver. Two organisations have a node each, and `agent_count` agents write
to a shared namespace through 64 clients. The writer takes them over HTTP. For the receiver, this
process takes the writer's place with a node that has no HTTP and no search index, because a whole
writer is slower than a receiver. A short trial at full speed finds each node's capacity, and 80% of
it is offered, or else `writer_rate` and `receiver_rate`. A rate is sustained if it was accepted,
99% of the writes took under a second, and the search index ended at most five seconds behind.
Otherwise 70% of it is tried once. A delay counts from when the write was due: until its answer on
the writer, and until its commit on the receiver. Use an idle machine with two cores or more.
"""

from __future__ import annotations

import itertools
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from statistics import fmean
from typing import Final, NamedTuple

from hive.batches import batched
from hive.errors import ConfigError
from hive.testbed.docstrings import docstrings

from ..fixtures.pairs import HivePair, HypercorePair, Pair
from ..fixtures.program import cpu_s, programs
from ..fixtures.python_calls import Counts, call_lines, count_replicated_writes
from .load_curve import measure_curve
from .load_report import CurveReport
from .sustained_rate import SustainedReport, measure_sustained

DOCSTRING_COUNT: Final = 1_000
TEXT_LENGTH: Final = 200
BATCH_SIZE: Final = 64
TURN_COUNTS: Final = {1: 50, BATCH_SIZE: 8}
"""The writes in one turn, by their number of memories."""
GOALS: Final = {"single": 0.5, "batched": 0.7, "batched_large_store": 0.7}
"""Writes per CPU second, relative to hypercore."""


class Cost(NamedTuple):
    """CPU microseconds per replicated memory."""

    client: float
    writer: float
    replica: float


@dataclass(frozen=True, slots=True)
class ReplicationReport:
    """The result of `hive bench replication`."""

    costs: dict[str, dict[str, Cost]]
    """By phase, then system."""
    python_calls: Counts = field(default_factory=dict)

    def speed(self, phase: str, system: str) -> float:
        """This version's writes per CPU second, relative to a system's."""
        return sum(self.costs[phase][system]) / sum(self.costs[phase]["hive"])

    @property
    def goal_met(self) -> bool:
        """Whether no goal was missed. They are checked only beside hypercore."""
        compared = [phase for phase, costs in self.costs.items() if "hypercore" in costs]
        return all(self.speed(phase, "hypercore") >= GOALS[phase] for phase in compared)

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        phases = {
            phase: {
                "cpu_us": {system: cost._asdict() for system, cost in costs.items()},
                "speed_against": {system: self.speed(phase, system) for system in costs},
                "goal_against_hypercore": GOALS[phase],
            }
            for phase, costs in self.costs.items()
        }
        is_checked = "hypercore" in self.costs["single"]
        goal_met = self.goal_met if is_checked else None
        return {**phases, "python_calls": self.python_calls, "goal_met": goal_met}

    def text(self) -> str:
        """The report as a table."""
        lines = [f"{'CPU µs per memory':30}  client  writer replica   total  hive's relative speed"]
        for phase, costs in self.costs.items():
            for system, cost in costs.items():
                figures = "".join(f"{each:8.0f}" for each in (*cost, sum(cost)))
                goal = f" (goal {GOALS[phase]})" if system == "hypercore" else ""
                speed = self.speed(phase, system)
                lines.append(f"{phase:21}{system:9}{figures}  {speed:.2f}{goal}")
        if "hypercore" not in self.costs["single"]:
            lines.append("The goals were not checked: they need --hypercore.")
        return "\n".join(lines + call_lines(self.python_calls))


def measure(
    single_count: int = 1_000,
    batch_count: int = 32,
    round_count: int = 2,
    memory_count: int | None = 12_000,
    *,
    org_count: int = 0,
    rate_min: int = 10,
    rate_max: int = 320,
    step_s: int = 10,
    sustain_s: int = 0,
    agent_count: int = 200,
    writer_rate: int = 0,
    receiver_rate: int = 0,
    baseline: Path | None = None,
    hypercore: Path | None = None,
) -> ReplicationReport | CurveReport | SustainedReport:
    """Measures a pair of nodes: their costs or, with `sustain_s`, their rates. With `org_count`, it
    measures a federation under a rising load."""
    if sustain_s:
        if org_count or baseline or hypercore:
            hint = "omit org_count, --baseline and --hypercore"
            raise ConfigError("sustain_s measures two nodes of this version", hint=hint)
        return measure_sustained(prose(), sustain_s, agent_count, writer_rate, receiver_rate)
    if not org_count:
        counts = single_count, batch_count, round_count, memory_count
        report = measure_pair(*counts, baseline=baseline, hypercore=hypercore)
        calls = count_replicated_writes(programs(baseline), (1, BATCH_SIZE)) if baseline else {}
        return replace(report, python_calls=calls)
    if baseline:
        raise ConfigError(
            "a load curve needs the whole machine, so two versions cannot take turns",
            hint="omit --baseline, or omit org_count to compare the CPU time of a write",
        )
    if hypercore:
        raise ConfigError("hypercore has no load curve", hint="omit --hypercore or org_count")
    if not 0 < rate_min <= rate_max:
        raise ConfigError("rate_min must be between 1 and rate_max")
    rates = [rate_min * 2**step for step in range((rate_max // rate_min).bit_length())]
    return measure_curve(prose(), org_count, rates, step_s)


def measure_pair(
    single_count: int,
    batch_count: int,
    round_count: int,
    memory_count: int | None,
    *,
    baseline: Path | None,
    hypercore: Path | None,
) -> ReplicationReport:
    """Measures single and batched writes. The first two counts are per round.

    With `memory_count`, the batches are measured again once the stores hold that many memories.
    """
    texts, written = prose(), 0
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hive-bench-")))
        pairs: dict[str, Pair] = {}
        if hypercore:
            pairs["hypercore"] = HypercorePair(stack, folder / "hypercore", hypercore)
        for name, program in programs(baseline).items():
            pairs[name] = HivePair(stack, folder / name, program)

        def write(count: int, size: int) -> dict[str, Cost]:
            nonlocal written
            written += count * size
            batches = [list(itertools.islice(texts, size)) for _ in range(count)]
            return _costs(pairs, batches)

        def phase(count: int, size: int) -> dict[str, Cost]:
            write(count, size)  # warms up caches and Node's JIT compiler
            rounds = [write(count, size) for _ in range(round_count)]
            return {name: _mean([each[name] for each in rounds]) for name in pairs}

        costs = {"single": phase(single_count, 1), "batched": phase(batch_count, BATCH_SIZE)}
        if memory_count is None:
            return ReplicationReport(costs)
        if written < memory_count:
            write((memory_count - written) // BATCH_SIZE + 1, BATCH_SIZE)
        return ReplicationReport({**costs, "batched_large_store": phase(batch_count, BATCH_SIZE)})


def prose(length: int = TEXT_LENGTH) -> Iterator[str]:
    """Distinct pieces of English prose, of `length` characters each."""
    whole = " ".join(docstring.rest for docstring in docstrings(DOCSTRING_COUNT))
    for number, at in enumerate(itertools.cycle(range(0, len(whole) - length, length))):
        yield f"{number} {whole[at : at + length]}"[:length]


def _costs(pairs: Mapping[str, Pair], batches: Sequence[Sequence[str]]) -> dict[str, Cost]:
    """A pair's time includes the work that it does during the other pairs' turns."""
    client_s = dict.fromkeys(pairs, 0.0)

    def processes_s(pair: Pair) -> list[float]:
        return [cpu_s(process.pid) for process in pair.processes]

    def take_turn(name: str, act: Callable[[], None]) -> None:
        began_s = time.process_time()
        act()
        client_s[name] += time.process_time() - began_s

    before_s = {name: processes_s(pair) for name, pair in pairs.items()}
    for turn in batched(batches, TURN_COUNTS[len(batches[0])]):
        for name, pair in pairs.items():
            take_turn(name, partial(pair.write, turn))
    count = sum(map(len, batches))
    costs = {}
    for name, pair in pairs.items():
        take_turn(name, pair.settle)
        used_s = [end - start for start, end in zip(before_s[name], processes_s(pair), strict=True)]
        costs[name] = Cost(*(1e6 * seconds / count for seconds in (client_s[name], *used_s)))
    return costs


def _mean(costs: Sequence[Cost]) -> Cost:
    return Cost(*map(fmean, zip(*costs, strict=True)))
