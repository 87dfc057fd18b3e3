"""The result of `hive bench fleet`."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Final

from ..fixtures.agent_load import Restart

FULL_COUNT: Final = 100_000
WALL_GOAL_S: Final = 20 * 60
LARGE_COUNT: Final = 1_000_000
LARGE_WALL_GOAL_S: Final = 2 * 3_600
COST_RATIO_GOAL: Final = 1.3
RESIDENT_GOAL_MB: Final = 500
ANSWER_GOAL_S: Final = 10


@dataclass(frozen=True, slots=True)
class Phase:
    """The cost of one phase. `cpu_s` is that of all nodes and of the load generator."""

    wall_s: float
    cpu_s: float
    node_cpu_s: float = 0


@dataclass(frozen=True, slots=True)
class CallCost:
    """The CPU time of all nodes for one call, with all agents enrolled and in the baseline."""

    cpu_ms: float
    baseline_cpu_ms: float | None

    @property
    def ratio(self) -> float | None:
        return self.cpu_ms / self.baseline_cpu_ms if self.baseline_cpu_ms else None


@dataclass(frozen=True, slots=True)
class FleetReport:
    """The result of `hive bench fleet`. A failed check raises instead."""

    agent_count: int
    sharing_count: int
    revoked_count: int
    phases: dict[str, Phase]
    retries: dict[str, int]
    largest_agent_count: int
    largest_namespace_count: int
    restart: Restart
    final_heap_mb: int
    store_mb: int
    governance_entry_count: int
    active_count: int
    node_count: int
    baseline_count: int
    baseline_caller_count: int
    """Agents that called while `baseline_count` were enrolled. They are not counted as active."""
    call_costs: dict[str, CallCost]
    first_answer_s: float
    """From the launch of the killed node until one of its agents has recalled its memory."""
    peak_heap_mb: int
    """The largest heap of any node at the end of any stage."""
    peak_resident_mb: int
    """The most that any node has had at any time, including mapped files."""

    @property
    def total(self) -> Phase:
        return _total(self.phases)

    @property
    def goal(self) -> tuple[int, int]:
        """The number of agents and the seconds that a run without idle agents is compared with."""
        is_large = self.agent_count >= LARGE_COUNT
        return (LARGE_COUNT, LARGE_WALL_GOAL_S) if is_large else (FULL_COUNT, WALL_GOAL_S)

    @property
    def goal_met(self) -> bool:
        if self.active_count == self.agent_count:
            return self.total.wall_s <= self.goal[1]
        return (
            all((cost.ratio or 0) <= COST_RATIO_GOAL for cost in self.call_costs.values())
            and self.peak_resident_mb <= RESIDENT_GOAL_MB
            and self.first_answer_s <= ANSWER_GOAL_S
        )

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {
            **asdict(self),
            "cost_ratios": {call: cost.ratio for call, cost in self.call_costs.items()},
            "total": asdict(self.total),
            "goal_met": self.goal_met,
        }

    def text(self) -> str:
        """The figures beside their goals."""
        return "\n".join(
            [
                f"{self.agent_count:,} agents enrolled on {self.node_count} nodes, "
                f"{self.active_count:,} of them active; {self.sharing_count:,} wrote to commons, "
                f"{self.revoked_count:,} were revoked",
                *table(self.phases),
                *map(self._cost_text, self.call_costs),
                f"largest node: {self.largest_agent_count:,} agents, "
                f"{self.largest_namespace_count:,} namespaces, {self.store_mb} MB store, "
                f"{self.final_heap_mb} MB heap at the end",
                restart_text(self.restart, self.first_answer_s),
                f"most memory on any node: {self.peak_resident_mb} MB resident, "
                f"{self.peak_heap_mb} MB heap",
                f"governance log: {self.governance_entry_count:,} entries; "
                f"retried calls: {self.retries or 'none'}",
                self._goal_text(),
            ]
        )

    def _cost_text(self, call: str) -> str:
        cost = self.call_costs[call]
        line = f"a {call}: {cost.cpu_ms:.1f} ms CPU on the nodes"
        if cost.ratio is None:
            return f"{line}; no baseline"
        baseline = f"{cost.baseline_cpu_ms:.1f} ms with {self.baseline_count:,} enrolled"
        return f"{line}, {cost.ratio:.2f} times the {baseline}"

    def _goal_text(self) -> str:
        if self.active_count == self.agent_count:
            goal_count, goal_s = self.goal
            return f"goal: {goal_count:,} in {goal_s} s"
        return (
            f"goals: {COST_RATIO_GOAL} times the baseline, {RESIDENT_GOAL_MB} MB resident, "
            f"a first answer after {ANSWER_GOAL_S} s"
        )


def _total(phases: dict[str, Phase]) -> Phase:
    return Phase(
        sum(phase.wall_s for phase in phases.values()),
        sum(phase.cpu_s for phase in phases.values()),
        sum(phase.node_cpu_s for phase in phases.values()),
    )


def table(phases: dict[str, Phase]) -> list[str]:
    return [
        f"{name:16}{phase.wall_s:8.1f} s{phase.cpu_s:8.1f} s CPU{phase.node_cpu_s:8.1f} s on nodes"
        for name, phase in {**phases, "total": _total(phases)}.items()
    ]


def restart_text(restart: Restart, first_answer_s: float) -> str:
    return (
        f"its restart: {restart.wall_s} s, {restart.cpu_s} s CPU, {restart.heap_mb} MB heap; "
        f"first answer after {first_answer_s} s"
    )


# Agents that work at the same time.

CALL_GOAL_MS: Final = 2_000
DELIVERY_GOAL_MS: Final = 5_000
KINDS: Final = ("recall", "claim", "remember", "delivery")


@dataclass(frozen=True, slots=True)
class Latency:
    """Percentiles by nearest rank; 0 without samples."""

    count: int
    p50_ms: int
    p99_ms: int

    @classmethod
    def of(cls, durations_s: Sequence[float]) -> Latency:
        ordered = sorted(durations_s) or [0.0]

        def percentile_ms(share: float) -> int:
            return round(1_000 * ordered[math.ceil(share * len(ordered)) - 1])

        return cls(len(durations_s), percentile_ms(0.5), percentile_ms(0.99))


@dataclass(frozen=True, slots=True)
class Step:
    """A period with one offered rate."""

    actions_per_s: float
    duration_s: float
    is_complete: bool
    """False if it was cut short, because unfinished actions piled up."""
    calls_per_s: float
    calls: Latency
    latencies: dict[str, Latency]
    """For each of `KINDS`."""
    retries: dict[str, int]
    node_cores: float
    client_cores: float

    @property
    def is_sustained(self) -> bool:
        return (
            self.is_complete
            and self.calls.p99_ms <= CALL_GOAL_MS
            and self.latencies["delivery"].p99_ms <= DELIVERY_GOAL_MS
        )

    def text(self) -> str:
        times = ", ".join(
            f"{kind} {latency.p50_ms}/{latency.p99_ms}" for kind, latency in self.latencies.items()
        )
        return (
            f"{self.calls_per_s:.1f} calls/s for {self.duration_s:.0f} s, "
            f"{'sustained' if self.is_sustained else 'not sustained'}: p50/p99 ms of {times}; "
            f"cores: nodes {self.node_cores:.2f}, clients {self.client_cores:.2f}"
            + (f"; retried {self.retries}" if self.retries else "")
        )


def highest_sustained(steps: Sequence[Step]) -> Step | None:
    sustained = (step for step in steps if step.is_sustained)
    return max(sustained, key=lambda step: step.actions_per_s, default=None)


@dataclass(frozen=True, slots=True)
class Audit:
    """What the nodes hold at the end, against what the agents were told."""

    task_count: int
    event_count: int
    """Each task's result, once for each member of its team."""
    lost_event_count: int
    missing_result_count: int
    """Tasks whose result some node lacks."""
    double_result_count: int


