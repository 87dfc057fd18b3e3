from __future__ import annotations

import pytest

from simulations.peers.components.gossip_figures import CROSSINGS_GOAL, REDUNDANCY_GOALS
from simulations.sweeps.experiments.studies import detection, dissemination


@pytest.mark.slow
def test_cells_of_three_regions_are_reached_soon_and_by_few_copies() -> None:
    """Grafts answered from afar must neither be asked for twice nor make all others wait."""
    found = dissemination({"nodes": 30, "deltas": 6, "loss": 0.0}, seed=3).figures
    assert found["missed after repair"] == 0
    assert found["copies between two regions"] <= CROSSINGS_GOAL
    assert found["redundancy"] <= REDUNDANCY_GOALS["multi"]
    assert found["global p99 ms"] <= 300


@pytest.mark.slow
def test_deliveries_by_repair_do_not_lower_the_redundancy() -> None:
    """Nearly all deliveries are repairs. If they counted, the redundancy would be negative."""
    found = dissemination({"nodes": 30, "deltas": 6, "loss": 0.9}, seed=3).figures
    assert found["reached before repair"] < 0.1
    assert found["missed after repair"] == 0
    assert 0 <= found["redundancy"] < 0.5


THIRD_LOST = {"members": 32, "loss": 0.3}


def test_a_death_is_noticed_after_it_and_nobody_dies_twice() -> None:
    """With 14 members the stride of 7 repeats a victim. Under loss, live members are suspected."""
    for settings in ({"members": 14, "kills": 4, "loss": 0.0}, {**THIRD_LOST, "kills": 5}):
        found = detection(settings, 1)
        assert found.figures["unaware"] == 0  # one verdict per survivor and crash
        assert found.figures["false deaths"] == 0
        assert min(value for value, _ in found.curves["first suspicion"]) > 0.5


def test_an_undetected_crash_has_no_detection_time() -> None:
    found = detection({"members": 8, "kills": 1, "loss": 0.99}, 1).figures
    assert found["unaware"] == 7
    assert "first verdict p50 s" not in found
