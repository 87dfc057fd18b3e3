"""One function per study, each returning the figures and curves of one seed.

Times are virtual, except `cpu_s`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from hive import system
from hive.protocol.settings.membership import SwimConfig
from hive.wire.clock import SECOND_US

from ...engine import calibration
from ...engine.link_faults import Cut
from ...engine.randomness import MILLION, Draws
from ...engine.runs.figures import values_of
from ...engine.runs.statistics import Curve, Quantiles
from ...engine.topology import Topology
from ...peers.components.gossip import INGRESS_US, GossipWorld
from ...peers.components.gossip_figures import copies_between, federation, one_region, warm
from ...peers.components.lookups import LookupWorld, LookupWorldConfig
from ...peers.components.membership import CellWorld, CellWorldConfig
from ...peers.components.membership_figures import SETTLE_US
from ...peers.faults.catalogue import NetworkFault
from ..scenario import load, with_settings
from ..timeline import Timeline
from ..trial import Case, case_of

Settings = Mapping[str, Any]
CUT_AFTER_S: Final = 10
KILL_GAP_US: Final = 15 * SECOND_US
SCOPES: Final = ("cluster", "region", "global")


@dataclass(slots=True, kw_only=True)
class Measured:
    """The results of one seed of a study."""

    figures: dict[str, float]
    curves: dict[str, Curve] = field(default_factory=dict)
    bars: list[tuple[float, float, str]] = field(default_factory=list)
    digest: str = ""
    events: int = 0
    more: dict[str, Any] = field(default_factory=dict)


Study = Callable[[Settings, int], Measured]


def quantiles(
    sketch: Quantiles, name: str, unit: str, per: float, hundredths: Sequence[int] = (50, 99)
) -> dict[str, float]:
    """A sketch's quantiles as named figures. An empty sketch has none, since 0 would look ideal."""
    named = f"{name} " if name else ""
    found = {f"{named}p{each} {unit}": sketch.at(each / 100) / per for each in hundredths}
    return found if sketch.count else {}


def key_of(seed: int) -> bytes:
    """A seed as the bytes that the simulators take."""
    return seed.to_bytes(8, "big")


# Membership.


