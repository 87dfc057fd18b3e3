"""Helpers that several test files of this package use."""

from __future__ import annotations

from simulations.engine.link_faults import Disturbance, Packet
from simulations.engine.network import Network, NetworkConfig
from simulations.engine.topology import Topology, TopologyConfig

COUNT = 20_000


def network(config: NetworkConfig | None = None, **given: int) -> Network:
    topology = Topology(TopologyConfig(**given))  # type: ignore[arg-type]
    topology.add_spread(30)
    return Network(topology, b"seed", config)


def packets(disturbance: Disturbance, until_us: int = 10**9) -> list[Packet]:
    world = network()
    world.begin("it", disturbance, until_us)
    return [world.packet(0, 3, 100, 0) for _ in range(COUNT)]
