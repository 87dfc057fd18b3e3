"""How seats are taken over, in the virtual world."""

from __future__ import annotations

import pytest

from simulations.sweeps.experiments.long_studies import take_over

pytestmark = pytest.mark.slow

TAKE_OVER_S = 15
"""Nine seconds until the last member noticed a death, one round of seeking, and a second."""


@pytest.mark.parametrize("loss", [0.0, 0.02])
def test_a_dead_super_peer_is_replaced_in_its_ring_within_a_bound(loss: float) -> None:
    found = take_over({"members": 8, "loss": loss, "kills": 3}, seed=3).figures
    assert found["not seated"] == found["false deaths"] == 0
    assert found["named by its cell p99 s"] <= found["seated in its cluster p99 s"] <= TAKE_OVER_S
