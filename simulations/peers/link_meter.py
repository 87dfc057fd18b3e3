"""Counts the bytes of each node by second and by kind of traffic."""

from __future__ import annotations

from collections import Counter, defaultdict

from hive.wire.clock import SECOND_US

from ..engine.link_faults import Packet
from ..engine.link_usage import CELL_SUPER_PEER, CLUSTER_SUPER_PEER, MEMBER, LinkUsage
from .world.nodes import Node
from .world.simulation import World
from .world.traffic import kind_of

_Bytes = dict[tuple[int, int], dict[str, int]]
"""By second and node number, and then by kind of traffic."""


class LinkMeter:
    """Measures from its creation. A node's second counts if the node is running at its end."""

    def __init__(self, world: World) -> None:
        self.usage = LinkUsage()
        self.running_s: Counter[int] = Counter()
        """By node number, the seconds of the inject phase in which it ran."""
        self._world = world
        self._began_us = world.now_us
        self._second = 0
        self._sent: _Bytes = defaultdict(lambda: defaultdict(int))
        self._received: _Bytes = defaultdict(lambda: defaultdict(int))
        world.network.on_send = self._count

    def _count(self, packet: Packet) -> None:
        kind = kind_of(self._world.performing)
        self._sent[self._second, packet.source][kind] += packet.bytes_count
        if packet.is_lost:
            return
        for at_us in (packet.at_us, *packet.copies_at_us):
            second = (at_us - self._began_us) // SECOND_US
            self._received[second, packet.destination][kind] += packet.bytes_count

    def end_second(self) -> None:
        """Must be called after each virtual second."""
        for node in self._world.nodes:
            key = self._second, node.number
            by_direction = self._sent.pop(key, {}), self._received.pop(key, {})
            if node.is_up:
                self.usage.add(self._second, _role_of(node), node.weight, by_direction)
                self.running_s[node.number] += self.usage.duration_s is None
        self._second += 1

    def end_inject_phase(self) -> None:
        self.usage.duration_s = self._second

    def stop(self) -> None:
        self._world.network.on_send = None


def _role_of(node: Node) -> str:
    hierarchy = node.machine.hierarchy
    if not hierarchy.is_super_peer:
        return MEMBER
    return CLUSTER_SUPER_PEER if hierarchy.is_region_peer else CELL_SUPER_PEER
