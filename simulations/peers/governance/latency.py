"""Commit latency in round trips, measured in virtual time on links with a fixed delay."""

from __future__ import annotations

from statistics import median
from typing import Final

from hive.errors import StateError
from hive.protocol.certified_log.application import Probe
from hive.protocol.certified_log.charter import ENABLE
from hive.protocol.commands import Answer
from hive.protocol.consensus.service import Decided, Propose
from hive.wire.clock import SECOND_US

from ...engine.link_faults import Delay
from ..faults.catalogue import start_again
from ..world.nodes import Node
from ..world.simulation import World
from .cluster import Cluster

ROUND_TRIP_US: Final = 100_000
SAMPLE_COUNT: Final = 9


def round_trips(world: World) -> tuple[float, float]:
    """The median time from proposal to certificate at the leader and at a follower.

    `world` is one cluster whose nodes have not started. Disk and signing time are included.
    """
    cluster = Cluster(world)
    world.network.begin("distance", Delay(delay_us=ROUND_TRIP_US // 2), 3_600 * SECOND_US)
    for node in world.nodes:
        start_again(world, node)
    cluster.submit(world.nodes[0], ENABLE, world.nodes)
    world.run(30 * SECOND_US)
    *_, follower, leader = sorted(world.nodes, key=lambda node: cluster.log(node).is_leader)

    def typical(node: Node) -> float:
        return median(_commit_us(cluster, node) for _ in range(SAMPLE_COUNT)) / ROUND_TRIP_US

    return typical(leader), typical(follower)


def _commit_us(cluster: Cluster, node: Node) -> int:
    world, began_us, ended = cluster.world, cluster.world.now_us, []

    def done(answer: Answer) -> None:
        if isinstance(answer, Decided) and answer.outcome.ok:
            ended.append(world.now_us)

    cluster.ask(node, Propose(Probe.name, b""), done)
    world.run(began_us + SECOND_US)
    if not ended:
        raise StateError("a simulated proposal did not commit within a second")
    return ended[0] - began_us
