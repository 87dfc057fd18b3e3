"""Runs the peers benchmark with a few peers, which must join, stay alive and be measured."""

from __future__ import annotations

import pytest

from simulations.benchmarks.federation import peers

pytestmark = pytest.mark.slow


@pytest.mark.release
def test_peers_of_two_cells_meet_in_a_ring_and_are_measured_by_part(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(peers, "STABLE_S", 0.2)
    monkeypatch.setattr(peers, "POLL_S", 0.1)
    found = peers.measure(
        peer_count=8, cell_count=4, quiet_s=2, parts_count=2, pace=1, idle_count=8
    )
    plain = found.as_dict()
    assert (plain["peer_count"], plain["pace"]) == (8, 1)
    assert isinstance(plain["peer_bytes"], int)  # negative if the process shrank meanwhile
    assert (found.lost_count, found.death_count) == (0, 0)
    assert found.paced_median > 0
    assert 0 < found.idle_median <= found.idle_most
    assert found.super_peers["rings"] > 0, "both cells are one federation"
    assert found.ordinary.keys() == found.super_peers.keys()
    assert any(name.startswith("trust.") for name in found.parts)
    assert "goal" in found.text()
