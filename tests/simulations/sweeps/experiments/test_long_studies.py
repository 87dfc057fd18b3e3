from __future__ import annotations

import pytest

from simulations.sweeps.experiments.long_studies import endurance, half_connected, take_over

pytestmark = pytest.mark.slow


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
