"""Draws a seed's faults by swarm testing: any fault class may be off.

The scenario gives each class a probability. Each has its own random stream, so removing one does
not change the others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final, TypedDict

from hive.memory.deltas.delta import Kind
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.randomness import Stream
from hive.wire.version import OWN

from ...engine.link_faults import (
    Burst,
    Clog,
    Corrupt,
    Cut,
    Delay,
    Disturbance,
    Duplicate,
    Loss,
    Reorder,
    Throttle,
)
from ...engine.randomness import MILLION, exponential
from ...engine.topology import Topology
from ..world.workload import BURST_US, burst_write_count
from .catalogue import (
    Absent,
    BitFlip,
    ClockFault,
    Crash,
    Disk,
    Fault,
    Leaving,
    LyingDisk,
    NetworkFault,
    OtherBuild,
    OtherDisk,
    PartialView,
    Processor,
    SlowIngress,
    Surrounded,
    TornRecord,
    case_kind,
)
from .disk_faults import ClonedNode, DamagedEntries
from .rollback import StoreRollback, WriteAroundRollback


@dataclass(frozen=True, slots=True)
class FaultScope:
    """The nodes and the time span for which faults are drawn."""

    topology: Topology
    node_count: int
    from_us: int
    until_us: int
    orgs: tuple[int, ...] = ()
    """The index of each node's organisation."""


UP_MEAN_US: Final = 20 * SECOND_US
DOWN_MEAN_US: Final = 4 * SECOND_US
"""The mean uptime and downtime of a node under churn."""
LONG_US: Final = 45 * SECOND_US
"""Longer than freshness, a lease and the time to declare a node dead."""
WRITE_BURST: Final = "write burst"


class Span(TypedDict):
    """When a fault begins and how long it lasts."""

    at_us: int
    for_us: int


