from __future__ import annotations

import pytest

from hive.protocol.settings.membership import SwimConfig
from simulations.sweeps.report import theory


def test_theory_gives_the_figures_of_the_papers() -> None:
    swim = SwimConfig.for_lan()
    classic = SwimConfig(
        probe_interval_us=1_000_000, suspicion_multiplier_milli=4_000, ping_attempts=1
    )
    assert theory.shortest_suspicion_s(512, classic) == pytest.approx(10.84, abs=0.01)
    chance = theory.false_suspicions_per_hour(0.05, classic) / 3_600
    assert chance == pytest.approx(6.2e-4, rel=0.05)
    assert theory.false_suspicions_per_hour(0.0, swim) == 0
    assert theory.hops_at_least(512, 5) == pytest.approx(4.5)
    assert theory.spread_rounds(1_000, 3) == pytest.approx(7.29, abs=0.01)
    assert theory.declared_s(512, swim) < theory.everybody_knows_s(512, swim) < 9
