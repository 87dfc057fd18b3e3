"""Checks that plots are well formed and omit no measurement."""

from __future__ import annotations

import xml.etree.ElementTree as ElementTree

import pytest

from simulations.engine.runs.rows import Result
from simulations.sweeps.report.components import histogram
from simulations.sweeps.report.plots import (
    DASHED,
    DOTS,
    HEIGHT,
    LEFT,
    WIDTH,
    Chart,
    Heat,
    Series,
    chart_svg,
    heat_svg,
)


def test_a_histogram_keeps_a_bin_that_one_seed_lacks() -> None:
    rows = [
        Result(experiment="lookups", settings={}, seed=0, curves={"hops": [[1, 0.5], [2, 0.5]]}),
        Result(experiment="lookups", settings={}, seed=1, curves={"hops": [[1, 0.8], [4, 0.2]]}),
    ]
    drawn = histogram(rows, "hops", "all", 0)
    assert [at for at, _ in drawn.points] == [1, 2, 4]
    assert sum(share for _, share in drawn.points) == pytest.approx(1)


# Plots.


def test_plots_are_well_formed_static_and_escaped() -> None:
    lines = [
        Series(name="<a> & b", points=[(1, 1), (10, 100)], band=[((1, 0.5), (1, 2))]),
        Series(name="theory", points=[(1, 2), (10, 3)], style=DASHED, colour=1),
        Series(name="seed", points=[(2, 0)], style=DOTS, colour=2),
    ]
    chart = Chart(
        title="t",
        x_label="x",
        y_label="y",
        series=lines,
        is_x_log=True,
        is_y_log=True,
        bars=[(2, 5, "cut")],
    )
    heat = Heat(
        title="h", x_label="x", y_label="y", columns=["1"], rows=["a", "b"], values=[[2.0], [None]]
    )
    for svg in (chart_svg(chart), heat_svg(heat)):
        tree = ElementTree.fromstring(svg)
        names = {element.tag.rpartition("}")[2] for element in tree.iter()}
        assert "script" not in names
        for line in tree.iterfind(".//{*}polyline"):
            places = [pair.split(",") for pair in line.get("points", "").split()]
            assert all(LEFT <= float(x) <= WIDTH and 0 <= float(y) <= HEIGHT for x, y in places)
        assert "href" not in svg
        assert "nan" not in svg
    assert "not run" in heat_svg(heat)


@pytest.mark.parametrize("is_log", [False, True])
def test_a_chart_without_points_and_one_of_equal_points_are_drawn(is_log: bool) -> None:
    for points in ([], [(0.0, 0.0)], [(3.0, 3.0), (3.0, 3.0)]):
        series = [Series(name="s", points=points)]
        chart = Chart(
            title="t", x_label="x", y_label="y", series=series, is_x_log=is_log, is_y_log=is_log
        )
        ElementTree.fromstring(chart_svg(chart))
