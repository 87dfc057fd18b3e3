"""Estimates the time and memory of a simulation before it starts.

The costs are fitted to runs on one machine. A short probe scales them to the machine at hand.
Expect an error of up to a factor of two, and more if faults keep the nodes from converging.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from ..engine.calibration import measure
from .capacity import contact_count, copy_count, estimated_bytes, running_count
from .scenario import Scenario

PROBE_S: Final = 0.016
"""The CPU time of the probe on the machine where the costs were measured."""
LONG_S: Final = 20
"""A shorter simulation needs no estimate."""
ESTIMATED_COUNT_MAX: Final = 500
"""The most runs of a sweep that are estimated one by one."""
NODE_SECOND_S: Final = 0.0022
GOVERNED_NODE_SECOND_S: Final = 0.008
CONTACT_S: Final = {"peers": 0.0066, "fleet": 0.003}
"""For each other node that a node meets while it joins."""
COPY_S: Final = 0.001
"""For one memory at one holder, or one agent of `[agents]` at one node."""
NODE_YEAR_S: Final = 4.0
SCRIPT_S: Final = 8.0
STEP_S: Final = 0.2
DAY_S: Final = 0.1
"""Whole nodes: for setting them up, for each step of the script, and for each unattended day."""
WHOLE_NODES_BYTES: Final = 240_000_000


class Estimate(NamedTuple):
    """`cpu_s` is for all workers together, on the machine where the costs were measured."""

    cpu_s: float
    memory_bytes: int
    worker_count: int = 1

    def seconds_here(self) -> float:
        """The time on this machine, with a free core for each worker."""
        probe_s = min(measure(100, 10, b"probe").cpu_s for _ in range(3))
        return self.cpu_s / self.worker_count * probe_s / PROBE_S

    def elapsed_s(self) -> float | None:
        """`seconds_here`, or None unless that is long."""
        if self.cpu_s / self.worker_count < LONG_S / 4:
            return None  # no machine is so slow that the probe could change it
        elapsed_s = self.seconds_here()
        return elapsed_s if elapsed_s >= LONG_S else None


def estimate_of(scenarios: Sequence[Scenario], worker_count: int = 1) -> Estimate:
    """For one run of each scenario, whose shape must have been drawn."""
    worker_count = max(1, min(worker_count, len(scenarios)))
    largest = max(map(_memory_bytes, scenarios), default=0)
    return Estimate(sum(map(_cpu_s, scenarios)), largest * worker_count, worker_count)


def _memory_bytes(scenario: Scenario) -> int:
    if scenario.clients.length:
        return WHOLE_NODES_BYTES
    return estimated_bytes(scenario, scenario.world.level)


def _cpu_s(scenario: Scenario) -> float:
    world, phases, clients = scenario.world, scenario.phases, scenario.clients
    if clients.length:
        return SCRIPT_S + clients.length * STEP_S + clients.unattended_days * DAY_S
    seconds = phases.warm_s + phases.inject_s + phases.idle_s
    node_s = seconds * (GOVERNED_NODE_SECOND_S if scenario.governance.voters else NODE_SECOND_S)
    node_s += contact_count(scenario, world.level) * CONTACT_S[world.level]
    node_s += scenario.agents.population * COPY_S + scenario.years.count * NODE_YEAR_S
    return running_count(scenario) * node_s + copy_count(scenario) * COPY_S
