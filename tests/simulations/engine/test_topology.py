from __future__ import annotations

import pytest

from hive.errors import ConfigError
from simulations.engine.network import NetworkConfig
from simulations.engine.topology import LOOKAHEAD_US, TopologyConfig, matrix_of_round_trips
from tests.simulations.engine.helpers import network


def test_places_are_nested_and_distance_grows_outward() -> None:
    topology = network(cluster_count=6, zone_count=2).topology
    assert topology.base_us(0, 12) == 100
    assert topology.base_us(0, 6) == 600
    assert topology.base_us(0, 3) == 1_500
    assert topology.base_us(0, 1) == 42_000
    assert set(topology.within(region=0)) == set(range(0, 30, 3))
    assert topology.within(cluster=4) == (4, 10, 16, 22, 28)
    assert {topology.place(n).region for n in topology.within(cluster=4)} == {1}


def test_a_measured_matrix_gives_one_way_latencies_between_drawn_sites() -> None:
    text = "0 10.5 80\n10.1 0 x\n"
    with pytest.raises(ConfigError):
        matrix_of_round_trips(text, 2, b"s")
    with pytest.raises(ConfigError, match="not a round-trip time"):
        matrix_of_round_trips("0 x\n1 0", 2, b"s")
    with pytest.raises(ConfigError, match="2 sites for 3"):
        matrix_of_round_trips("0 1\n1 0", 3, b"s")
    rows = matrix_of_round_trips("0 10.5 -1\n10.1 0 0.2\n50 0.3 0", 3, b"s")
    assert sorted(value for row in rows for value in row) == sorted(
        [0, 0, 0, 5_250, 5_050, LOOKAHEAD_US, LOOKAHEAD_US, 25_000, 25_000]
    )


def test_a_geography_without_places_is_refused() -> None:
    for wrong in (
        {"cluster_count": 2},
        {"zone_count": 0},
        {"between_clusters_us": 10},
        {"one_way_us": ((0,),)},
        {"one_way_us": ((0, 1), (1, 0), (1, 1))},
    ):
        with pytest.raises(ConfigError):
            TopologyConfig(**wrong)  # type: ignore[arg-type]
    with pytest.raises(ConfigError):
        NetworkConfig(spread_ppm=-1)
