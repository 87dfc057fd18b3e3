from __future__ import annotations

from hive.protocol.membership.health import LocalHealth


def test_health_stays_within_its_bounds_and_stretches_probes() -> None:
    health = LocalHealth(7)
    health.worsen(9)
    assert health.scaled(100) == 800
    for _ in range(9):
        health.improve()
    assert health.scaled(100) == 100
