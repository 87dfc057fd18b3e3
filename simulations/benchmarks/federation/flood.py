"""How a node serves its agents under another organisation's flood, and under overload.

Two node processes run on loopback. An agent of the first writes one memory at a time and waits for
each. It does so without other traffic, and then while an agent of the second organisation writes as
fast as its node allows. All of those writes are valid, so the first node must verify and store
them.

Both phases are repeated and the medians count, because the p99 of a few hundred writes depends on
only three of them. All times are wall times in one process.

Real organisations do not share a machine. So the flooding node and its agent are bound to half of
the cores, and its home is on a RAM disk, where the system allows these. The nodes still share CPU
caches and the kernel, and that cost is included.

Then a new pair of nodes runs, and the CPU time of single calls on an idle node is measured. The
node gets private memories, and one HTTP client measures its capacity in recalls. Four agents offer
two and five times that, and give up after a second. One agent offers twice the capacity while
another recalls four times a second. Last, the partner floods while an agent recalls in a private
namespace, and in the flooded one.

`--baseline` is compared only in the calls on an idle node, where the versions take turns call by
call. Further nodes count the Python calls of those. The other phases need the whole machine for
seconds, so a difference between two runs of them may be noise.
"""

from __future__ import annotations

import os
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

import trio

from hive.client.client import Client, connect
from hive.errors import HiveError, StateError
from hive.node import clocks

from ..fixtures.call_counter import CallCounter
from ..fixtures.homes import COMMONS, READY_S, found_homes, running
from ..fixtures.program import programs
from ..fixtures.python_calls import Counts, by_operation, call_lines
from .flood_service import IDLE_COST_GOAL, NOTES, Pair, ServiceFigures, idle_calls, idle_cpu_ms

RATIO_GOAL: Final = 2.0
BATCH_COUNT: Final = 256
MEMORY: Final = Path("/dev/shm")


class Spans(NamedTuple):
    """The p50 and p99 of one round."""

    p50: float
    p99: float


@dataclass(frozen=True, slots=True)
class FloodReport:
    """Acknowledgements of single durable writes, in milliseconds."""

    writes_count: int
    """The number of writes in each round."""
    flooded_count: int
    """The flooded deltas that the writer's node stored during the run."""
    quiet_ms: tuple[Spans, ...]
    """The latencies of each round."""
    flood_ms: tuple[Spans, ...]
    service: dict[str, ServiceFigures] = field(default_factory=dict)
    """Recalls and overload, under the key `hive`."""
    baseline_idle_cpu_ms: dict[str, float] = field(default_factory=dict)
    python_calls: Counts = field(default_factory=dict)

    @property
    def idle_cost_ratio(self) -> float | None:
        """The highest CPU time of a call on an idle node, relative to the baseline."""
        baseline_ms = self.baseline_idle_cpu_ms
        if not baseline_ms:
            return None
        return max(ms / baseline_ms[name] for name, ms in self.service["hive"].idle_cpu_ms.items())

    @property
    def quiet(self) -> Spans:
        """The medians of the rounds."""
        return _medians(self.quiet_ms)

    @property
    def flood(self) -> Spans:
        """The same under the flood."""
        return _medians(self.flood_ms)

    @property
    def ratio_p99(self) -> float:
        """The p99 under the flood, relative to the p99 without it."""
        return self.flood.p99 / self.quiet.p99

    @property
    def goal_met(self) -> bool:
        """Whether the flood at most doubles the p99, and this version meets the other goals."""
        is_serving = "hive" not in self.service or self.service["hive"].goal_met
        is_cheap = (self.idle_cost_ratio or 0) <= IDLE_COST_GOAL
        return self.ratio_p99 <= RATIO_GOAL and is_serving and is_cheap

    def as_dict(self) -> dict[str, object]:
        """The figures and the goal, for `--json`."""
        more = {"ratio_p99": self.ratio_p99, "ratio_goal": RATIO_GOAL, "goal_met": self.goal_met}
        return {
            "writes_count": self.writes_count,
            "flooded_count": self.flooded_count,
            "quiet_ms": [each._asdict() for each in self.quiet_ms],
            "flood_ms": [each._asdict() for each in self.flood_ms],
            "service": {version: asdict(figures) for version, figures in self.service.items()},
            "baseline_idle_cpu_ms": self.baseline_idle_cpu_ms,
            "idle_cost_ratio": self.idle_cost_ratio,
            "python_calls": self.python_calls,
            **more,
        }

    def text(self) -> str:
        """The figures as text."""
        lines = [self._writes_text()]
        lines += [f"{version}:\n{figures.text()}" for version, figures in self.service.items()]
        if ratio := self.idle_cost_ratio:
            lines.append(f"idle calls x {ratio:.2f} of the baseline   goal <= {IDLE_COST_GOAL}")
        return "\n".join(lines + call_lines(self.python_calls))

    def _writes_text(self) -> str:
        return (
            f"{len(self.quiet_ms)} rounds of {self.writes_count} writes by one organisation, p50 / "
            f"p99: quiet {self.quiet.p50:.1f} / {self.quiet.p99:.1f} ms, while another floods "
            f"({self.flooded_count} deltas) {self.flood.p50:.1f} / {self.flood.p99:.1f} ms; p99 x "
            f"{self.ratio_p99:.2f}   goal <= {RATIO_GOAL:.1f}\n"
            f"p99 per round: quiet {_listed(self.quiet_ms)}, flooded {_listed(self.flood_ms)}"
        )


