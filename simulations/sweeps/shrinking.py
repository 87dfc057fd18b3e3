"""Shrinks a failing case by delta debugging.

It removes faults, and then reduces peers, user actions and durations. The time limit for
convergence is kept if convergence is what failed. From a script for whole nodes, it removes steps
and then options.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final, TypeVar

from hive.batches import batched
from hive.errors import ConfigError, StateError
from hive.wire.clock import SECOND_US

from ..nodes.script import without
from ..peers.faults.catalogue import Fault, NetworkFault
from ..peers.world.case_fields import nodes_of
from .shapes import first_nodes
from .trial import Case, Outcome, run

T = TypeVar("T")

SECONDS_MAX: Final = 60
NEED_CONVERGENCE: Final = ("P4", "P5", "P9", "M1", "H1")
"""Guarantees that depend on convergence. Any run violates them if that phase is too short."""


@dataclass(frozen=True, slots=True)
class Shrunk:
    """A shrunk case, with its outcome, its violated guarantee and the number of runs needed.

    `is_whole` is False if the search was interrupted.
    """

    case: Case
    outcome: Outcome
    promise: str
    run_count: int
    is_whole: bool = True


class Shrinker:
    """Shrinks one case within a limit of CPU time."""

    def __init__(
        self,
        case: Case,
        *,
        seconds_max: float = SECONDS_MAX,
        judge: Callable[[Case], Outcome] = run,
        on_run: Callable[[Case], None] = lambda _: None,
    ) -> None:
        self._judge = judge
        self._on_run = on_run
        self._until = time.process_time() + seconds_max
        self.run_count = 0
        self.case = case
        self.outcome = self._run(case)
        if not self.outcome.violations:
            raise StateError(
                "the case violates no guarantee",
                hint="check that this version of hive wrote the case",
            )
        self.promise = self.outcome.violations[0].promise

    def shrink(self) -> Shrunk:
        """Returns the smallest failing case found. An interrupt ends the search and keeps it."""
        is_whole = True
        try:
            self._search()
        except KeyboardInterrupt:
            is_whole = False
        return Shrunk(self.case, self.outcome, self.promise, self.run_count, is_whole)

    def _search(self) -> None:
        if self.case.scenario.years.count:  # it has no faults, and each of its nodes has a role
            return
        if self.case.scenario.clients.length:
            self._script()
            return
        self._list(lambda case: case.faults, lambda case, kept: replace(case, faults=kept))
        self._peers()
        self._list(lambda case: case.deeds, lambda case, kept: replace(case, deeds=kept))
        self._horizon()
        for number in range(len(self.case.faults)):
            self._shorten(number)

    def _run(self, case: Case) -> Outcome:
        self.run_count += 1
        self._on_run(case)
        return self._judge(case)

    def _try(self, case: Case) -> bool:
        if time.process_time() > self._until:
            return False
        try:
            outcome = self._run(case)
        except ConfigError:  # with `whole_cells`, a part of a region's outage cannot be run
            return False
        if self.promise not in [violation.promise for violation in outcome.violations]:
            return False
        if case.scenario.clients.length and _failed_check(outcome) != _failed_check(self.outcome):
            return False
        self.case, self.outcome = case, outcome
        return True

    def _script(self) -> None:
        """Removes steps from a whole-node script, last first, because later steps need earlier
        ones.

        A run is expensive, so each chunk size gets only one pass.
        """
        ran = self.outcome.sometimes.get("steps", 0)
        self.case = replace(self.case, script=self.case.script[:ran])
        size = len(self.case.script)
        while size > 1:
            size = -(-size // 3)
            self._remove_steps(size)
        for at, step in enumerate(self.case.script):
            for name in step.optional:
                steps = list(self.case.script)
                kept = {key: value for key, value in steps[at].options.items() if key != name}
                steps[at] = replace(step, options=kept)
                self._try(replace(self.case, script=tuple(steps)))
        self._remove_steps(1)

    def _remove_steps(self, size: int) -> None:
        for end in range(len(self.case.script), 0, -size):
            removed = self.case.script[max(0, end - size) : end]
            self._try(replace(self.case, script=without(self.case.script, removed)))

    def _list(
        self,
        items_of: Callable[[Case], tuple[T, ...]],
        with_items: Callable[[Case, tuple[T, ...]], Case],
    ) -> None:
        """Delta debugging: removes ever smaller chunks for as long as the violation remains."""
        parts = 1
        while items := items_of(self.case):
            parts = min(parts, len(items))
            for chunk in _chunks(items, parts):
                kept = tuple(item for item in items if not any(item is c for c in chunk))
                if self._try(with_items(self.case, kept)):
                    parts = max(1, parts - 1)
                    break
            else:
                if parts >= len(items):
                    return
                parts *= 2

    def _peers(self) -> None:
        """Finds the fewest nodes that still fail, by binary search down to one per organisation."""
        world = self.case.scenario.world
        few, many = max(len(world.orgs), self.case.scenario.governance.voters), world.nodes
        while few < many:
            count = (few + many) // 2
            if self._try(_with_peers(self.case, count)):
                many = count
            else:
                few = count + 1

    def _horizon(self) -> None:
        """Ends the inject phase just after the violation, and then tries to halve it."""
        phases = self.case.scenario.phases
        broken_us = next(v.at_us for v in self.outcome.violations if v.promise == self.promise)
        inject_s = broken_us // SECOND_US - phases.warm_s + 1
        if 1 <= inject_s < phases.inject_s:
            converge_s = phases.converge_s if self.promise in NEED_CONVERGENCE else 1
            self._try(_until(self.case, inject_s, converge_s))
        while (inject_s := self.case.scenario.phases.inject_s // 2) >= 1:
            if not self._try(_until(self.case, inject_s)):
                return

    def _shorten(self, number: int) -> None:
        """Halves a fault's duration while the case still fails, down to half a second."""
        while True:
            faults = list(self.case.faults)
            shorter: Fault = replace(faults[number], for_us=faults[number].for_us // 2)
            if shorter.for_us < 500_000:
                return
            faults[number] = shorter
            if not self._try(replace(self.case, faults=tuple(faults))):
                return


def _failed_check(outcome: Outcome) -> str:
    """A whole-node run ends at its first violation, whose text starts with the check's name."""
    return outcome.violations[0].text.partition(":")[0]


def _with_peers(case: Case, count: int) -> Case:
    """The case with only its first `count` nodes, and no faults or actions of the others."""
    scenario = case.scenario
    liars = min(scenario.liars.count, count - len(scenario.world.orgs))
    return replace(
        case,
        scenario=replace(
            scenario,
            world=first_nodes(scenario.world, count),
            liars=replace(scenario.liars, count=liars),
        ),
        faults=tuple(fault for each in case.faults if (fault := _among(each, count)) is not None),
        deeds=tuple(deed for deed in case.deeds if max(nodes_of(deed), default=0) < count),
    )


def _among(fault: Fault, count: int) -> Fault | None:
    if not isinstance(fault, NetworkFault):
        return fault if max(nodes_of(fault), default=0) < count else None
    ends = (fault.disturbance.sources, fault.disturbance.destinations)
    kept = [tuple(node for node in end if node < count) for end in ends]
    if any(before and not after for before, after in zip(ends, kept, strict=True)):
        return None
    sources, destinations = kept
    disturbance = replace(fault.disturbance, sources=sources, destinations=destinations)
    return replace(fault, disturbance=disturbance)


def _until(case: Case, inject_s: int, converge_s: int | None = None) -> Case:
    """The case with a shorter inject phase. Later faults and actions are dropped or clipped."""
    phases = case.scenario.phases
    end_us = (phases.warm_s + inject_s) * SECOND_US
    shorter = replace(phases, inject_s=inject_s, converge_s=converge_s or phases.converge_s)
    return replace(
        case,
        scenario=replace(case.scenario, phases=shorter, events=()),  # `faults` has the events
        faults=tuple(
            replace(fault, for_us=min(fault.for_us, end_us - fault.at_us))
            for fault in case.faults
            if fault.at_us < end_us
        ),
        deeds=tuple(deed for deed in case.deeds if deed.at_us < end_us),
    )


def _chunks[T](items: Sequence[T], parts: int) -> list[Sequence[T]]:
    size = -(-len(items) // parts)
    return list(batched(items, size))
