"""The benchmark of lookups, small: its rows are what they say."""

from __future__ import annotations

from dataclasses import replace

import pytest

from simulations.benchmarks.federation.discovery import cost, under_loss
from simulations.benchmarks.fixtures.upstream import Upstream

pytestmark = pytest.mark.slow


def test_lookups_in_a_small_village_are_right() -> None:
    loss = under_loss(peer_count=30, lookup_count=10)
    row = cost(peer_count=6, lookup_count=5)
    assert [each.loss_percent for each in loss] == [0, 2, 5]
    assert all(each.right_share == 1.0 for each in loss[:2])
    assert row.right_share == 1.0
    assert row.datagrams_per_lookup == 2 * 5


def test_the_anchor_of_lookups_finds_everybody_and_its_speed_moves_the_goal() -> None:
    with Upstream(seed=1, peer_count=6) as upstream:
        assert len(upstream.find()) == 5
        assert upstream.lookups_per_cpu_second(0.01) > 0
    row = cost(peer_count=4, lookup_count=2)
    twice = replace(row, upstream_per_cpu_second=2 * row.upstream_per_cpu_second)
    assert twice.goal == 2 * row.goal