class FaultDraws:
    """The random draws for one fault class in one seed."""

    def __init__(self, seed: bytes, name: str, scope: FaultScope) -> None:
        self.name = name
        self.scope = scope
        self._stream = Stream(seed, "swarm", name.encode())

    def hits(self, rate_ppm: int) -> bool:
        """Returns True with the probability `rate_ppm`."""
        return self._stream.below(MILLION) < rate_ppm

    def between(self, low: int, high: int) -> int:
        """A uniform integer, both ends included."""
        return low + self._stream.below(high - low + 1)

    def span(self, low_s: int, high_s: int) -> Span:
        """Draws a start and a duration of `low_s` to `high_s`, clipped to the inject phase."""
        scope = self.scope
        at_us = self.between(scope.from_us, scope.until_us - 1)
        longest = max(1, min(high_s * SECOND_US, scope.until_us - at_us))
        shortest = min(low_s * SECOND_US, longest)
        return {"at_us": at_us, "for_us": self.between(shortest, longest)}

    def long_span(self) -> Span:
        """Draws a span of at least `LONG_US` and half the inject phase, or else the whole phase."""
        scope = self.scope
        phase_us = scope.until_us - scope.from_us
        for_us = self.between(min(max(LONG_US, phase_us // 2), phase_us), phase_us)
        # It ends when healing begins, so that the time limit for convergence counts from its end.
        return {"at_us": scope.until_us - for_us, "for_us": for_us}

    def session(self, mean_us: int) -> int:
        """Draws a heavy-tailed duration with this mean (Weibull, shape 1/2)."""
        root = exponential(self._stream.below(1 << 31), MILLION)
        return mean_us * root * root // (2 * MILLION * MILLION)

    def node(self) -> int:
        """A random node."""
        return self._stream.below(self.scope.node_count)

    def some(self, least: int, most: int) -> tuple[int, ...]:
        """Between `least` and `most` random nodes, sorted."""
        most = max(least, min(most, self.scope.node_count - 1))
        count = self.between(least, most)
        return tuple(sorted(self._stream.sample(range(self.scope.node_count), count)))

    def region(self) -> tuple[int, ...]:
        """The nodes of a random region."""
        return self.scope.topology.within(
            region=self.between(0, len(self.scope.topology.regions) - 1)
        )

    def failure_domain(self) -> tuple[int, ...]:
        """The nodes of a random region, cluster or organisation; none if that would be all."""
        node, topology, orgs = self.node(), self.scope.topology, self.scope.orgs
        nodes = (
            topology.within(region=topology.place(node).region),
            topology.within(cluster=topology.place(node).cluster),
            tuple(number for number, org in enumerate(orgs) if org == orgs[node]),
        )[self.between(0, 2)]
        return nodes if len(nodes) < self.scope.node_count else ()

    def others(self, ones: Sequence[int]) -> tuple[int, ...]:
        """All nodes except `ones`."""
        taken = frozenset(ones)
        return tuple(n for n in range(self.scope.node_count) if n not in taken)

    def network_fault(self, disturbance: Disturbance, low_s: int = 2, high_s: int = 30) -> Fault:
        """A network fault with this disturbance, at a random time."""
        return NetworkFault(name=self.name, disturbance=disturbance, **self.span(low_s, high_s))


Draw = Callable[[FaultDraws], Iterator[Fault]]


def _split(draws: FaultDraws, ones: tuple[int, ...], is_mutual: bool = True) -> Iterator[Fault]:
    others = draws.others(ones)
    if ones and others:
        yield draws.network_fault(
            Cut(sources=ones, destinations=others, is_mutual=is_mutual), 3, 40
        )


def _partition(draws: FaultDraws) -> Iterator[Fault]:
    return _split(draws, draws.some(1, draws.scope.node_count // 2))


def _one_way(draws: FaultDraws) -> Iterator[Fault]:
    return _split(draws, draws.some(1, draws.scope.node_count // 2), is_mutual=False)


def _isolated(draws: FaultDraws) -> Iterator[Fault]:
    return _split(draws, (draws.node(),))


def _region_cut(draws: FaultDraws) -> Iterator[Fault]:
    return _split(draws, draws.region())


def _long_partition(draws: FaultDraws) -> Iterator[Fault]:
    """Cuts off a failure domain, or half of the nodes. Sometimes a second cut crosses the first."""
    half = draws.scope.node_count // 2
    for _ in range(2 if draws.hits(MILLION // 6) else 1):
        ones = draws.failure_domain() or draws.some(half, half)
        if ones:
            cut = Cut(sources=ones, destinations=draws.others(ones))
            yield NetworkFault(name=draws.name, disturbance=cut, **draws.long_span())


def _long_outage(draws: FaultDraws) -> Iterator[Fault]:
    span = draws.long_span()
    for node in draws.failure_domain() or draws.some(1, draws.scope.node_count // 3):
        yield Crash(name=draws.name, node=node, **span)


def _overload(draws: FaultDraws) -> Iterator[Fault]:
    """Some nodes handle fewer events than they get, so their queues grow.

    Usually the first node is among them, because it is an issuer and a voter.
    """
    nodes = draws.some(1, draws.scope.node_count // 4)
    for node in dict.fromkeys((0, *nodes[1:]) if draws.hits(2 * MILLION // 3) else nodes):
        cost_us = draws.between(100, 1_000) * MILLISECOND_US
        yield Processor(name=draws.name, node=node, cost_us=cost_us, **draws.long_span())


def _write_burst(draws: FaultDraws) -> Iterator[Fault]:
    """Some or all nodes need two to eight times as long for a burst of writes as it lasts.

    The case adds the writes. They come early, before long faults make the nodes refuse them.
    """
    scope = draws.scope
    at_us = draws.between(scope.from_us, scope.from_us + (scope.until_us - scope.from_us) // 8)
    is_all = draws.hits(MILLION // 2)
    for node in range(scope.node_count) if is_all else draws.some(1, scope.node_count // 3):
        yield SlowIngress(
            name=draws.name,
            node=node,
            at_us=at_us,
            for_us=min(12 * BURST_US, scope.until_us - at_us),
            frame_cost_us=draws.between(1, 10) * MILLISECOND_US,
            delta_cost_us=draws.between(2, 8) * BURST_US // burst_write_count(scope.node_count),
        )


def _full_restart(draws: FaultDraws) -> Iterator[Fault]:
    """All nodes lose power together, and have slow CPUs from their start until healing.

    The first node, which is an issuer and a voter, returns last.
    """
    scope = draws.scope
    span_us = min(draws.between(10, 40) * SECOND_US, scope.until_us - scope.from_us)
    at_us = scope.until_us - span_us
    cost_us = draws.between(1, 30) * MILLISECOND_US
    for node in range(scope.node_count):
        low_us, high_us = (span_us // 8, span_us // 4) if node else (span_us // 2, span_us)
        yield Crash(name=draws.name, node=node, at_us=at_us, for_us=draws.between(low_us, high_us))
        yield Processor(name=draws.name, node=node, at_us=at_us, for_us=span_us, cost_us=cost_us)


def _partial(draws: FaultDraws) -> Iterator[Fault]:
    """Cuts the link between two nodes. All other nodes can still reach both."""
    one, other = draws.node(), draws.node()
    if one != other:
        yield draws.network_fault(Cut(sources=(one,), destinations=(other,)), 3, 40)


def _flapping(draws: FaultDraws) -> Iterator[Fault]:
    ones, period_us = draws.some(1, 2), draws.between(1, 4) * SECOND_US
    begin = draws.span(1, 1)["at_us"]
    cut = Cut(sources=ones, destinations=draws.others(ones))
    for turn in range(draws.between(2, 6)):
        at_us = begin + 2 * turn * period_us
        if at_us < draws.scope.until_us:
            yield NetworkFault(name=draws.name, at_us=at_us, for_us=period_us, disturbance=cut)


def _everywhere(make: Callable[[FaultDraws], Disturbance]) -> Draw:
    def draw(draws: FaultDraws) -> Iterator[Fault]:
        yield draws.network_fault(make(draws), 5, 60)

    return draw


def _from_some(make: Callable[[FaultDraws, tuple[int, ...]], Disturbance]) -> Draw:
    def draw(draws: FaultDraws) -> Iterator[Fault]:
        yield draws.network_fault(make(draws, draws.some(1, 3)))

    return draw


def _each_of_some(make: Callable[[FaultDraws, int], Fault], most: int = 2) -> Draw:
    def draw(draws: FaultDraws) -> Iterator[Fault]:
        for node in draws.some(1, most):
            yield make(draws, node)

    return draw


def _crash(draws: FaultDraws, node: int) -> Fault:
    return Crash(name=draws.name, node=node, survivors=draws.between(0, 2), **draws.span(1, 20))


def _lost_tail(draws: FaultDraws, node: int) -> Fault:
    """A crash during a write, which is lost."""
    return Crash(name=draws.name, node=node, at_write=True, **draws.span(1, 8))


def _torn(draws: FaultDraws, node: int) -> Fault:
    """A crash during a write, which reaches the disk but is not acknowledged."""
    return Crash(name=draws.name, node=node, survivors=1, at_write=True, **draws.span(1, 8))


def _rolling(draws: FaultDraws) -> Iterator[Fault]:
    begin, gap_us = draws.span(1, 1)["at_us"], draws.between(500, 3_000) * MILLISECOND_US
    for turn in range(draws.scope.node_count):
        at_us = begin + turn * gap_us
        if at_us < draws.scope.until_us:
            yield Crash(name=draws.name, at_us=at_us, for_us=gap_us // 2, node=turn)


def _region_outage(draws: FaultDraws) -> Iterator[Fault]:
    span, nodes = draws.span(3, 30), draws.region()
    if len(nodes) < draws.scope.node_count:
        for node in nodes:
            yield Crash(name=draws.name, node=node, **span)


def _mass_leave(draws: FaultDraws) -> Iterator[Fault]:
    span = draws.span(3, 20)
    for node in draws.some(1, draws.scope.node_count // 2):
        yield Leaving(name=draws.name, node=node, **span)


def _flash_crowd(draws: FaultDraws) -> Iterator[Fault]:
    """Half of the nodes join for the first time at the same moment."""
    come_us = draws.between(draws.scope.from_us, draws.scope.until_us)
    half = draws.scope.node_count // 2
    for node in draws.some(half, half):
        yield Absent(name=draws.name, at_us=0, for_us=come_us, node=node)


def _churn(draws: FaultDraws) -> Iterator[Fault]:
    """Heavy-tailed sessions: most are short, and some outlast the run."""
    for node in draws.some(1, draws.scope.node_count // 2):
        at_us = draws.scope.from_us
        while True:
            at_us += max(SECOND_US // 2, draws.session(UP_MEAN_US))
            down_us = max(SECOND_US // 2, draws.session(DOWN_MEAN_US))
            if at_us + down_us >= draws.scope.until_us:
                break
            yield Crash(name=draws.name, at_us=at_us, for_us=down_us, node=node)
            at_us += down_us


def _bit_flip(draws: FaultDraws, node: int) -> Fault:
    number, at = draws.between(0, 1_000), draws.between(0, 1_000)
    return BitFlip(
        name=draws.name, node=node, number=number, at=at, at_us=draws.span(1, 1)["at_us"]
    )


def _torn_record(draws: FaultDraws, node: int) -> Fault:
    return TornRecord(
        name=draws.name, node=node, number=draws.between(0, 1_000), **draws.span(5, 30)
    )


def _other_build(floor: int, newest: int) -> Callable[[FaultDraws, int], Fault]:
    return lambda draws, node: OtherBuild(
        name=draws.name, node=node, floor=floor, newest=newest, **draws.span(2, 30)
    )


def _surrounded(draws: FaultDraws) -> Iterator[Fault]:
    yield Surrounded(name=draws.name, node=draws.node(), **draws.span(20, 90))


def _partial_view(draws: FaultDraws) -> Iterator[Fault]:
    """Isolates an issuer, which then revokes an agent whose latest writes it has missed.

    It starts in the first half of the inject phase, so that there are still writes to miss.
    """
    scope = draws.scope
    at_us = draws.between(scope.from_us, (scope.from_us + scope.until_us) // 2)
    for_us = draws.between((scope.until_us - at_us) // 2, scope.until_us - at_us)
    after_us = for_us if draws.hits(MILLION // 2) else draws.between(0, for_us)
    node = draws.between(scope.node_count // 2, scope.node_count - 1)
    yield PartialView(
        name=draws.name, at_us=at_us, for_us=for_us, node=node, revokes_after_us=after_us
    )


def _damaged(draws: FaultDraws, node: int) -> Fault:
    number, count = draws.between(0, 1_000), draws.between(1, 6)
    return DamagedEntries(
        name=draws.name, node=node, number=number, count=count, **draws.span(1, 2)
    )


def _cloned(draws: FaultDraws) -> Iterator[Fault]:
    """Clones a node from the upper half of the node numbers, because none of those is an issuer."""
    count = draws.scope.node_count
    node, depth = draws.between(count // 2, count - 1), draws.between(1, 2)
    is_revoked = draws.hits(2 * MILLION // 3)
    yield ClonedNode(
        name=draws.name, node=node, depth=depth, is_revoked=is_revoked, **draws.span(2, 5)
    )


def _stale(draws: FaultDraws, node: int) -> Fault:
    return OtherDisk(
        name=draws.name, node=node, share_ppm=draws.between(0, MILLION), **draws.span(1, 10)
    )


def _empty(draws: FaultDraws, node: int) -> Fault:
    return OtherDisk(name=draws.name, node=node, **draws.span(1, 10))


def _foreign(draws: FaultDraws, node: int) -> Fault:
    return OtherDisk(name=draws.name, node=node, of=draws.node(), **draws.span(1, 10))


def _rollbacks(draws: FaultDraws) -> Iterator[Fault]:
    """Rolls one node back once or twice.

    It writes both after the snapshot and after the rollback. Usually only one other node receives
    the first writes, and that node is partitioned while the second ones are made.
    """
    node, scope = draws.node(), draws.scope
    kinds = (Kind.MEMORY, Kind.MEMORY, Kind.MEMORY, Kind.LINK, Kind.SUPERSEDE, Kind.FORGET)
    for _ in range(draws.between(1, 2)):
        third_us = (scope.until_us - scope.from_us) // 3
        at_us = scope.from_us + draws.between(0, third_us)
        for_us = draws.between(third_us // 4, third_us)
        yield StoreRollback(name=draws.name, node=node, at_us=at_us, for_us=for_us)
        for start_us in (at_us, at_us + for_us) * draws.between(2, 6):
            yield WriteAroundRollback(
                name=draws.name,
                node=node,
                at_us=start_us + draws.between(1, for_us - 1),
                delta_kind=int(kinds[draws.between(0, len(kinds) - 1)]),
                is_common=draws.hits(700_000),
            )
        witness = draws.node()
        if witness != node and draws.hits(900_000):
            rest = draws.others((node, witness))
            for ones, others, start_us, span_us in (
                ((node, witness), rest, at_us, for_us),
                ((witness,), (node, *rest), at_us + for_us, third_us),
            ):
                cut = Cut(sources=ones, destinations=others)
                yield NetworkFault(name=draws.name, at_us=start_us, for_us=span_us, disturbance=cut)


DRAWS: Final[dict[str, Draw]] = {
    "partition": _partition,
    "one-way partition": _one_way,
    "partial partition": _partial,
    "isolated node": _isolated,
    "region cut": _region_cut,
    "flapping link": _flapping,
    "loss": _everywhere(lambda draws: Loss(rate_ppm=draws.between(1_000, 200_000))),
    "bursts": _everywhere(
        lambda draws: Burst(
            enter_ppm=draws.between(1_000, 20_000),
            leave_ppm=draws.between(50_000, 300_000),
            rate_ppm=draws.between(300_000, MILLION),
        )
    ),
    "duplication": _everywhere(
        lambda draws: Duplicate(rate_ppm=draws.between(1_000, 300_000), delay_us=50_000)
    ),
    "late replay": _everywhere(
        lambda draws: Duplicate(rate_ppm=draws.between(1_000, 50_000), delay_us=20 * SECOND_US)
    ),
    "reordering": _everywhere(
        lambda draws: Reorder(
            rate_ppm=draws.between(10_000, 300_000), delay_us=draws.between(1, 10**6)
        )
    ),
    "corruption": _everywhere(lambda draws: Corrupt(rate_ppm=draws.between(100, 20_000))),
    "clog": _from_some(lambda draws, ones: Clog(sources=ones)),
    "delay": _from_some(
        lambda draws, ones: Delay(
            sources=ones, delay_us=draws.between(0, 500_000), spread_us=draws.between(1, 300_000)
        )
    ),
    "throttle": _from_some(
        lambda draws, ones: Throttle(sources=ones, bytes_per_second=draws.between(2_000, 200_000))
    ),
    "crash": _each_of_some(_crash),
    "lost tail": _each_of_some(_lost_tail),
    "torn batch": _each_of_some(_torn),
    "rolling restart": _rolling,
    "region outage": _region_outage,
    "mass leave": _mass_leave,
    "flash crowd": _flash_crowd,
    "churn": _churn,
    "full disk": _each_of_some(
        lambda draws, node: Disk(name=draws.name, node=node, is_full=True, **draws.span(1, 20))
    ),
    "failing disk": _each_of_some(
        lambda draws, node: Disk(name=draws.name, node=node, is_failing=True, **draws.span(1, 10))
    ),
    "slow disk": _each_of_some(
        lambda draws, node: Disk(
            name=draws.name, node=node, slowness=draws.between(10, 2_000), **draws.span(1, 30)
        )
    ),
    "stale disk": _each_of_some(_stale, 1),
    "store rollback": _rollbacks,
    "cloned node": _cloned,
    "damaged entries": _each_of_some(_damaged),
    "empty disk": _each_of_some(_empty, 1),
    "foreign disk": _each_of_some(_foreign, 1),
    "lying disk": _each_of_some(
        lambda draws, node: LyingDisk(name=draws.name, node=node, **draws.span(1, 20)), 1
    ),
    "bit flip": _each_of_some(_bit_flip),
    "torn record": _each_of_some(_torn_record, 1),
    "newer build": _each_of_some(_other_build(OWN.floor, OWN.newest + 1), 3),
    "older build": _each_of_some(_other_build(OWN.floor - 1, OWN.floor - 1), 1),
    "surrounded node": _surrounded,
    "partial-view revocation": _partial_view,
    "clock skew": _each_of_some(
        lambda draws, node: ClockFault(
            name=draws.name,
            node=node,
            jump_us=draws.between(-4_000, 4_000) * 1_000,
            **draws.span(5, 60),
        )
    ),
    "clock drift": _each_of_some(
        lambda draws, node: ClockFault(
            name=draws.name,
            node=node,
            drift_ppm=draws.between(-20_000, 20_000),
            **draws.span(5, 60),
        )
    ),
    "clock jump": _each_of_some(
        lambda draws, node: ClockFault(
            name=draws.name,
            node=node,
            jump_us=draws.between(-90, 90) * SECOND_US,
            **draws.span(1, 10),
        )
    ),
    "pause": _each_of_some(
        lambda draws, node: Processor(
            name=draws.name, node=node, is_pause=True, **draws.span(1, 10)
        )
    ),
    "slow node": _each_of_some(
        lambda draws, node: Processor(
            name=draws.name, node=node, cost_us=draws.between(1_000, 20_000), **draws.span(2, 30)
        )
    ),
    "starved subset": _each_of_some(
        lambda draws, node: Processor(
            name=draws.name, node=node, cost_us=draws.between(30_000, 80_000), **draws.span(1, 5)
        ),
        4,
    ),
    "long partition": _long_partition,
    "long outage": _long_outage,
    "overload": _overload,
    "full restart": _full_restart,
    WRITE_BURST: _write_burst,
}
"""Every fault class, by its name in scenarios and reports."""


def draw_faults(seed: bytes, chances_ppm: dict[str, int], scope: FaultScope) -> tuple[Fault, ...]:
    """Draws a seed's faults, in time order. `chances_ppm` has the probability of each class."""
    found: list[Fault] = []
    for name, chance_ppm in chances_ppm.items():
        draws = FaultDraws(seed, name, scope)
        if draws.hits(chance_ppm):
            found += DRAWS[name](draws)
    return tuple(sorted(found, key=_order))


def _order(fault: Fault) -> tuple[int, str, str, str]:
    return fault.at_us, fault.name, case_kind(type(fault)), repr(fault)
