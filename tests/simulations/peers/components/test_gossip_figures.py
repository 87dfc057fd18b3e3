from __future__ import annotations

import pytest

from simulations.peers.components import gossip_figures
from simulations.peers.components.gossip import DeliveryRecord, GossipWorld
from simulations.peers.components.gossip_figures import crossings, measure, one_site

pytestmark = pytest.mark.slow


@pytest.mark.release
def test_redundancy_and_hops_stay_within_their_goals_at_100_nodes(monkeypatch) -> None:
    monkeypatch.setattr(gossip_figures, "CHURNED_CELLS", 3)
    figures = measure(100, 10)
    assert figures.goal_met, figures.text()


def test_redundancy_is_the_extra_payloads_per_delivery_by_push() -> None:
    world = GossipWorld(one_site(), bytes(8))
    arrivals = dict.fromkeys(range(1, 11), 0)
    world.fates[b"id"] = DeliveryRecord(0, 0, "", (), copies=6, arrived_at_us=arrivals, repaired=6)
    assert world.redundancy([b"id"]) == 0.5  # six payloads for four deliveries


@pytest.mark.parametrize("node_count", [48, 100])
def test_a_delta_crosses_between_two_regions_twice_at_most(node_count: int) -> None:
    """Cells that are meshes, and cells with views; deltas one by one, and in bursts."""
    found = crossings(node_count, 8, bytes(7) + b"\2")
    assert found.goal_met, found
