import math
from statistics import pstdev

import pytest

from hive.policy.grants import DELTA_UNITS, Loss
from hive.privacy.bounding import Bounds
from hive.privacy.noise import add_noise, scale_for


def test_the_noise_has_its_scale_and_the_interval_its_coverage():
    figures = add_noise(dict.fromkeys(map(str, range(5000)), 0), Bounds(4, 3), Loss(5000))
    draws = [count for _, count in figures.counts]
    assert pstdev(draws) == pytest.approx(60, rel=0.07)  # both at 7 standard errors
    assert sum(abs(x) <= figures.margin for x in draws) / 5000 == pytest.approx(0.95, abs=0.022)


@pytest.mark.parametrize("bounds", [Bounds(1, 1), Bounds(100, 3)])
@pytest.mark.parametrize("cost", [Loss(100, 1000), Loss(50_000, 10**5), Loss(10**9, 10**5)])
def test_the_threshold_hides_one_units_labels_within_delta(bounds, cost):
    figures = add_noise({"rare": bounds.per_label, "fre\0quent": 10**6}, bounds, cost)
    assert [label for label, _ in figures.counts] == ["fre\0quent"]
    scale = scale_for(bounds, cost.rho)
    weights = [math.exp(-((x / scale) ** 2) / 2) for x in range(int(12 * scale) + 9)]
    tail = sum(weights[figures.threshold - bounds.per_label :]) / (2 * sum(weights) - 1)
    assert bounds.labels * tail <= cost.delta / DELTA_UNITS
