"""Runs and checks one case: a scenario, a seed, faults and user actions.

In the warm phase all nodes join. In the inject phase faults and users run. In the heal phase faults
end, and the nodes must converge within the bound before the final checks.
"""

from __future__ import annotations

import json
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from typing import Any, Final

from hive.errors import ConfigError, StoreError
from hive.node.config import NodeConfig
from hive.node.network.presets import datagram_config
from hive.node.peer_settings import peer_config
from hive.protocol.events import Endpoint
from hive.protocol.peer import Peer
from hive.trust.identity.issuing import NODE_QUOTA, NodePlace
from hive.trust.records import KEY_COUNT_MAX
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception
from hive.wire.randomness import Stream

from ..engine.garbage import young_only
from ..engine.link_faults import Loss
from ..engine.measurements import FaultSpan, Measurements
from ..engine.randomness import MILLION
from ..engine.scheduler import Journal
from ..engine.topology import (
    Topology,
    TopologyConfig,
    default_one_way_us,
    matrix_of_clusters,
    matrix_of_round_trips,
)
from ..fleet.carrying import Plan, with_whole_cells
from ..fleet.sample import (
    PlannedNode,
    absent_neighbours,
    kinds_of_cells,
    partial_cells,
    require_cell_sizes,
)
from ..fleet.world import CLUSTER_FORMING_US, FleetWorld
from ..nodes.captures.generator import draw_capture_script
from ..nodes.coordination.faults import draw_fault_script
from ..nodes.floods.generator import draw_flood_script
from ..nodes.generator import draw_script, focus_of
from ..nodes.link_faults import draw_link_script
from ..nodes.relays.generator import draw_relay_script
from ..nodes.revocations.script import draw_revocation_script
from ..nodes.script import Step, is_sharing, parse_script
from ..peers.faults import catalogue as fault_data
from ..peers.faults.byzantine import ASKED_FOR, LIES, wrap
from ..peers.faults.catalogue import Absent, Fault, PartialView, start_again
from ..peers.faults.planned import planned_faults
from ..peers.faults.replacement import Replacement
from ..peers.faults.swarm import WRITE_BURST, FaultScope, draw_faults
from ..peers.governance.policies import race_faults, race_of
from ..peers.governance.workload import GovernanceWorkload, shortened
from ..peers.invariants.coverage import Coverage, note_rings
from ..peers.invariants.guarantees import (
    NOT_BUILT,
    PROMISES,
    REVOKED_WITHIN_US,
    Guarantees,
    Violation,
)
from ..peers.invariants.reach import ReachWorkload
from ..peers.invariants.residency import law_of
from ..peers.meter import Meter
from ..peers.world import workload as deed_data
from ..peers.world.case_fields import nodes_of
from ..peers.world.federation import Federation, found
from ..peers.world.livelock import StormError
from ..peers.world.nodes import Identity
from ..peers.world.simulation import PeerFactory, World
from ..peers.world.workload import (
    Remember,
    RememberAsNewAgent,
    Revoke,
    UserAction,
    draw_burst,
    draw_user_actions,
)
from ..peers.years.workload import YearsWorkload
from .agents import AgentWorkload, region_loss
from .capacity import require_room
from .clones import Clones
from .collection import CollectionWorkload
from .durability import DurabilityWorkload
from .healing import Healing
from .line_numbers import line_of
from .repairs import Scans
from .revocations import PartialViewRevocations
from .scenario import SCENARIOS, Scenario, of_plain, to_plain
from .shapes import org_numbers, places, shape_of, with_drawn_shape, with_small_dht

CASE_VERSION: Final = 1
FEDERATION_COUNT: Final = 8
"""The number of key sets that seeds share, so that a process signs each set's records only once."""

SPARE_IDENTITY_COUNT: Final = 8
"""Room in a node quota for the new identities that nodes get after disk faults."""
START_GAP_US: Final = SECOND_US // 10
"""The time between the starts of two peers."""
SEED_END: Final = 1 << 64

_SEED_HINT: Final = "use an unsigned 64-bit integer"
_CASE_HINT: Final = "cases are written by `hive simulate run --case` and by `shrink`"