def detection(settings: Settings, seed: int) -> Measured:
    """Crashes a cell's members one by one, and measures when the others detect each crash."""
    members, kills = int(settings["members"]), int(settings["kills"])
    config = CellWorldConfig(
        member_count=members, loss_ppm=_ppm(settings["loss"]), swim=swim_of(settings)
    )
    world = CellWorld(config, key_of(seed))
    world.run(SETTLE_US)
    suspected, first, every, last = Quantiles(), Quantiles(), Quantiles(), Quantiles()
    unaware = 0
    for kill in range(kills):
        victim = members - 1 - kill * 7 % (members // 2)
        while not world.nodes[victim].is_up:
            victim = (victim - 1) % members
        killed_at = world.engine.now_us
        world.kill(victim)
        world.run(KILL_GAP_US)
        delays, suspicions = (
            [n.at_us - killed_at for n in noted if n.subject == victim and n.at_us >= killed_at]
            for noted in (world.deaths, world.suspicions)
        )
        unaware += members - kill - 1 - len(delays)
        for sketch, values in (
            (suspected, suspicions[:1]),
            (first, delays[:1]),
            (last, delays[-1:]),
        ):
            for value in values:
                sketch.add(value)
        for value in delays:
            every.add(value)
    stages = {"first suspicion": suspected, "first verdict": first, "verdict of each": every}
    figures: dict[str, float] = {}
    for name, sketch in {**stages, "last verdict": last}.items():
        figures |= quantiles(sketch, name, "s", 1e6, (50, 90, 99))
    return Measured(
        figures={**figures, "unaware": unaware, "false deaths": len(world.false_deaths())},
        curves={name: sketch.curve(per=1e6) for name, sketch in stages.items()},
        digest=world.engine.digest(),
        events=world.engine.event_count,
    )


def swim_of(settings: Settings) -> SwimConfig:
    """The default LAN settings, with local health disabled if the setting `health` is off."""
    config = SwimConfig.for_lan()
    return config if settings.get("health", "on") == "on" else replace(config, health_max=0)


def false_positives(settings: Settings, seed: int) -> Measured:
    """Counts false suspicions and deaths in a cell with packet loss and members that pause."""
    members, seconds = int(settings["members"]), int(settings["seconds"])
    config = CellWorldConfig(
        member_count=members,
        loss_ppm=_ppm(settings["loss"]),
        slow_count=int(members * float(settings["slow"])),
        swim=swim_of(settings),
    )
    world = CellWorld(config, key_of(seed))
    world.run(SETTLE_US)
    world.forget_traffic()
    before = len(world.deaths), len(world.suspicions)
    world.run(seconds * SECOND_US)
    deaths, suspicions = world.deaths[before[0] :], world.suspicions[before[1] :]
    hours = members * seconds / 3_600
    slow = config.slow_count
    return Measured(
        figures={
            "false deaths a member-hour": len(deaths) / hours,
            "false deaths of healthy members": sum(n.subject >= slow for n in deaths),
            "members falsely dead": len({n.subject for n in deaths}),
            "false suspicions a member-hour": _distinct_suspicions(suspicions) / hours,
            "bytes a second": world.median_bytes_sent() / seconds,
        },
        digest=world.engine.digest(),
        events=world.engine.event_count,
    )


def _distinct_suspicions(suspicions: list[Any]) -> int:
    """Counts distinct suspicions. All of one member in the same minute count as one."""
    return len({(noted.subject, noted.at_us // (60 * SECOND_US)) for noted in suspicions})


# Dissemination.


def dissemination(settings: Settings, seed: int) -> Measured:
    """Measures the latency and hops of deltas from random authors in three regions."""
    nodes, deltas = int(settings["nodes"]), int(settings["deltas"])
    world = federation(nodes, key_of(seed), frame_loss_ppm=_ppm(settings["loss"]), is_repaired=True)
    warm(world)
    draws, ids = Draws(key_of(seed), "authors"), []
    for _ in range(deltas):
        ids += world.publish(draws.below(nodes))
        world.run(0.3)
    world.run(2)
    at_once = 1 - world.missed(ids) / (len(ids) * max(1, nodes - 1))
    world.run(30)
    figures, curves = _deliveries(world, world.network.topology, ids)
    return Measured(
        figures={
            **figures,
            "redundancy": world.redundancy(ids),
            "last hop": world.last_hops(ids)[-1],
            "reached before repair": at_once,
            "missed after repair": world.missed(ids),
            "copies between two regions": max(copies_between(world, ids)),
        },
        curves=curves,
        digest=world.engine.digest(),
        events=world.engine.event_count,
        more={"traffic": _traffic(world)},
    )


def _deliveries(
    world: GossipWorld, topology: Topology, ids: list[bytes]
) -> tuple[dict[str, float], dict[str, Curve]]:
    """Delivery latencies by scope, and their lower bound of one direct link plus one ingress."""
    times = {scope: Quantiles() for scope in SCOPES}
    direct = {scope: Quantiles() for scope in SCOPES}
    hops: dict[int, int] = {}
    for id in ids:
        fate = world.fates[id]
        for number, at_us in fate.arrived_at_us.items():
            scope = scope_of(topology, fate.author, number)
            times[scope].add(at_us - fate.made_at_us)
            direct[scope].add(topology.base_us(fate.author, number) + INGRESS_US)
        for count in fate.hops.values():
            hops[count] = hops.get(count, 0) + 1
    figures: dict[str, float] = {}
    for scope, sketch in times.items():
        figures |= quantiles(sketch, scope, "ms", 1e3)
    curves = {scope: sketch.curve(per=1e3) for scope, sketch in times.items()}
    curves |= {f"{scope} direct": sketch.curve(per=1e3) for scope, sketch in direct.items()}
    total = max(1, sum(hops.values()))
    curves["hops"] = [[count, share / total] for count, share in sorted(hops.items())]
    return figures, curves


def scope_of(topology: Topology, one: int, other: int) -> str:
    """The smallest scope that contains both nodes: "cluster", "region" or "global"."""
    here, there = topology.place(one), topology.place(other)
    if here.cluster == there.cluster:
        return "cluster"
    return "region" if here.region == there.region else "global"


def scaling(settings: Settings, seed: int) -> Measured:
    """Measures the latency, traffic and memory of dissemination among `nodes` in one region."""
    nodes, deltas = int(settings["nodes"]), int(settings["deltas"])
    before_bytes = peak_bytes()
    world = one_region(nodes, key_of(seed))
    warm(world)
    draws, ids = Draws(key_of(seed), "authors"), []
    sent = world.frame_bytes
    began_us = world.engine.now_us
    for _ in range(deltas):
        ids += world.publish(draws.below(nodes))
        world.run(0.3)
    world.run(2)
    times = Quantiles(world.latencies_us(ids))
    seconds = (world.engine.now_us - began_us) / 1e6
    return Measured(
        figures={
            **quantiles(times, "", "ms", 1e3),
            "last hop": world.last_hops(ids)[-1],
            "redundancy": world.redundancy(ids),
            "missed": world.missed(ids),
            "bytes a node a second": (world.frame_bytes - sent) / nodes / seconds,
            "rss_bytes": peak_bytes(),
            "bytes_per_node": max(0, peak_bytes() - before_bytes) / nodes,
            "virtual_s": world.engine.now_us / 1e6,
        },
        digest=world.engine.digest(),
        events=world.engine.event_count,
    )


def peak_bytes() -> int:
    """The most memory that this process has held."""
    return system.peak_resident_bytes()


def _traffic(world: GossipWorld) -> dict[str, int]:
    return {pair: row.bytes_count for pair, row in world.network.traffic_table().items()}


# Lookups.


def lookups(settings: Settings, seed: int) -> Measured:
    """Measures the hops, latency and accuracy of lookups just after some peers have died."""
    config = LookupWorldConfig(
        peer_count=int(settings["peers"]),
        lookup_count=int(settings["lookups"]),
        dead_ppm=_ppm(settings["dead"]),
        loss_ppm=_ppm(settings["loss"]),
    )
    world = LookupWorld(config, key_of(seed))
    done = world.run()
    times, count = Quantiles(one.took_us for one in done), max(1, len(done))
    hops: dict[int, int] = {}
    for one in done:
        if one.hops:
            hops[one.hops] = hops.get(one.hops, 0) + 1
    reached = max(1, sum(hops.values()))
    return Measured(
        figures={
            "hops mean": sum(hop * found for hop, found in hops.items()) / reached,
            "hops max": max(hops, default=0),
            **quantiles(times, "", "ms", 1e3),
            "ended": len(done) / max(1, sum(r.lookup is not None for r in world.residents)),
            "right": sum(one.is_right for one in done) / count,
            "recall": sum(one.recall for one in done) / count,
            "dead asked a lookup": sum(one.asked_dead_count for one in done) / count,
            "messages a lookup": sum(r.messages_sent for r in world.residents) / count,
        },
        curves={
            "latency ms": times.curve(per=1e3),
            "hops": [[hop, found / reached] for hop, found in sorted(hops.items())],
        },
        digest=world.engine.digest(),
        events=world.engine.event_count,
    )


# Whole peers.


def partition(settings: Settings, seed: int) -> Measured:
    """Partitions a third of the nodes for `cut_s`, starting 10 s after the warm phase."""
    case = _case("partition", settings, seed)
    phases, count = case.scenario.phases, case.scenario.world.nodes
    minority = tuple(range(count - max(1, count // 3), count))
    majority = tuple(number for number in range(count) if number not in minority)
    cut = NetworkFault(
        name="partition",
        at_us=(phases.warm_s + CUT_AFTER_S) * SECOND_US,
        for_us=int(settings["cut_s"]) * SECOND_US,
        disturbance=Cut(sources=minority, destinations=majority),
    )
    return _watched(replace(case, faults=(cut,)))


def churn(settings: Settings, seed: int) -> Measured:
    """Runs whole peers under churn, with no other faults."""
    return _watched(_case("churn", settings, seed))


def _case(name: str, settings: Settings, seed: int) -> Case:
    given = {key: str(settings[key]) for key in ("nodes", "inject_s", "writes")}
    alone = {"faults.all": "0", f"faults.{name}": "1"}
    scenario = replace(load(name), faults=())
    return case_of(with_settings(scenario, {**given, **alone}), seed)


def _watched(case: Case) -> Measured:
    scenario, watched = case.scenario, Timeline(case)
    outcome = watched.run()
    row = outcome.to_plain()
    healed = float(scenario.phases.warm_s + scenario.phases.inject_s)
    return Measured(
        figures={
            "violations": len(outcome.violations),
            "virtual_s": outcome.virtual_us / 1e6,
            **values_of(row["measurements"]),
            "stale share mean": watched.mean("stale entries", healed),
            "population mean": watched.mean("nodes up", healed),
        },
        curves=watched.curves,
        bars=watched.bars(),
        digest=outcome.digest,
        events=outcome.event_count,
        more={
            "checked": outcome.checked,
            "violations": row["violations"],
            "measurements": row["measurements"],
            "traffic": outcome.traffic,
            "faults": outcome.faults,
        },
    )


def engine(settings: Settings, seed: int) -> Measured:
    """Measures the engine and network alone, under loss, duplication and bursts."""
    began = time.process_time()
    measured = calibration.measure(
        int(settings["entities"]), int(settings["seconds"]), key_of(seed)
    )
    cpu_s = max(1e-9, time.process_time() - began)
    return Measured(
        figures={
            "events_per_cpu_s": measured.event_count / cpu_s,
            "virtual_s": float(settings["seconds"]),
            "rss_bytes": peak_bytes(),
        },
        digest=measured.digest,
        events=measured.event_count,
    )


def _ppm(share: object) -> int:
    return round(float(str(share)) * MILLION)
