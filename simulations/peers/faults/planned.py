"""The `[[events]]` of a scenario: faults with a time and a duration, or with a rate."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from hive.errors import ConfigError
from hive.wire.clock import HOUR_US, MILLISECOND_US, SECOND_US
from hive.wire.randomness import Stream

from ...engine.link_faults import Cut, Delay, Disturbance, Loss
from ...engine.randomness import MILLION
from .catalogue import Crash, Fault, NetworkFault, Revocation
from .replacement import Replacement
from .swarm import FaultScope, Span

EVENT_FAULTS: Final = ("outage", "partition", "loss", "delay", "replacement", "revocation")
PER_HOUR_MAX: Final = 3_600


@dataclass(frozen=True, slots=True, kw_only=True)
class PlannedEvent:
    """One entry of `[[events]]`. The template explains the keys."""

    fault: str = ""
    region: str = ""
    org: str = ""
    share: float = 1.0
    at_s: int = 0
    for_s: int = 0
    per_hour: float = 0.0
    loss: float = 0.0
    delay_ms: int = 0

    def __post_init__(self) -> None:
        if self.fault not in EVENT_FAULTS:
            raise ConfigError(f"fault must be one of: {', '.join(EVENT_FAULTS)}")
        for key in ("at_s", "for_s", "delay_ms"):
            if getattr(self, key) < 0:
                raise ConfigError(f"{key} must not be negative")
        for key, high in (("share", 1), ("loss", 1), ("per_hour", PER_HOUR_MAX)):
            if not 0 <= getattr(self, key) <= high:
                raise ConfigError(f"{key} must be between 0 and {high}", hint="5% is 0.05")
        for key, fault in (("loss", "loss"), ("delay_ms", "delay")):
            if getattr(self, key) and self.fault != fault:
                raise ConfigError(f'{key} applies only to fault = "{fault}"')
            if not getattr(self, key) and self.fault == fault:
                raise ConfigError(f'fault "{fault}" needs {key} above 0')
        if self.for_s and self.fault == "revocation":
            raise ConfigError("a revocation is permanent, so it takes no for_s")
        is_everywhere = not (self.region or self.org or self.per_hour or self.share < 1)
        if is_everywhere and self.fault in ("partition", "replacement", "revocation"):
            raise ConfigError(
                f'fault "{self.fault}" needs a region, an org, a share or per_hour above 0',
                hint="share = 0 turns an event off",
            )


def planned_faults(
    seed: bytes, events: Sequence[PlannedEvent], scope: FaultScope, orgs: Sequence[str]
) -> Iterator[Fault]:
    """The faults of the events. Raises `ConfigError` if an event matches no node."""
    for number, event in enumerate(events, 1):
        nodes = _matching(event, scope, orgs)
        if not nodes:
            hint = "nodes are assigned to organisations and regions in turn"
            raise ConfigError(f"event {number} ({event.fault}) matches no node", hint=hint)
        if not event.share:
            continue
        stream = Stream(seed, f"event {number}")
        nodes = sorted(stream.sample(nodes, _selected_count(event, nodes)))
        from_us = scope.from_us + event.at_s * SECOND_US
        if not event.per_hour:
            yield from _faults(event, tuple(nodes), from_us, scope)
            continue
        # Even spacing from a random start gives each seed the stated rate, to within one fault.
        count_ppm = max(1, round(event.per_hour * len(nodes) * MILLION))
        gap_us = HOUR_US * MILLION // count_ppm
        first_us = from_us + gap_us * stream.below(MILLION) // MILLION
        for at_us in range(first_us, scope.until_us, gap_us):
            yield from _faults(event, (nodes[stream.below(len(nodes))],), at_us, scope)


def expected_count(event: PlannedEvent, scope: FaultScope, orgs: Sequence[str]) -> float:
    """The mean number of faults in one run, for an event with a rate."""
    hours = (scope.until_us - scope.from_us - event.at_s * SECOND_US) / HOUR_US
    return event.per_hour * hours * _selected_count(event, _matching(event, scope, orgs))


def _selected_count(event: PlannedEvent, nodes: Sequence[int]) -> int:
    return max(1, round(event.share * len(nodes))) if event.share and nodes else 0


def _matching(event: PlannedEvent, scope: FaultScope, orgs: Sequence[str]) -> list[int]:
    topology = scope.topology
    return [
        node
        for node in range(scope.node_count)
        if event.region in ("", topology.regions[topology.place(node).region])
        if event.org in ("", orgs[scope.orgs[node]])
    ]


def _faults(
    event: PlannedEvent, nodes: tuple[int, ...], at_us: int, scope: FaultScope
) -> Iterator[Fault]:
    name, target = event.fault, " in ".join(filter(None, (event.org, event.region)))
    if name == "revocation":
        yield from (Revocation(name=name, target=target, node=x, at_us=at_us) for x in nodes)
        return
    left_us = scope.until_us - at_us
    for_us = min(event.for_s * SECOND_US, left_us) or (0 if name == "replacement" else left_us)
    span = Span(at_us=at_us, for_us=for_us)
    if name in ("outage", "replacement"):
        kind = Crash if name == "outage" else Replacement
        yield from (kind(name=name, target=target, node=node, **span) for node in nodes)
        return
    for disturbance in _disturbances(event, nodes, scope.node_count):
        yield NetworkFault(name=name, target=target, disturbance=disturbance, **span)


def _disturbances(
    event: PlannedEvent, nodes: tuple[int, ...], node_count: int
) -> Iterator[Disturbance]:
    """Loss and delay apply once to each packet from or to one of the nodes."""
    others = tuple(sorted(set(range(node_count)).difference(nodes)))
    if event.fault == "partition":
        if not others:
            raise ConfigError("a partition needs nodes on both sides", hint="select fewer nodes")
        yield Cut(sources=nodes, destinations=others)
        return
    directions: list[tuple[tuple[int, ...], tuple[int, ...]]] = [(nodes, ())]
    if others:
        directions.append((others, nodes))
    for sources, destinations in directions:
        if event.fault == "loss":
            rate_ppm = round(event.loss * MILLION)
            yield Loss(sources=sources, destinations=destinations, rate_ppm=rate_ppm)
        else:
            delay_us = event.delay_ms * MILLISECOND_US
            yield Delay(sources=sources, destinations=destinations, delay_us=delay_us, spread_us=0)