Progress = Callable[[], None]
"""Called after each virtual second of the warm and inject phases, or each step of a script."""
Alter = Callable[[World], None]


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """Everything that a run depends on."""

    scenario: Scenario
    seed: int
    faults: tuple[Fault, ...]
    deeds: tuple[UserAction, ...]
    """The user actions, under the name that case files give them."""
    script: tuple[Step, ...] = ()
    """In a scenario with `[clients]`, this replaces the faults and user actions."""

    def fault_spans(self) -> list[FaultSpan]:
        """When each fault is active, counted from the start of the inject phase."""
        start_us = self.scenario.phases.warm_s * SECOND_US
        return [
            FaultSpan(max(0, fault.at_us - start_us), max(0, fault.ends_us - start_us), fault.label)
            for fault in self.faults
        ]

    def to_json(self) -> str:
        """The case as the text of a JSON file."""
        data = {
            "version": CASE_VERSION,
            "name": self.scenario.name,
            "seed": self.seed,
            "scenario": to_plain(self.scenario),
            "matrix": self.scenario.matrix_text,
            **({"is_matrix_in_order": True} if self.scenario.matrix_text else {}),
            "faults": [fault_data.plain(fault) for fault in self.faults],
            "deeds": [deed_data.plain(deed) for deed in self.deeds],
            **({"script": list(map(str, self.script))} if self.scenario.clients.length else {}),
        }
        return json.dumps(data, indent=1)


def parse_case(text: str) -> Case:
    """Parses a case file. Raises `ConfigError`, with the line, for bad data or another version."""
    try:
        data = json.loads(text)
    except json.JSONDecodeError as error:
        raise ConfigError(
            f"line {error.lineno}: not a valid case: {error.msg}", hint=_CASE_HINT
        ) from None
    version = data.get("version") if isinstance(data, dict) else None
    if version != CASE_VERSION:
        raise ConfigError(
            f"line {line_of(text, '', 'version') or 1}: the case has version {version}, expected "
            f"{CASE_VERSION}",
            hint="run it with the hive that wrote it, or sweep its scenario and seed again",
        )
    try:
        # A case that does not name its root holders was saved when all organisations were.
        world = {"root_holders": KEY_COUNT_MAX, **data["scenario"].get("world", {})}
        scenario = of_plain(data["scenario"] | {"world": world}, str(data["name"]), SCENARIOS, text)
        require_room(scenario)
        if not isinstance(data["seed"], int) or not 0 <= data["seed"] < SEED_END:
            line = line_of(text, "", "seed")
            raise ConfigError(f"line {line}: {data['seed']!r} is not a valid seed", hint=_SEED_HINT)
        scenario = _with_table(scenario, data, text)
        faults = _each(text, data, "faults", fault_data.parse, scenario)
        require_runnable_cells(scenario, data["seed"], faults)
        return Case(
            scenario=scenario,
            seed=data["seed"],
            faults=faults,
            deeds=_each(text, data, "deeds", deed_data.parse, scenario),
            script=parse_script(
                data["script"],
                is_unattended=scenario.clients.unattended_days > 0,
                has_revocations=scenario.clients.revocations,
            )
            if scenario.clients.length
            else (),
        )
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise ConfigError(
            f"the case has a missing or invalid field: {error}", hint=_CASE_HINT
        ) from None


def _with_table(scenario: Scenario, data: dict[str, Any], text: str) -> Scenario:
    """Adds the latency matrix to the scenario. Raises `ConfigError` if it is invalid."""
    table, world = str(data["matrix"]), scenario.world
    try:
        if table and not data.get("is_matrix_in_order"):
            table = _drawn_rows(table, world.clusters, data["seed"])
        if table:
            matrix_of_clusters(table, world.regions, world.clusters)
    except ConfigError as error:
        raise ConfigError(f"line {line_of(text, '', 'matrix')}: {error}", hint=_CASE_HINT) from None
    return replace(scenario, matrix_text=table)


