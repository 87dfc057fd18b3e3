"""The result of `hive bench fleet`."""

from __future__ import annotations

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
