"""Refuses a scenario that is too large for its level or for this machine's memory.

The estimate is fitted to the peak memory of measured runs.
"""

from __future__ import annotations

from collections import Counter
from typing import Final

from hive.errors import ConfigError
from hive.system import memory_limit_bytes
from hive.wire.clock import SECOND_US

from .scenario import NODE_COUNT_MAX, Scenario
from .shapes import org_numbers

PROCESS_BYTES: Final = 90_000_000
NODE_BYTES: Final = {"peers": 300_000, "fleet": 750_000}
CONTACT_BYTES: Final = {"peers": 10_000, "fleet": 5_000}
"""For each other node that a node knows."""
DHT_CONTACT_COUNT: Final = 300
COPY_BYTES: Final = 6_000
"""For one memory at one holder."""
AGENT_BYTES: Final = 1_000
"""For one agent of `[agents]` at one node."""
FAULT_BYTES: Final = 1_000


def memory_bytes() -> int:
    """The memory of this machine, or its container's limit."""
    return memory_limit_bytes()


def require_room(scenario: Scenario, run_count: int = 1) -> None:
    """Raises `ConfigError` unless `run_count` runs of the scenario fit at the same time."""
    world, room = scenario.world, memory_bytes()
    if world.level == "peers" and world.nodes > NODE_COUNT_MAX:
        said = f"the level peers runs at most {NODE_COUNT_MAX:,} nodes, not {world.nodes:,}"
        raise ConfigError(said, hint=_alternative(scenario, room))
    needed = estimated_bytes(scenario, world.level)
    if needed * run_count > room:
        fewer = f"use --workers {room // needed}"
        raise ConfigError(
            f"{scenario.name} needs about {needed * run_count / 1e9:,.1f} GB of memory at the "
            f"level {world.level}, and this machine has {room / 1e9:,.1f} GB",
            hint=fewer if needed <= room else _alternative(scenario, room),
        )


def estimated_bytes(scenario: Scenario, level: str) -> int:
    """The peak memory of one run."""
    return PROCESS_BYTES + _network_bytes(scenario, level) + _workload_bytes(scenario)


def contact_count(scenario: Scenario, level: str) -> int:
    """How many other nodes a node knows."""
    world = scenario.world
    cell_size = world.nodes // (world.clusters * world.cells)
    return min(world.nodes, cell_size + (DHT_CONTACT_COUNT if level == "peers" else 0))


def _network_bytes(scenario: Scenario, level: str) -> int:
    contact_bytes = contact_count(scenario, level) * CONTACT_BYTES[level]
    return scenario.world.nodes * (NODE_BYTES[level] + contact_bytes)


def copy_count(scenario: Scenario) -> float:
    """The memories that all nodes together will store."""
    world, users, agents = scenario.world, scenario.users, scenario.agents
    inject_s = scenario.phases.inject_s
    memory_count = users.writes_in(inject_s * SECOND_US) * (1 + users.batch_count_max) // 2
    shared_count = memory_count * users.shared_percent // 100 + agents.sharing
    private_count = memory_count + agents.population - shared_count
    sizes = Counter(org_numbers(world, b"")).values()
    private_holder_count = sum(size * size for size in sizes) / world.nodes
    return shared_count * world.nodes + private_count * private_holder_count


def _workload_bytes(scenario: Scenario) -> int:
    world, agents, inject_s = scenario.world, scenario.agents, scenario.phases.inject_s
    fault_count = sum(event.per_hour for event in scenario.events) * world.nodes * inject_s / 3_600
    agent_bytes = agents.population * world.nodes * AGENT_BYTES
    return round(copy_count(scenario) * COPY_BYTES + agent_bytes + fault_count * FAULT_BYTES)


def _alternative(scenario: Scenario, room: int) -> str:
    if estimated_bytes(scenario, "fleet") <= room:
        return "run it as a fleet, with --set level=fleet"
    if PROCESS_BYTES + _network_bytes(scenario, "fleet") <= room:
        return "every level stores each write: use fewer writes, or a shorter phases.inject_s"
    level = "" if scenario.world.level == "fleet" else "level=fleet with "
    return f"use {level}fewer nodes or more cells, or else `hive simulate kernel`"