@dataclass(frozen=True, slots=True)
class WorkReport:
    """The search for the highest rate, the outage, and the final checks."""

    agent_count: int
    node_count: int
    memory_count: int
    working_s: float
    search: list[Step]
    outage: Step
    """Its latencies are those of the agents on the surviving nodes."""
    reconnect_s: float
    """From the killed node's launch until all its agents watch again."""
    audit: Audit
    peak_resident_mb: int

    @property
    def goal_met(self) -> bool:
        audit = self.audit
        faults = audit.lost_event_count + audit.missing_result_count + audit.double_result_count
        return not faults and highest_sustained(self.search) is not None

    def as_dict(self) -> dict[str, object]:
        best = highest_sustained(self.search)
        return {**asdict(self), "sustained": best and asdict(best), "goal_met": self.goal_met}

    def text(self) -> str:
        best = highest_sustained(self.search)
        audit = self.audit
        lines = [
            f"{self.agent_count:,} agents connected to {self.node_count} nodes for "
            f"{self.working_s:.0f} s, among {self.memory_count:,} shared memories",
            *(f"  {step.text()}" for step in self.search),
            f"highest sustained rate: {best.calls_per_s:.1f} calls/s, p99 {best.calls.p99_ms} ms"
            if best
            else "no rate was sustained",
            f"with a node killed: {self.outage.text()}",
            f"its agents watched again {self.reconnect_s:.1f} s after its launch",
            f"{audit.lost_event_count} of {audit.event_count:,} events lost",
            f"of {audit.task_count:,} tasks, {audit.missing_result_count} lack a result and "
            f"{audit.double_result_count} have two",
            f"at most {self.peak_resident_mb} MB resident on a node",
        ]
        return "\n".join(lines)
