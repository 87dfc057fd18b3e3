from __future__ import annotations

import pytest

from simulations.engine.randomness import Draws


def test_waiting_times_have_the_mean_that_was_asked() -> None:
    draws = Draws(b"seed", "waits")
    assert sum(draws.waits(1_000) for _ in range(50_000)) / 50_000 == pytest.approx(1_000, rel=0.03)