def _drawn_rows(table: str, cluster_count: int, seed: int) -> str:
    """The matrix that an older case ran with, whose seed drew a row for each cluster."""
    rows = matrix_of_round_trips(table, cluster_count, _key(seed))
    # The odd microsecond keeps floating-point rounding from changing the halved value.
    lines = (" ".join(str((2 * one_way_us + 1) / 1_000) for one_way_us in row) for row in rows)
    return "\n".join(lines) if cluster_count > 1 else ""


def _each[Part: (Fault, UserAction)](
    text: str,
    data: dict[str, Any],
    key: str,
    parsed: Callable[[dict[str, Any]], Part],
    scenario: Scenario,
) -> tuple[Part, ...]:
    """Parses a case's faults or user actions.

    Raises `ConfigError`, with the line of the list, if one is invalid or refers to a node or time
    outside the scenario.
    """
    phases, count = scenario.phases, scenario.world.nodes
    end_us = (phases.warm_s + phases.inject_s) * SECOND_US
    try:
        parts = tuple(parsed(each) for each in data[key])
        for part in parts:
            if max(nodes_of(part), default=0) >= count:
                raise ConfigError(
                    f"node index out of range ({count} nodes, numbered from 0): {part}"
                )
            if part.at_us >= end_us or getattr(part, "for_us", 0) > end_us:
                raise ConfigError(f"faults and actions must occur within {end_us} us: {part}")
        return parts
    except ConfigError as error:
        line = line_of(text, "", key) or 1
        raise ConfigError(f"line {line}: {key}: {error}", hint=error.hint or _CASE_HINT) from None


def case_of(scenario: Scenario, seed: int) -> Case:
    """The case that a seed draws in a scenario. Raises `ConfigError` if it cannot run here."""
    key = _key(seed)
    scenario = with_drawn_shape(scenario, key)
    require_room(scenario)
    world = scenario.world
    if scenario.clients.length:
        draw = draw_fault_script if scenario.clients.coordinated else draw_script
        draw = draw_revocation_script if scenario.clients.revocations else draw
        draw = draw_link_script if scenario.clients.slow_links else draw
        draw = draw_capture_script if scenario.clients.captures else draw
        draw = draw_flood_script if scenario.clients.floods else draw
        draw = draw_relay_script if scenario.clients.relays else draw
        script = draw(key, scenario.clients)
        return Case(scenario=scenario, seed=seed, faults=(), deeds=(), script=script)
    scope = fault_scope(scenario, seed)
    races = scenario.governance.races
    planted = race_faults(race_of(key, races), world.nodes, scope.until_us) if races else []
    planted += region_loss(scenario.agents, scope, seed)
    planted += planned_faults(key, scenario.events, scope, world.orgs)
    faults = (*draw_faults(key, scenario.chances_ppm, scope), *planted)
    require_runnable_cells(scenario, seed, faults)
    deeds = draw_user_actions(
        key,
        scenario.users,
        world.orgs,
        world.nodes,
        (scope.from_us, scope.until_us),
        bound=tuple(prefix for prefix, _ in scenario.residency),
        issuers=scope.orgs,
    )
    if burst := next((fault for fault in faults if fault.name == WRITE_BURST), None):
        writes = draw_burst(key, world.nodes, (burst.at_us, burst.ends_us), len(deeds))
        deeds = tuple(sorted((*deeds, *writes), key=lambda deed: deed.at_us))
    return Case(scenario=scenario, seed=seed, faults=faults, deeds=deeds)


def require_runnable_cells(scenario: Scenario, seed: int, faults: Sequence[Fault]) -> None:
    """Raises `ConfigError` if a fleet's cell is too large, or a fault needs an absent node."""
    world = scenario.world
    if world.level != "fleet":
        return
    placed = places(world, _key(seed), topology_of(scenario, seed))
    require_cell_sizes(placed)
    if world.partial_cell_count:
        speeds = [scenario.link_mbit_s_in(world.regions[place.region]) for place in placed]
        kinds_of_cells(placed, speeds, world.whole_cells, faults)


