from __future__ import annotations

from pathlib import Path

from simulations.engine.runs.rows import Result, Results, read
from simulations.sweeps.report.compare import compare
from tests.simulations.sweeps.report.helpers import ORIGIN, row, simulate, write


def test_only_figures_with_disjoint_intervals_have_moved(tmp_path: Path) -> None:
    def side(name: str, shift: float, machine: str) -> Results:
        rows = [
            row(
                "engine",
                seed,
                {"still": seed, "moved": shift + seed / 100, "run_cpu_s": shift},
                n=1,
            )
            for seed in range(3)
        ]
        lone = row("detection", 0, {"lone": shift}, n=1)
        rows = [*rows, lone]
        for each in rows:
            each["origin"] = {**ORIGIN, "machine": machine}
        return read(write(tmp_path / name, *rows))

    found = compare(side("a", 0.0, "m"), side("b", 5.0, "m"))
    assert [moved.figure for moved in found.moved] == ["moved", "run_cpu_s"]
    assert found.uncertain == ("detection (n 1) lone",)
    assert (found.same_history_count, found.other_history_count) == (4, 0)
    elsewhere = compare(side("a", 0.0, "m"), side("c", 5.0, "other"))
    assert [moved.figure for moved in elsewhere.moved] == ["moved"]


def test_a_figure_that_is_gone_is_named(tmp_path: Path) -> None:
    before = read(write(tmp_path / "a", row("churn", 0, {"events": 5, "converged_s": 2}, n=1)))
    after = read(write(tmp_path / "b", row("churn", 0, {"events": 5}, n=1)))
    assert compare(before, after).missing == ("churn (n 1) converged_s",)
    assert compare(after, before).missing == ()


def test_compare_exits_1_where_a_figure_moved(tmp_path: Path) -> None:
    rows = [row("engine", seed, {"events": 5 + seed / 10}, n=1) for seed in range(3)]
    far = [row("engine", seed, {"events": 9 + seed / 10}, n=1) for seed in range(3)]
    one, other = write(tmp_path / "a", *rows), write(tmp_path / "b", *far)
    assert simulate("compare", one, one).exit_code == 0
    done = simulate("compare", one, other)
    assert done.exit_code == 1
    assert "moved: engine (n 1) events: 5.1" in done.output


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
