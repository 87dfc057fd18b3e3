from __future__ import annotations

import pytest

from simulations.peers.components.membership_figures import (
    Detection,
    cell_detection,
    half_connected,
    quiet_bytes,
    ring_detection,
)

pytestmark = pytest.mark.slow


def test_every_observer_notices_every_death_in_time() -> None:
    """Few kills: their worst is one draw, so the 99th percentile of many is measured apart."""
    found: Detection = cell_detection(member_count=32, kills=3)
    assert found.unaware_count == found.false_deaths == 0
    assert found.p50_ms <= 6_000
    assert found.p99_ms <= 9_000


def test_the_ring_of_regions_notices_deaths_in_time() -> None:
    found = ring_detection(member_count=24, kills=3)
    assert found.unaware_count == found.false_deaths == 0
    assert found.p99_ms <= 12_000


def test_a_quiet_member_sends_little() -> None:
    assert quiet_bytes(member_count=32, seconds=60) <= 300


def test_one_half_connected_member_makes_no_storm() -> None:
    """It adds repetitions to and from itself and nothing else, whatever the size of its cell."""
    found = half_connected(member_count=32, seconds=200)
    assert found.extra_permille * 32 < 50 * 512
    assert found.false_deaths == 0
