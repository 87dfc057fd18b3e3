"""Finds settings that are valid, but make a run measure the wrong thing."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from hive.wire.clock import MILLISECOND_US, SECOND_US

from ..engine.latency_matrix import parse_round_trips
from ..engine.topology import LOOKAHEAD_US
from ..peers.faults.planned import expected_count
from .scenario import NODE_COUNT_MAX, PhaseConfig, Scenario
from .trial import START_GAP_US, fault_scope

RARE_COUNT: Final = 0.5
"""Below this mean number of faults in a run, most seeds have none."""


def warnings_of(scenario: Scenario) -> Iterator[str]:
    """Each warning names its remedy."""
    if scenario.shape.nodes_max:
        return  # each seed draws its own size and warm_s
    if scenario.world.level == "peers" and scenario.world.nodes > NODE_COUNT_MAX:
        return  # the run will be refused
    yield from _late_starts(scenario)
    yield from _matrix_in_seconds(scenario)
    yield from _rare_events(scenario)


def _late_starts(scenario: Scenario) -> Iterator[str]:
    world = scenario.world
    starting_s = world.nodes * START_GAP_US // SECOND_US
    if world.level == "peers" and starting_s >= scenario.phases.warm_s:
        yield (
            f"{world.nodes} nodes take {starting_s} s to start, so the figures include their "
            f"joining; set phases.warm_s to at least {starting_s + PhaseConfig().warm_s}"
        )


def _matrix_in_seconds(scenario: Scenario) -> Iterator[str]:
    if not scenario.matrix_text:
        return
    longest_us = max(map(max, parse_round_trips(scenario.matrix_text).rows_us))
    if longest_us < 2 * LOOKAHEAD_US:
        yield (
            f"the longest round trip in the matrix is {longest_us / MILLISECOND_US:g} ms, which is "
            "below the simulator's minimum; if its values are seconds, convert them to ms"
        )


def _rare_events(scenario: Scenario) -> Iterator[str]:
    for number, event in enumerate(scenario.events, 1):
        if not event.per_hour:
            continue
        count = expected_count(event, fault_scope(scenario, 0), scenario.world.orgs)
        if 0 < count < RARE_COUNT:
            yield (
                f"event {number} ({event.fault}) happens in only about 1 of {1 / count:,.0f} "
                "seeds; raise its per_hour, or phases.inject_s"
            )
