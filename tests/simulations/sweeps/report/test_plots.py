"""Checks, with constructed rows, that plots and comparisons omit no measurement."""

from __future__ import annotations

import pytest

from simulations.engine.runs.rows import Result, Results
from simulations.sweeps.report.compare import compare
from simulations.sweeps.report.components import histogram


def test_a_histogram_keeps_a_bin_that_one_seed_lacks() -> None:
    rows = [
        Result(experiment="lookups", settings={}, seed=0, curves={"hops": [[1, 0.5], [2, 0.5]]}),
        Result(experiment="lookups", settings={}, seed=1, curves={"hops": [[1, 0.8], [4, 0.2]]}),
    ]
    drawn = histogram(rows, "hops", "all", 0)
    assert [at for at, _ in drawn.points] == [1, 2, 4]
    assert sum(share for _, share in drawn.points) == pytest.approx(1)


def test_one_more_violation_is_a_change_whatever_the_intervals() -> None:
    def ran(*broken: int) -> Results:
        figures: list[dict[str, float]] = [{"violations": count} for count in broken]
        return Results(
            [
                Result(experiment="churn", settings={}, seed=seed, figures=held)
                for seed, held in enumerate(figures)
            ]
        )

    assert [each.figure for each in compare(ran(0, 0, 0, 0), ran(0, 0, 1, 0)).moved] == [
        "violations"
    ]
    assert compare(ran(0, 0, 1, 0), ran(0, 0, 0, 0)).moved == ()