def fault_scope(scenario: Scenario, seed: int) -> FaultScope:
    """The placed nodes that faults can hit, and the times of the inject phase."""
    world, phases, key = scenario.world, scenario.phases, _key(seed)
    from_us = phases.warm_s * SECOND_US
    until_us = from_us + phases.inject_s * SECOND_US
    topology = topology_of(scenario, seed)
    for place in places(world, key, topology):
        topology.add(place)
    return FaultScope(topology, world.nodes, from_us, until_us, tuple(org_numbers(world, key)))


def _key(seed: int) -> bytes:
    if not 0 <= seed < SEED_END:
        raise ConfigError(f"{seed} is not a valid seed", hint=_SEED_HINT)
    return seed.to_bytes(8, "big")


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of running a case."""

    scenario: str
    seed: int
    digest: str
    violations: tuple[Violation, ...]
    checked: dict[str, int]
    sometimes: dict[str, int]
    faults: dict[str, int]
    event_count: int
    virtual_us: int
    converged_us: int | None
    cpu_s: float
    traffic: dict[str, int]
    years: tuple[dict[str, Any], ...] = ()
    """The costs of a node at the end of each year, if the scenario has `[years]`."""
    shape: dict[str, int] = field(default_factory=dict)
    """The numbers of nodes, organisations and so on. Empty for whole nodes."""
    level: str = "peers"
    """`peers`, `fleet` or `whole nodes`."""
    measurements: Measurements | None = None

    @property
    def is_good(self) -> bool:
        """Whether no guarantee was violated."""
        return not self.violations

    def to_plain(self) -> dict[str, Any]:
        """One row of a report."""
        return {
            "scenario": self.scenario,
            "seed": self.seed,
            "digest": self.digest,
            "violations": [
                {"promise": v.promise, "at_us": v.at_us, "node": v.node, "text": v.text}
                for v in self.violations
            ],
            "checked": self.checked,
            "sometimes": self.sometimes,
            "faults": self.faults,
            "event_count": self.event_count,
            "virtual_us": self.virtual_us,
            "converged_us": None if "nodes_run" in self.shape else self.converged_us,
            "cpu_s": round(self.cpu_s, 4),
            "traffic": self.traffic,
            "shape": self.shape,
            "level": self.level,
            **({"measurements": self.measurements.to_plain()} if self.measurements else {}),
            **({"years": list(self.years)} if self.years else {}),
        }


def standing(promise: str, checked: int) -> str:
    """A guarantee's status, as reports print it."""
    if promise in NOT_BUILT:
        return "not built yet"
    return f"checked {checked} times" if checked else "never exercised"


