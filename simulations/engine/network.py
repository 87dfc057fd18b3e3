"""The network model: when each packet arrives, if at all, and the traffic it causes.

Latency is the topology's plus jitter. Link faults apply in the order they began. Streams are
ordered and reliable: loss delays a frame, and an unreachable destination breaks the stream.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from hive.errors import ConfigError

from .link_faults import Cut, Disturbance, LinkFaultState, Packet
from .randomness import MILLION, Draws, entity_key
from .topology import Topology

HEADER_BYTES: Final = 48
"""The overhead that is counted as traffic for each packet: IP, UDP and encryption."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NetworkConfig:
    """The properties of the network without any faults.

    `spread_ppm`: the mean of the exponential jitter, as a fraction of the base latency.
    """

    spread_ppm: int = 50_000

    def __post_init__(self) -> None:
        if self.spread_ppm < 0:
            raise ConfigError("spread_ppm must not be negative")


@dataclass(slots=True)
class Traffic:
    """The traffic from one region to another, including lost packets."""

    packet_count: int = 0
    bytes_count: int = 0
    lost_count: int = 0
    corrupt_count: int = 0


class Paths:
    """The paths between nodes that a link fault affects."""

    __slots__ = ("destinations", "is_mutual", "sources")

    def __init__(self, disturbance: Disturbance) -> None:
        self.sources = frozenset(disturbance.sources)
        self.destinations = frozenset(disturbance.destinations)
        self.is_mutual = isinstance(disturbance, Cut) and disturbance.is_mutual

    def covers(self, source: int, destination: int) -> bool:
        """Whether the fault affects packets from `source` to `destination`."""
        if self._covers(source, destination):
            return True
        return self.is_mutual and self._covers(destination, source)

    def _covers(self, source: int, destination: int) -> bool:
        return (not self.sources or source in self.sources) and (
            not self.destinations or destination in self.destinations
        )


class _ActiveFault(Paths):
    __slots__ = ("disturbance", "state")

    def __init__(self, disturbance: Disturbance, state: LinkFaultState) -> None:
        super().__init__(disturbance)
        self.disturbance = disturbance
        self.state = state


class Network:
    """Links between all entities of a topology."""

    def __init__(
        self, topology: Topology, seed: bytes, config: NetworkConfig | None = None
    ) -> None:
        config = config or NetworkConfig()
        self.topology = topology
        self.on_send: Callable[[Packet], None] | None = None
        """Called with each packet, once its arrival is decided."""
        self._seed = seed
        self._spread_ppm = config.spread_ppm
        self._draws: dict[int, Draws] = {}
        self._active: dict[str, _ActiveFault] = {}
        self._last_us: dict[tuple[int, int], int] = {}
        count = len(topology.regions)
        self._traffic = [[Traffic() for _ in range(count)] for _ in range(count)]

    # Link faults.

    def begin(self, name: str, disturbance: Disturbance, until_us: int) -> None:
        """Starts a link fault. `name` seeds its randomness.

        `until_us` tells `Clog` and `Throttle` when it will end; the caller must still call `end`.
        """
        state = LinkFaultState(self._seed, f"disturbance {name}", until_us)
        self._active[name] = _ActiveFault(disturbance, state)

    def end(self, name: str) -> None:
        """Ends a link fault. An unknown name is ignored."""
        self._active.pop(name, None)

    def heal(self) -> None:
        """Ends all link faults."""
        self._active.clear()

    def is_cut(self, source: int, destination: int) -> bool:
        """Whether a partition now blocks packets from `source` to `destination`."""
        return any(
            isinstance(active.disturbance, Cut) and active.covers(source, destination)
            for active in self._active.values()
        )

    # Packets.

    def packet(self, source: int, destination: int, bytes_count: int, now_us: int) -> Packet:
        """Computes when a datagram arrives, and whether it is lost, corrupted or duplicated."""
        size = bytes_count + HEADER_BYTES
        at_us = self._arrival_us(source, destination, now_us)
        packet = Packet(source, destination, size, now_us, at_us, False)
        self._apply_faults(packet)
        if self.on_send is not None:
            self.on_send(packet)
        return packet

    def frame(self, source: int, destination: int, bytes_count: int, now_us: int) -> Packet:
        """Computes when a stream frame arrives. If it is lost or corrupt, the stream breaks."""
        size = bytes_count + HEADER_BYTES
        at_us = self._arrival_us(source, destination, now_us)
        packet = Packet(source, destination, size, now_us, at_us, True)
        self._apply_faults(packet)
        link = (source, destination)
        packet.at_us = self._last_us[link] = max(packet.at_us, self._last_us.get(link, 0))
        if self.on_send is not None:
            self.on_send(packet)
        return packet

    def _arrival_us(self, source: int, destination: int, now_us: int) -> int:
        base = self.topology.base_us(source, destination)
        draws = self._draws.get(source)
        if draws is None:
            draws = self._draws[source] = Draws(self._seed, "latency", entity_key(source))
        return now_us + base + draws.waits(base * self._spread_ppm // MILLION)

    def _apply_faults(self, packet: Packet) -> None:
        source, destination = packet.source, packet.destination
        for active in self._active.values():
            if active.covers(source, destination):
                active.disturbance.strike(packet, active.state)
        here, there = self.topology.place(source), self.topology.place(destination)
        traffic = self._traffic[here.region][there.region]
        traffic.packet_count += 1
        traffic.bytes_count += packet.bytes_count
        traffic.lost_count += packet.is_lost
        traffic.corrupt_count += packet.is_corrupt

    # Accounting.

    def traffic(self, source_region: int, destination_region: int) -> Traffic:
        """The traffic from one region to another."""
        return self._traffic[source_region][destination_region]

    def traffic_table(self) -> dict[str, Traffic]:
        """The traffic of each pair of regions that had any, under the key "from>to"."""
        names = self.topology.regions
        return {
            f"{names[a]}>{names[b]}": traffic
            for a, row in enumerate(self._traffic)
            for b, traffic in enumerate(row)
            if traffic.packet_count
        }


def corrupted(payload: bytes, draws: Draws) -> bytes:
    """A copy of the payload with one byte changed."""
    if not payload:
        return b"\x00"
    at = draws.below(len(payload))
    return payload[:at] + bytes([payload[at] ^ (1 + draws.below(255))]) + payload[at + 1 :]
