"""Checks the network model by counting what happens to many packets."""

from __future__ import annotations

import pytest

from simulations.engine.link_faults import (
    Cut,
    Delay,
    Loss,
    Reorder,
)
from simulations.engine.network import HEADER_BYTES, NetworkConfig
from tests.simulations.engine.helpers import COUNT, network, packets


def test_latency_is_the_base_plus_jitter_with_the_configured_mean() -> None:
    world = network(NetworkConfig(spread_ppm=100_000))
    base = world.topology.base_us(0, 1)
    assert base == 42_000
    times = [world.packet(0, 1, 100, 0).at_us for _ in range(COUNT)]
    assert min(times) >= base
    assert sum(times) / COUNT == pytest.approx(base * 1.1, rel=0.01)


def test_streams_keep_their_order_and_lose_nothing() -> None:
    world = network()
    world.begin("loss", Loss(rate_ppm=300_000), 10**9)
    world.begin("reorder", Reorder(rate_ppm=300_000, delay_us=50_000), 10**9)
    frames = [world.frame(0, 3, 100, now_us) for now_us in range(2_000)]
    assert not any(frame.is_lost for frame in frames)
    assert [frame.at_us for frame in frames] == sorted(frame.at_us for frame in frames)
    world.begin("cut", Cut(), 10**9)
    assert world.frame(0, 3, 100, 0).is_lost


def test_a_delay_applies_to_every_packet() -> None:
    assert min(p.at_us for p in packets(Delay(delay_us=70_000, spread_us=10))) > 70_000


def test_bytes_are_counted_by_pair_of_regions() -> None:
    world = network()
    world.begin("loss", Cut(sources=(0,), destinations=(1,)), 10)
    world.packet(0, 1, 100, 0)
    world.packet(0, 3, 10, 0)
    table = world.traffic_table()
    assert list(table) == ["eu>eu", "eu>us"]
    assert table["eu>us"].lost_count == 1
    assert table["eu>us"].bytes_count == 100 + HEADER_BYTES
    assert world.traffic(0, 0).packet_count == 1