class Trial:
    """Builds the simulated world of one case, and runs it through its phases."""

    def __init__(
        self,
        case: Case,
        *,
        make: PeerFactory = Peer,
        alter: Alter | None = None,
        journal: Journal | None = None,
        stop_at: tuple[str, ...] = (),
        on_progress: Progress = lambda: None,
    ) -> None:
        """The run ends early once one of the guarantees in `stop_at` is violated."""
        federation = _federation_of(case)
        plan = _plan_of(case, federation)
        case = replace(case, faults=plan.faults, deeds=plan.deeds)
        self.case = case
        """Its faults and user actions are those of the nodes that run."""
        self._stop_at = stop_at
        self._on_progress = on_progress
        scenario = case.scenario
        self.world = _build(case, federation, plan.nodes, make, journal)
        self.liars = _choose_liars(case, self.world)
        if alter is not None:
            alter(self.world)
        self.promises = Guarantees(self.world, self.liars, dict(scenario.residency))
        self.world.watchers += [self.promises, Coverage(self.world)]
        self.world.listeners.append(self.promises)
        self.meter = Meter(self.world, self.promises)
        self.meter.tracker.partial_cells = partial_cells(plan.nodes)
        self.governance: GovernanceWorkload | None = None
        if scenario.governance.voters:
            self.governance = GovernanceWorkload(self.world, scenario.governance, self.promises)
        self.durability: DurabilityWorkload | None = None
        if scenario.durability.writes:
            self.durability = DurabilityWorkload(
                self.world, scenario.durability, self.promises, case.faults
            )
        self.agents: AgentWorkload | None = None
        if scenario.agents.population:
            self.agents = AgentWorkload(self.world, scenario.agents, self.promises)
        self.collection: CollectionWorkload | None = None
        if scenario.collection.keep_s:
            self.collection = CollectionWorkload(self.world, self.promises)
        self.years: YearsWorkload | None = None
        if self.governance is not None and scenario.years.count:
            cluster, limit_s = self.governance.cluster, scenario.phases.converge_s
            self.years = YearsWorkload(cluster, scenario.years, self.promises, limit_s)
        self.revocations = PartialViewRevocations(self.world, self.promises, case.faults)
        questions = scenario.users.question_count
        self.reach = ReachWorkload(self.world, questions, self.promises) if questions else None
        self.scans = Scans(self.world, self.promises, case.faults)
        self.clones = Clones(self.world, self.promises, case.faults)
        idle_s = scenario.phases.idle_s
        self.healing = Healing(self.world, self.promises, idle_s) if idle_s else None
        self._loss = Loss(rate_ppm=int(scenario.world.loss * MILLION))
        self._second = 0
        self._active: dict[int, Fault] = {}
        self._fault_counts: dict[str, int] = {}

    def run(self, on_second: Callable[[int], None] = lambda _: None) -> Outcome:
        """Runs all phases."""
        began = time.process_time()
        converged_us = None
        try:
            is_long = self.agents or self.years or self.healing
            with self.world.inline_checks.installed(), young_only() if is_long else nullcontext():
                converged_us = self._run_phases(on_second)
        except StormError as storm:
            self.promises.stormed(self.world.nodes[storm.number], str(storm))
        return self._outcome(converged_us, time.process_time() - began)

    def _run_phases(self, on_second: Callable[[int], None]) -> int | None:
        """Runs the phases. Returns the time from healing to convergence, or None if that failed."""
        world, phases = self.world, self.case.scenario.phases
        if self._loss.rate_ppm:
            world.network.begin("always", self._loss, 0)
        self._start()
        for at_us, action in self._timeline():
            self._run_until(at_us)
            if self._should_stop():
                return None
            action()
        self._run_until((phases.warm_s + phases.inject_s) * SECOND_US)
        if self.durability is not None:
            self.durability.destroy_disks()
        self._heal()
        healed_us = world.now_us
        left = self._is_unsettled()
        while left and world.now_us < healed_us + phases.converge_s * SECOND_US:
            world.run(world.now_us + SECOND_US)
            self.meter.end_second()
            if self._should_stop():
                return None
            on_second(world.now_us)
            if world.now_us == healed_us + REVOKED_WITHIN_US:
                self.promises.expect_revocations()
            left = self._is_unsettled()
        self.meter.stop_traffic()
        converged_us = None if left else world.now_us - healed_us
        if self.years is not None and not left and not self.years.run():
            return None
        self.promises.conclude()
        if self.healing is not None:
            self.healing.conclude()
        self.revocations.conclude()
        self.scans.conclude()
        self.clones.conclude()
        if self.agents is not None:
            self.agents.conclude()
        if self.collection is not None:
            self.collection.conclude()
        for workload in self._workloads():
            workload.conclude()
        if self.healing is not None:
            self.healing.check_idle()
        return converged_us

    def _run_until(self, until_us: int) -> None:
        """Pauses at each whole second, to report progress and to measure the inject phase."""
        world, phases = self.world, self.case.scenario.phases
        while (self._second + 1) * SECOND_US <= until_us:
            self._second += 1
            world.run(self._second * SECOND_US)
            self._on_progress()
            self.meter.end_second()
            if self._second == phases.warm_s:
                self.meter.begin()
            elif self._second == phases.warm_s + phases.inject_s:
                self.meter.end()
        world.run(until_us)

    def _should_stop(self) -> bool:
        return any(each.promise in self._stop_at for each in self.promises.violations)

    def _workloads(self) -> list[GovernanceWorkload | DurabilityWorkload]:
        return [each for each in (self.governance, self.durability) if each is not None]

    def _is_unsettled(self) -> bool:
        if self.agents is not None and not self.agents.is_done:
            self.agents.tick()
            return True
        if any([self.scans.tick(), self.clones.tick(), self.revocations.tick()]):
            return True
        has_recovered = self.governance is None or self.governance.recover()
        is_healing = self.healing is not None and self.healing.tick()
        return is_healing or not has_recovered or bool(self.promises.unconverged())

    def _start(self) -> None:
        """Starts the nodes 100 ms apart. Each bootstraps from up to three running nodes."""
        stream = Stream(_key(self.case.seed), "bootstrap")
        absent = [fault.node for fault in self.case.faults if isinstance(fault, Absent)]
        scenario = self.case.scenario
        if isinstance(self.world, FleetWorld) and scenario.world.partial_cell_count:
            self.world.start_clusters()
            self._run_until(min(CLUSTER_FORMING_US, scenario.phases.warm_s * SECOND_US // 2))
            self.world.join_clusters()
            return
        if isinstance(self.world, FleetWorld):
            self.world.start_joined([x for x in self.world.nodes if x.number not in absent])
            return
        for node in self.world.nodes:
            self._run_until(node.number * START_GAP_US)
            if node.number not in absent:
                earlier = [other for other in self.world.nodes[: node.number] if other.is_up]
                known = [other.identity.endpoint for other in stream.sample(earlier, 3)]
                self.world.start(node, known)

    def _timeline(self) -> list[tuple[int, Callable[[], None]]]:
        """All scheduled faults and actions in time order. Ties are broken deterministically."""
        actions: list[tuple[int, int, int, Callable[[], None]]] = []
        for number, fault in enumerate(self.case.faults):
            actions.append((fault.at_us, 1, number, self._beginning(number, fault)))
            actions.append((fault.ends_us, 0, number, self._ending(number, fault)))
        for number, deed in enumerate(self.case.deeds):
            actions.append((deed.at_us, 2, number, self._doing(deed)))
        for workload in (
            self.governance,
            self.durability,
            self.agents,
            self.reach,
            self.revocations,
            self.scans,
            self.clones,
            self.collection,
        ):
            if workload is None:
                continue
            phases = self.case.scenario.phases
            span = phases.warm_s * SECOND_US, (phases.warm_s + phases.inject_s) * SECOND_US
            planned = enumerate(workload.actions(*span))
            actions += [(at_us, 3, number, act) for number, (at_us, act) in planned]
        return [(at_us, act) for at_us, _, _, act in sorted(actions, key=lambda each: each[:3])]

    def _beginning(self, number: int, fault: Fault) -> Callable[[], None]:
        def begin() -> None:
            self._active[number] = fault
            self._fault_counts[fault.name] = self._fault_counts.get(fault.name, 0) + 1
            fault.begin(self.world)
            self.promises.begun(fault)
            if fault.ends_us == fault.at_us:
                self._ending(number, fault)()

        return begin

    def _ending(self, number: int, fault: Fault) -> Callable[[], None]:
        def end() -> None:
            if self._active.pop(number, None) is not None:
                fault.end(self.world)
                self.promises.ended(fault)
                self.meter.recovery.fault_ended(fault)

        return end

    def _doing(self, deed: UserAction) -> Callable[[], None]:
        def do() -> None:
            node = self.world.nodes[deed.node]
            if not node.is_up or not node.may_author:
                self.world.note("deed at a node that is down")
                if isinstance(deed, Remember):
                    self.meter.missed_write(node, deed.namespace_at(node))
                return
            if isinstance(deed, RememberAsNewAgent):
                self.promises.truth.learn_agent(deed.agent(self.world, node), node)
            try:
                deed.do(self.world, node)
            except StoreError:
                self.world.note("deed met a torn record")
                return
            if isinstance(deed, Revoke):
                agent = self.world.nodes[deed.of].identity.agents[0]
                revocation = deed.revocation(self.world)
                self.promises.revoked(Inception(agent.record.inception), revocation)

        return do

    def _heal(self) -> None:
        for number, fault in list(self._active.items()):
            self._ending(number, fault)()
        for node in self.world.nodes:
            start_again(self.world, node)

    def _nodes_run(self) -> dict[str, int]:
        """What was run, if the scenario leaves nodes out."""
        nodes = self.world.nodes
        partial = {x.identity.record.record.cell for x in nodes if x.counterpart is not None}
        if not partial:
            return {}
        cells = {node.identity.record.record.cell for node in nodes}
        return {"nodes_run": len(nodes), "cells": len(cells), "whole_cells": len(cells - partial)}

    def _outcome(self, converged_us: int | None, cpu_s: float) -> Outcome:
        world = self.world
        for node in world.nodes:
            world.links.note_drops(node)
            note_rings(world, node)
        nodes_run = self._nodes_run()
        traffic = {} if nodes_run else world.network.traffic_table()  # it cannot be scaled up
        revoked = [fault.node for fault in self.case.faults if isinstance(fault, PartialView)]
        revoked += [deed.of for deed in self.case.deeds if isinstance(deed, Revoke)]
        return Outcome(
            scenario=self.case.scenario.name,
            seed=self.case.seed,
            digest=world.engine.digest(),
            violations=tuple(self.promises.violations),
            checked=dict(self.promises.checked),
            sometimes=dict(sorted(world.sometimes.items())),
            faults=dict(sorted(self._fault_counts.items())),
            event_count=world.engine.event_count,
            virtual_us=world.now_us,
            converged_us=converged_us,
            cpu_s=cpu_s,
            traffic={pair: row.bytes_count for pair, row in traffic.items()},
            years=tuple(self.years.years) if self.years else (),
            shape=shape_of(self.case.scenario) | nodes_run,
            level=self.case.scenario.world.level,
            measurements=self.meter.measurements(self.case.fault_spans(), converged_us, revoked),
        )


def topology_of(scenario: Scenario, seed: int) -> Topology:
    """The scenario's regions, clusters and latencies, without any nodes."""
    world = scenario.world
    config = TopologyConfig(
        regions=world.regions,
        cluster_count=world.clusters,
        zone_count=world.zones,
        cell_count=world.cells,
        one_way_us=default_one_way_us(len(world.regions)),
    )
    matrix = None
    if scenario.matrix_text:
        matrix = matrix_of_clusters(scenario.matrix_text, world.regions, world.clusters)
    return Topology(config, matrix)


def _federation_of(case: Case) -> Federation:
    settings = case.scenario.world
    largest_org = max(Counter(org_numbers(settings, _key(case.seed))).values())
    spare_count = SPARE_IDENTITY_COUNT + sum(isinstance(x, Replacement) for x in case.faults)
    return found(
        settings.orgs,
        f"{case.seed % FEDERATION_COUNT}",
        node_quota=max(NODE_QUOTA, largest_org + spare_count),
        holder_count=settings.root_holders,
    )


def _plan_of(case: Case, federation: Federation) -> Plan:
    settings, key = case.scenario.world, _key(case.seed)
    orgs = org_numbers(settings, key)
    nodes = [
        PlannedNode(
            number=number,
            org=federation.orgs[settings.orgs[orgs[number]]],
            region=settings.regions[place.region],
            place=place,
            is_issuer=number < len(settings.orgs),
            link_mbit_s=case.scenario.link_mbit_s_in(settings.regions[place.region]),
        )
        for number, place in enumerate(places(settings, key, topology_of(case.scenario, case.seed)))
    ]
    plan = Plan(nodes, case.faults, case.deeds)
    return with_whole_cells(plan, settings.whole_cells) if settings.partial_cell_count else plan


def _build(
    case: Case,
    federation: Federation,
    nodes: Sequence[PlannedNode],
    make: PeerFactory,
    journal: Journal | None,
) -> World:
    scenario, settings = case.scenario, case.scenario.world
    node = NodeConfig(network=settings.network)
    law = law_of(dict(scenario.residency))
    config = scenario.collection.applied_to(scenario.protocol.applied_to(peer_config(node)))
    config = with_small_dht(config) if settings.small_dht else config
    world = (FleetWorld if settings.level == "fleet" else World)(
        federation,
        topology_of(scenario, case.seed),
        _key(case.seed),
        config=shortened(config) if scenario.governance.voters else config,
        datagrams=datagram_config(node),
        law=law,
        make=make,
        journal=journal,
    )
    for planned in nodes:
        added = world.add(_identity_of(planned), planned.place)
        world.shaper.limit(added.number, planned.link_mbit_s)
        added.weight = planned.weight
        added.counterpart = planned.counterpart
        added.frame_cost_us = settings.frame_cost_us
        added.delta_cost_us = settings.delta_cost_us
    for number, counterpart, members in absent_neighbours(nodes):
        world.shaper.mirror(counterpart, members, onto=number)
    return world


def _identity_of(node: PlannedNode) -> Identity:
    number, place = node.number, node.place
    return Identity(
        org=node.org.name,
        name=node.name,
        region=node.region,
        record=node.org.node(
            node.name, NodePlace(node.region, f"zone-{place.zone}", place.cell_name)
        ),
        endpoint=Endpoint(f"10.{place.cluster}.{number >> 8}.{number & 255}", 7_000),
        agents=tuple(node.org.agent(f"agent-{each}") for each in (number, *node.carried)),
        is_issuer=node.is_issuer,
    )


def _choose_liars(case: Case, world: World) -> tuple[int, ...]:
    config, stream = case.scenario.liars, Stream(_key(case.seed), "liars")
    may = range(len(case.scenario.world.orgs), len(world.nodes))
    liars = sorted(stream.sample(may, config.count))
    kinds = config.kinds or tuple(lie for lie in LIES if lie not in ASKED_FOR)
    for number in liars:
        count = 1 + stream.below(min(3, len(kinds)))
        chosen = sorted(stream.sample(kinds, count))
        world.wraps[number] = wrap(world, chosen)
    return tuple(liars)


def run(
    case: Case,
    on_second: Callable[[int], None] = lambda _: None,
    on_progress: Progress = lambda: None,
) -> Outcome:
    """Runs and checks a case. `on_second` is called while simulated peers converge."""
    if case.scenario.clients.length:
        return _run_whole_nodes(case, on_progress)
    return Trial(case, on_progress=on_progress).run(on_second)


def _run_whole_nodes(case: Case, on_progress: Progress) -> Outcome:
    from ..nodes.captures.runner import run_captures
    from ..nodes.coordination.workers import run_workers
    from ..nodes.floods.runner import run_floods
    from ..nodes.relays.runner import run_relays
    from ..nodes.revocations.runner import run_revocations
    from ..nodes.runner import run_script  # late, because it loads the API and the indexes
    from ..nodes.sharing.runner import run_sharing
    from ..nodes.slow_links import run_links

    began = time.process_time()
    script = _reporting(case.script, on_progress)
    is_unattended = case.scenario.clients.unattended_days > 0
    if case.scenario.clients.coordinated:
        report = run_workers(case.seed, script)
    elif case.scenario.clients.revocations:
        report = run_revocations(case.seed, script)
    elif case.scenario.clients.captures:
        report = run_captures(case.seed, script)
    elif case.scenario.clients.floods:
        report = run_floods(case.seed, script)
    elif case.scenario.clients.relays:
        report = run_relays(case.seed, script)
    elif case.scenario.clients.slow_links:
        report = run_links(case.seed, script)
    elif is_sharing(case.script):
        report = run_sharing(case.seed, script)
    else:
        focus = focus_of(case.scenario.clients)
        default = focus.deployment if focus else None
        report = run_script(case.seed, script, is_unattended=is_unattended, default=default)
    return Outcome(
        scenario=case.scenario.name,
        seed=case.seed,
        digest=report.digest,
        violations=tuple(report.violations),
        checked={name: report.checked[name] for name in PROMISES},
        sometimes=dict(sorted(report.counts.items())),
        faults=dict(sorted(report.faults.items())),
        event_count=report.call_count,
        virtual_us=report.virtual_us,
        converged_us=report.converged_us,
        cpu_s=time.process_time() - began,
        traffic={},
        level="whole nodes",
        measurements=report.measurements,
    )


def _reporting(script: Iterable[Step], on_progress: Progress) -> Iterator[Step]:
    for step in script:
        yield step
        on_progress()
