"""Moves a case's faults and user actions to the nodes that run, which are numbered from 0.

An absent node's agent acts on a *carrier*: a node of its cell that runs. It keeps its own key and
logs there, so that its first write still brings a new trust record to every holder.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from hive.errors import ConfigError

from ..peers.faults.catalogue import Crash, Fault, NetworkFault, NodeFault
from ..peers.world.workload import Remember, Revoke, UserAction
from .sample import Cell, PlannedNode, Sample, kinds_of_cells, sample_of
from .settings import WHOLE_RUN_HINT


class Plan(NamedTuple):
    """The nodes of a run. Its faults and user actions refer to them by position."""

    nodes: Sequence[PlannedNode]
    faults: tuple[Fault, ...]
    deeds: tuple[UserAction, ...]


def with_whole_cells(plan: Plan, whole_count: int) -> Plan:
    """The plan without the absent nodes. Raises `ConfigError` if it needs one of them."""
    speeds = [node.link_mbit_s for node in plan.nodes]
    kinds = kinds_of_cells([node.place for node in plan.nodes], speeds, whole_count, plan.faults)
    is_private = any(isinstance(deed, Remember) and not deed.is_common for deed in plan.deeds)
    has_restarts = any(isinstance(fault, Crash) for fault in plan.faults)
    sample = sample_of(plan.nodes, kinds, has_private_writes=is_private, has_restarts=has_restarts)
    carriers = _Carriers(plan.nodes, sample)
    deeds = tuple(map(carriers.carry, plan.deeds))
    counterparts = {number: carriers.positions[of] for number, of in sample.counterparts.items()}
    nodes = [
        replace(
            plan.nodes[number],
            weight=weight,
            carried=tuple(carriers.carried[number]),
            counterpart=counterparts.get(number),
        )
        for number, weight in sample.weights.items()
    ]
    return Plan(nodes, tuple(carriers.faults(plan.faults)), deeds)


class _Carriers:
    """`carried` has, for each node that runs, the absent nodes whose agents act on it."""

    def __init__(self, nodes: Sequence[PlannedNode], sample: Sample) -> None:
        self.carried: dict[int, list[int]] = defaultdict(list)
        self._nodes = nodes
        self._super_peers = sample.super_peers
        self.positions = {number: position for position, number in enumerate(sample.weights)}
        self._running: dict[Cell, list[int]] = defaultdict(list)
        for number in sample.weights:
            self._running[Cell.of(nodes[number].place)].append(number)

    def carry(self, deed: UserAction) -> UserAction:
        """The action at the node that performs it."""
        if isinstance(deed, Revoke):
            if deed.of not in self.positions:
                said = f"whole_cells cannot answer a revocation at node {deed.of}, which is not run"
                raise ConfigError(said, hint=WHOLE_RUN_HINT)
            deed = replace(deed, of=self.positions[deed.of])
        if deed.node in self.positions:
            return replace(deed, node=self.positions[deed.node])
        carrier = self._carrier_of(self._nodes[deed.node])
        carried = self.carried[carrier]
        if deed.node not in carried:
            carried.append(deed.node)
        agent_index = 1 + carried.index(deed.node)
        return replace(deed, node=self.positions[carrier], agent_index=agent_index)

    def _carrier_of(self, node: PlannedNode) -> int:
        """A super-peer if possible. Only a node of its organisation can carry a private write."""
        cell = Cell.of(node.place)
        super_peers = self._super_peers[cell]
        for candidates in (super_peers, self._running[cell]):
            if alike := [each for each in candidates if self._nodes[each].org is node.org]:
                return alike[node.number % len(alike)]
        return super_peers[node.number % len(super_peers)]

    def faults(self, faults: Iterable[Fault]) -> Iterator[Fault]:
        """The part of each fault that hits nodes that run."""
        for fault in faults:
            if isinstance(fault, NetworkFault):
                sources = self._among(fault.disturbance.sources)
                destinations = self._among(fault.disturbance.destinations)
                disturbance = replace(fault.disturbance, sources=sources, destinations=destinations)
                yield replace(fault, disturbance=disturbance)
            elif isinstance(fault, NodeFault) and fault.node in self.positions:
                yield replace(fault, node=self.positions[fault.node])

    def _among(self, numbers: Iterable[int]) -> tuple[int, ...]:
        return tuple(self.positions[each] for each in numbers if each in self.positions)
