"""Refuses a scenario that is too large for its level or for this machine's memory.

The estimate is fitted to the peak memory of measured runs.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from typing import Final

from hive.errors import ConfigError
from hive.protocol.membership.hierarchy import SEATS
from hive.system import memory_limit_bytes
from hive.wire.clock import SECOND_US

from ..fleet.settings import CELL_SIZE_MAX
from ..fleet.world import REMOTE_CONTACT_COUNT
from .scenario import NODE_COUNT_MAX, Scenario, WorldConfig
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
PLANNED_NODE_BYTES: Final = 1_000
"""For each node of the scenario, also if it does not run."""
USUAL_CELL_SIZE: Final = 125
USUAL_CELL_COUNT_MAX: Final = 16
"""The layout that a hint suggests: the nodes in a cell, and the cells in a cluster."""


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


def running_count(scenario: Scenario) -> int:
    """About how many nodes run."""
    world = scenario.world
    cell_size = _cell_size(world)
    private_count = len(world.orgs) if scenario.users.shared_percent < 100 else 0
    absent_count = max(0, cell_size - SEATS - private_count)
    return world.nodes - (world.clusters * world.cells - _whole_cell_count(scenario)) * absent_count


def contact_count(scenario: Scenario, level: str) -> int:
    """How many other nodes a node that runs knows, on average."""
    world = scenario.world
    cell_size = _cell_size(world)
    if world.partial_cell_count:
        whole_count = _whole_cell_count(scenario) * cell_size
        ring_size = SEATS * world.cells + REMOTE_CONTACT_COUNT
        return ring_size + whole_count * cell_size // running_count(scenario)
    return min(world.nodes, cell_size + (DHT_CONTACT_COUNT if level == "peers" else 0))


def _whole_cell_count(scenario: Scenario) -> int:
    """Each region with a fault or a link speed of its own is a further kind of cell."""
    world = scenario.world
    named = {event.region for event in scenario.events if event.region}
    named.update(region for region, _ in scenario.region_links)
    drawn_count = sum(name.startswith("region") for name, share in scenario.faults if share)
    kind_count = min(len(world.regions), 1 + len(named) + drawn_count)
    cell_count = world.clusters * world.cells
    return min(cell_count, world.whole_cells * kind_count or cell_count)


def _cell_size(world: WorldConfig) -> int:
    return world.nodes // (world.clusters * world.cells)


def _network_bytes(scenario: Scenario, level: str) -> int:
    contact_bytes = contact_count(scenario, level) * CONTACT_BYTES[level]
    planned_bytes = scenario.world.nodes * PLANNED_NODE_BYTES
    return planned_bytes + running_count(scenario) * (NODE_BYTES[level] + contact_bytes)


def copy_count(scenario: Scenario) -> float:
    """The memories that all nodes together will store."""
    world, users, agents = scenario.world, scenario.users, scenario.agents
    inject_s = scenario.phases.inject_s
    memory_count = users.writes_in(inject_s * SECOND_US) * (1 + users.batch_count_max) // 2
    shared_count = memory_count * users.shared_percent // 100 + agents.sharing
    private_count = memory_count + agents.population - shared_count
    sizes = Counter(org_numbers(world, b"")).values()
    private_holder_count = sum(size * size for size in sizes) / world.nodes
    copies = shared_count * world.nodes + private_count * private_holder_count
    return copies * running_count(scenario) / world.nodes


def _workload_bytes(scenario: Scenario) -> int:
    world, agents, inject_s = scenario.world, scenario.agents, scenario.phases.inject_s
    fault_count = sum(event.per_hour for event in scenario.events) * world.nodes * inject_s / 3_600
    agent_bytes = agents.population * world.nodes * AGENT_BYTES
    copy_bytes = COPY_BYTES + scenario.users.memory_bytes
    return round(copy_count(scenario) * copy_bytes + agent_bytes + fault_count * FAULT_BYTES)


def _alternative(scenario: Scenario, room: int) -> str:
    world = scenario.world
    sampled = _with_one_whole_cell(scenario)
    if estimated_bytes(sampled, "fleet") <= room and not world.partial_cell_count:
        keys = ("level", "clusters", "cells", "whole_cells")
        changed = (key for key in keys if getattr(sampled.world, key) != getattr(world, key))
        options = " ".join(f"--set {key}={getattr(sampled.world, key)}" for key in changed)
        return f"run one cell of each kind whole, and only the super-peers of the others: {options}"
    if PROCESS_BYTES + _network_bytes(sampled, "fleet") <= room and world.whole_cells <= 1:
        return (
            "every node stores each write: use fewer or smaller writes, or a shorter "
            "phases.inject_s. A fleet with world.whole_cells = 1 runs the fewest nodes"
        )
    return "use fewer nodes, or a fleet with world.whole_cells = 1 and cells of up to 500 nodes"


def _with_one_whole_cell(scenario: Scenario) -> Scenario:
    """Divides the nodes into cells of the usual size, if the scenario's are too large."""
    world = scenario.world
    if _cell_size(world) >= CELL_SIZE_MAX or world.clusters * world.cells == 1:
        cell_count = -(-world.nodes // USUAL_CELL_SIZE)
        clusters = world.clusters * -(-cell_count // (world.clusters * USUAL_CELL_COUNT_MAX))
        world = replace(world, clusters=clusters, cells=-(-cell_count // clusters))
    return replace(scenario, world=replace(world, level="fleet", whole_cells=1))
