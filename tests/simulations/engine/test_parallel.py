from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from simulations.engine.topology import ONE_WAY_US, TopologyConfig
from simulations.fleet.report import FleetReport
from simulations.fleet.roster import FleetConfig
from simulations.fleet.runner import RunOptions, run_fleet
from simulations.fleet.shards import lookahead_us, split
from tests.simulations.fleet.helpers import TALKING


@pytest.mark.slow
@pytest.mark.release
def test_one_and_two_workers_in_windows_give_one_history() -> None:
    config = replace(TALKING, peer_count=216, for_all_every=1, cluster_count_max=3)
    alone, shared = (run_fleet(config, 11, 17, RunOptions(worker_count=n)) for n in (1, 2))
    assert alone.across_count > 0
    assert alone.digest == shared.digest
    assert replace(shared, **_costs(alone)) == alone


def _costs(report: FleetReport) -> dict[str, Any]:
    names = ("cpu", "wall", "resident", "worker")
    return {key: value for key, value in report.as_dict().items() if any(n in key for n in names)}


@pytest.mark.slow
@pytest.mark.release
def test_windows_are_no_longer_than_the_least_latency_between_workers() -> None:
    config = FleetConfig(peer_count=60, cell_size=6, contact_count=4)
    parts = split(config, 2)
    assert sorted(cell for part in parts for cell in part) == list(range(10))
    assert lookahead_us(config, parts) == TopologyConfig().between_clusters_us
    assert lookahead_us(config, [(0, 3), (1, 2)]) == ONE_WAY_US[0][1]
    alone, shared = (run_fleet(config, 2, 2, RunOptions(worker_count=n)) for n in (1, 2))
    assert alone.digest == shared.digest
