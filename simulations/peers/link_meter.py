"""Counts the bytes of each node by second and by kind of traffic."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping

from hive.wire.clock import SECOND_US

from ..engine.link_faults import Packet
from ..engine.link_usage import CELL_SUPER_PEER, CLUSTER_SUPER_PEER, MEMBER, LinkUsage
from ..engine.measurements import Congestion
from .world.nodes import Node
from .world.simulation import World
from .world.traffic import RECEIVED_ONCE, kind_of

_Bytes = dict[int, dict[tuple[int, bool], dict[str, int]]]
"""By second, then by node number and whether it depends on the size of the node's cell, then by
kind of traffic. A node of a partial cell takes the part that does from its counterpart."""


class LinkMeter:
    """Measures from its creation. A node's second counts if the node is running at its end."""

    def __init__(self, world: World) -> None:
        self.usage = LinkUsage()
        self.running_s: Counter[int] = Counter()
        """By node number, the seconds of the inject phase in which it ran."""
        self.sent_bytes: Counter[int] = Counter()
        """By node number, what it sent in those seconds."""
        self._world = world
        self._began_us = world.now_us
        self._second = 0
        self._sent = _no_bytes()
        self._received = _no_bytes()
        self._busy_us = [self._busy_times_us()]
        """At the start and the end of the inject phase."""
        world.network.on_send = self._count
        world.shaper.on_sent = self._count_sent
        world.shaper.on_received = self._count_received

    def _count(self, packet: Packet) -> None:
        """Counts a packet between unlimited links. The others count as they pass each link."""
        if self._world.shaper.is_limited(packet.source, packet.destination):
            return
        kind = kind_of(self._world.performing)
        self._count_sent(packet, kind, packet.bytes_count, packet.sent_us)
        if not packet.is_lost:
            for at_us in (packet.at_us, *packet.copies_at_us):
                self._count_received(packet, kind, packet.bytes_count, at_us)

    def _count_sent(self, packet: Packet, kind: str, bytes_count: int, at_us: int) -> None:
        second = (at_us - self._began_us) // SECOND_US
        self._sent[second][packet.source, self._is_in_cell(packet)][kind] += bytes_count

    def _count_received(self, packet: Packet, kind: str, bytes_count: int, at_us: int) -> None:
        second = (at_us - self._began_us) // SECOND_US
        depends_on_cell = kind not in RECEIVED_ONCE and self._is_in_cell(packet)
        self._received[second][packet.destination, depends_on_cell][kind] += bytes_count

    def _is_in_cell(self, packet: Packet) -> bool:
        place_of = self._world.network.topology.place
        here, there = place_of(packet.source), place_of(packet.destination)
        return here.cluster == there.cluster and here.cell == there.cell

    def end_second(self) -> None:
        """Must be called after each virtual second."""
        tables = self._sent.pop(self._second, {}), self._received.pop(self._second, {})
        for node in self._world.nodes:
            if node.is_up:
                by_direction = [_bytes_of(node, table) for table in tables]
                self.usage.add(self._second, _role_of(node), node.weight, by_direction)
                if self.usage.duration_s is None:
                    self.running_s[node.number] += 1
                    self.sent_bytes[node.number] += by_direction[0].total()
        self._second += 1

    def end_inject_phase(self) -> None:
        self.usage.duration_s = self._second
        self._busy_us.append(self._busy_times_us())

    def stop(self) -> None:
        world = self._world
        world.network.on_send = world.shaper.on_sent = world.shaper.on_received = None

    def _busy_times_us(self) -> list[float]:
        queues = self._world.shaper.queues().values()
        return [queue.busy_us(self._world.now_us) for link in queues for queue in link]

    def congestion(self) -> Congestion | None:
        """None if no link is limited, or if the inject phase did not end."""
        shaper, duration_s = self._world.shaper, self.usage.duration_s
        queues = [queue for link in shaper.queues().values() for queue in link]
        if not queues or not duration_s:
            return None
        busiest_us = max(last - first for first, last in zip(*self._busy_us, strict=True))
        return Congestion(
            busiest_share=busiest_us / (duration_s * SECOND_US),
            dropped_datagram_count=sum(queue.dropped_count for queue in queues),
            dropped_frame_count=shaper.dropped_frame_count,
        )


def _no_bytes() -> _Bytes:
    return defaultdict(lambda: defaultdict(lambda: defaultdict(int)))


def _bytes_of(node: Node, table: Mapping[tuple[int, bool], Mapping[str, int]]) -> Counter[str]:
    """A node's bytes in one second and one direction, by kind of traffic."""
    in_cell = node.number if node.counterpart is None else node.counterpart
    total = Counter(table.get((in_cell, True), {}))
    total.update(table.get((node.number, False), {}))
    return total


def _role_of(node: Node) -> str:
    hierarchy = node.machine.hierarchy
    if not hierarchy.is_super_peer:
        return MEMBER
    return CLUSTER_SUPER_PEER if hierarchy.is_region_peer else CELL_SUPER_PEER
