from __future__ import annotations

import math

import pytest

from simulations.engine.runs.statistics import (
    SHARES,
    Quantiles,
    interval,
    intervals_of_curves,
    number,
    t_95,
)


def test_streamed_quantiles_are_within_one_percent_of_sorted_ones() -> None:
    values = [1.0 + (n * 7_919) % 100_003 for n in range(5_000)]
    sketch, ordered = Quantiles(values), sorted(values)
    for share in SHARES:
        exact = ordered[max(1, math.ceil(share * len(ordered))) - 1]
        assert abs(sketch.at(share) - exact) <= 0.0101 * exact
    assert sketch.at(1.0) == ordered[-1]
    assert Quantiles().at(0.5) == 0
    assert Quantiles().curve() == []


def test_an_interval_uses_students_t_and_needs_two_seeds() -> None:
    found = interval([1.0, 2.0, 3.0])
    assert found.mean == 2.0
    assert found.high - found.mean == pytest.approx(4.303 / math.sqrt(3))
    assert found.overlaps(interval([4.0, 4.1]))
    assert not interval([1.0, 1.01]).overlaps(interval([2.0, 2.01]))
    assert not interval([1.0]).is_known
    assert interval([1.0]).text() == "1 (1 seed)"


def test_the_t_factor_matches_published_values_beyond_the_table() -> None:
    for freedom, published in ((30, 2.042), (31, 2.040), (40, 2.021), (120, 1.980), (1000, 1.962)):
        assert t_95(freedom) == pytest.approx(published, abs=0.0006)
    found = interval([0.0, 2.0] * 16)
    assert found.high - found.mean == pytest.approx(2.040 / math.sqrt(31), rel=0.001)


def test_curves_are_averaged_where_all_seeds_have_a_point() -> None:
    one, other = [[1.0, 0.5], [3.0, 1.0]], [[2.0, 0.5], [5.0, 1.0]]
    by_share = intervals_of_curves([one, other], is_by_share=True)
    assert [(share, each.mean) for share, each in by_share] == [(0.5, 1.5), (1.0, 4.0)]
    assert intervals_of_curves([one, [[1.0, 0.25]]], is_by_share=False)[0][1].mean == 0.375


def test_figures_are_rounded_to_significant_digits() -> None:
    assert [number(x) for x in (0, 0.12345, 12.345, 12_345, 1e-9)] == [
        *("0", "0.123", "12.3", "12,345"),
        "1.00e-09",
    ]