def _medians(rounds: Sequence[Spans]) -> Spans:
    return Spans(median(each.p50 for each in rounds), median(each.p99 for each in rounds))


def _listed(rounds: Sequence[Spans]) -> str:
    return " ".join(f"{each.p99:.1f}" for each in rounds)


def measure(
    writes_count: int = 300,
    rounds_count: int = 7,
    memories_count: int = 10_000,
    phase_s: int = 8,
    baseline: Path | None = None,
) -> FloodReport:
    """Measures this version's writes and recalls, and each version's calls on an idle node."""
    versions = programs(baseline)
    writes = _measure_writes(writes_count, rounds_count)
    with ExitStack() as stack:
        pairs = {version: _start_pair(stack, program) for version, program in versions.items()}
        costs = idle_cpu_ms(pairs, writes_count)
        if baseline:
            pairs["baseline"].stack.close()
        service = _measure_service(pairs["hive"], costs["hive"], memories_count, phase_s)
    report = replace(writes, service={"hive": service})
    if not baseline:
        return report
    counts = by_operation({version: _count_calls(program) for version, program in versions.items()})
    return replace(report, baseline_idle_cpu_ms=costs["baseline"], python_calls=counts)


def _count_calls(program: Sequence[str]) -> dict[str, int]:
    with _folder() as folder, ExitStack() as stack:
        counter = CallCounter(program, folder / "calls")
        return idle_calls(_start_pair(stack, counter.program), counter)


def _start_pair(stack: ExitStack, program: Sequence[str]) -> Pair:
    folder = stack.enter_context(_folder())
    pair = Pair(stack.enter_context(ExitStack()), program, folder, _kept_to(_halves()[1]))
    for client in (pair.client, pair.partner):
        _await(partial(_is_fresh, client), "meet")
    pair.write_note()
    return pair


def _measure_service(
    pair: Pair, costs_ms: dict[str, float], memories_count: int, phase_s: int
) -> ServiceFigures:
    pair.fill(memories_count)
    idle_ms = pair.median_recall_ms(NOTES, phase_s / 4)
    overload = trio.run(pair.overload, phase_s)
    with _flooding(pair.partner, _halves()[1]):
        _await(lambda: _stored(pair.client) > 0, "replicate the flood")
        private_ms = pair.median_recall_ms(NOTES, phase_s / 2)
        shared_ms = pair.median_recall_ms(COMMONS, phase_s / 2)
    return ServiceFigures(costs_ms, overload, idle_ms, private_ms, shared_ms)


