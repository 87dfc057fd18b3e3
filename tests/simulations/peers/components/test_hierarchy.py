"""How seats are taken over, and small runs of what takes hours, in the virtual world."""

from __future__ import annotations

import pytest

from simulations.sweeps.experiments.long_studies import endurance, half_connected, take_over

pytestmark = pytest.mark.slow

TAKE_OVER_S = 15
"""Nine seconds until the last member noticed a death, one round of seeking, and a second."""


@pytest.mark.parametrize("loss", [0.0, 0.02])
def test_a_dead_super_peer_is_replaced_in_its_ring_within_a_bound(loss: float) -> None:
    found = take_over({"members": 8, "loss": loss, "kills": 3}, seed=3).figures
    assert found["not seated"] == found["false deaths"] == 0
    assert found["named by its cell p99 s"] <= found["seated in its cluster p99 s"] <= TAKE_OVER_S


def test_a_cell_that_agrees_on_nobody_is_a_figure_and_no_dead_worker() -> None:
    found = take_over({"members": 8, "loss": 0.6, "kills": 4}, seed=0).figures
    assert found["not seated"] > 0


def test_minutes_among_liars_and_slow_members_bury_nobody_alive() -> None:
    found = endurance(
        {"members": 24, "loss": 0.05, "slow": 0.1, "liars": 0.1, "seconds": 120}, seed=1
    ).figures
    assert found["false deaths"] == 0
    assert found["suspicions a member-hour"] > 0


def test_the_cell_of_a_half_connected_member_pays_for_that_member_only() -> None:
    found = half_connected({"members": 24, "seconds": 60}, seed=1)
    assert found.figures["false deaths an hour"] == 0
    assert 0 < found.figures["extra traffic %"] * 24 < 5 * 512