def _measure_writes(writes_count: int, rounds_count: int) -> FloodReport:
    """Measures writes without and with a flood in turn, for several rounds."""
    cores = _halves()
    with _folder() as folder, _folder(MEMORY) as memory, ExitStack() as stack:
        homes = found_homes(folder, ("acme", "bell"), elsewhere={"bell": memory / "bell"})
        for home, half in zip(homes, cores, strict=True):
            with _kept_to(half):
                stack.enter_context(running(home.path))
        stack.enter_context(_kept_to(cores[0]))
        writer, flooder = (stack.enter_context(connect(home.path)) for home in homes)
        for client in (writer, flooder):
            _await(partial(_is_fresh, client), "meet")
        _spans_ms(writer, writes_count // 4, "warm")
        quiet = _rounds(writer, writes_count, rounds_count, "quiet")
        before = _stored(writer)
        with _flooding(flooder, cores[1]):
            _await(lambda: _stored(writer) > before, "replicate the flood")
            under_flood = _rounds(writer, writes_count, rounds_count, "flood")
        return FloodReport(writes_count, _stored(writer) - before, quiet, under_flood)


def _halves() -> tuple[frozenset[int], frozenset[int]]:
    """Divides this process's cores between the two nodes. A single core is shared."""
    cores = sorted(_cores())
    middle = (len(cores) + 1) // 2
    return frozenset(cores[:middle]), frozenset(cores[middle:] or cores)


def _cores() -> frozenset[int]:
    """The cores that this thread may use, or all of them on a system without affinity (macOS)."""
    if hasattr(os, "sched_getaffinity"):
        return frozenset(os.sched_getaffinity(0))
    return frozenset(range(os.cpu_count() or 1))


@contextmanager
def _kept_to(cores: frozenset[int]) -> Iterator[None]:
    """Binds this thread and its children to these cores, if the system supports that."""
    if not hasattr(os, "sched_setaffinity"):
        yield
        return
    before = _cores()
    os.sched_setaffinity(0, cores)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


@contextmanager
def _folder(place: Path | None = None) -> Iterator[Path]:
    """A temporary folder, inside the given one if that exists."""
    there = place if place is not None and place.is_dir() else None
    with tempfile.TemporaryDirectory(prefix="hive-flood-", dir=there) as name:
        yield Path(name)


def _await(is_so: Callable[[], bool], what: str) -> None:
    until_us = clocks.read().monotonic_us + int(READY_S * 1e6)
    while not is_so():
        if clocks.read().monotonic_us > until_us:
            raise StateError(f"the nodes did not {what}", hint="try again on a less busy machine")


def _is_fresh(client: Client) -> bool:
    return bool(client.status()["freshness"]["is_fresh"])


def _stored(client: Client) -> int:
    """The number of deltas that the node has received from peers."""
    return int(client.call("metrics").get("deltas_admitted_peers", 0))


def _rounds(client: Client, writes_count: int, count: int, word: str) -> tuple[Spans, ...]:
    rounds = [_spans_ms(client, writes_count, word) for _ in range(count)]
    return tuple(Spans(_percentile(spans, 50), _percentile(spans, 99)) for spans in rounds)


def _spans_ms(client: Client, count: int, word: str) -> list[float]:
    spans = []
    for number in range(count):
        began = clocks.read().monotonic_us
        client.remember(f"{word} memory {number} of an otter", namespace=f"{COMMONS}/quiet")
        spans.append((clocks.read().monotonic_us - began) / 1e3)
    return spans


@contextmanager
def _flooding(client: Client, cores: frozenset[int]) -> Iterator[None]:
    """Has the other organisation's agent write as fast as its node allows.

    Raises `StateError` if a write is refused, because the measurement then had no flood.
    """
    is_over = threading.Event()
    refused: list[HiveError] = []

    def write() -> None:
        number = 0
        with _kept_to(cores):
            while not (number and is_over.is_set()):
                texts = [{"text": f"flood {number} {each}"} for each in range(BATCH_COUNT)]
                try:
                    client.remember_many(texts, namespace=f"{COMMONS}/flood")
                except HiveError as error:
                    refused.append(error)
                    return
                number += 1

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
    if refused:
        raise StateError(f"the flood ended early: {refused[0]}", hint="try again")


def _percentile(spans: Sequence[float], percent: int) -> float:
    ordered = sorted(spans)
    return ordered[min(len(ordered) - 1, len(ordered) * percent // 100)]
