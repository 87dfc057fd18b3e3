"""The report of a whole folder: its summary, its plots and bounds, and files that are not rows."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest

from simulations.engine.runs.rows import Result, Results, figure, read
from simulations.sweeps.report import components, sweeps, worlds
from simulations.sweeps.report.document import report, report_of
from simulations.sweeps.report.plots import DASHED, Chart, Series, plots_of
from tests.support.simulations.mutants import MUTANTS
from tests.support.simulations.tiny_world import simulate

RESULTS = Path(__file__).resolve().parents[4] / "simulations" / "results"
ROW = '{"experiment": "engine", "settings": {}, "seed": 0, "figures": {"cpu_s": 1}}\n'


def rows_of(experiment: str, name: str, *values: float, **settings: Any) -> list[Result]:
    return [
        Result(experiment=experiment, settings=settings, seed=seed, figures={name: value})
        for seed, value in enumerate(values)
    ]


def test_the_committed_results_are_reported_and_no_file_is_dropped(tmp_path: Path) -> None:
    done = simulate("report", RESULTS, "--to", tmp_path)
    assert done.exit_code == 0, done.output
    text, html = ((tmp_path / f"report.{kind}").read_text() for kind in ("md", "html"))
    with_rows = {row.place.rpartition(", line")[0] for row in read(RESULTS).rows}
    for path in RESULTS.rglob("*.*"):
        assert str(path) in with_rows or f"| {path.relative_to(RESULTS)} |" in text
    assert "not a known result format" not in text
    assert re.findall(r"(?m)^## .*", text)[0] == "## Summary"
    assert "[-" not in text
    assert set(re.findall('href="#(.*?)"', html)) <= set(re.findall('id="(.*?)"', html))
    assert html.count("<table>") == html.count('<div class="table"><table>')
    assert simulate("compare", RESULTS, RESULTS).exit_code == 0


def test_saved_output_is_summarised_and_its_failures_open_the_report(tiny: Path) -> None:
    run = json.loads(simulate("run", tiny, "--case", "case.json", "--json").stdout)
    sweep = {"rows": 9, "fault_classes": 1, "converged_s": {}, "is_whole": True}
    for name, document in {
        "good.json": run,
        "bad.json": {**run, "violations": [{"promise": "P9"}] * 2},
        "sweep.json": {**sweep, "findings": [{}]},
        "other.json": [1],
    }.items():
        Path(name).write_text(json.dumps(document))
    Path("bench.jsonl").write_text('{"goal_met": true}\n{"goal_met": false}\n')
    Path("empty.json").touch()
    made = report(Path())
    bad, bench, sweep_failure = made.failures
    assert bad == "bad.json: 2 violations of P9"
    assert bench == "bench.jsonl: goal missed in 1 of 2 runs"
    assert sweep_failure == "sweep.json: 1 failed run"
    assert made.html.index(bad) < made.html.index("<table>")
    assert re.search(r"(?m)^\| good.json \|.*\| passed \|$", made.markdown)
    assert set(made.not_shown) == {tiny.name, "case.json", "empty.json", "other.json"}
    made.write(Path())
    assert report(Path()) == made


def test_failures_in_rows_open_the_report() -> None:
    def ran(experiment: str, plain: dict[str, Any], **settings: Any) -> Result:
        return Result(experiment=experiment, settings=settings, seed=0, digest="a", plain=plain)

    rows = [
        ran("churn", {"violations": [{"promise": "P8", "text": "lost"}]}),
        ran("engine", {"died": -9}),
        ran("mutants", {"mutants": {"bug": "P1"}}, mutant="bug"),
    ]
    assert report_of(Results(rows)).failures == (
        "1 violation of P8",
        "A worker died in 1 run",
        "Mutant not caught: bug",
    )


@pytest.mark.parametrize(
    ("name", "content", "said"),
    [
        ("a.json", '{\n"goal_met": tr', "a.json, line 2: not valid JSON"),
        ("a.json", "\xff", "a.json, line 1: not valid JSON"),
        ("a.json", '{"rows": 1, "findings": []}', "a.json: the output of `hive simulate sweep`"),
        ("a.jsonl", '{"goal_met": true}\nnoise', "a.jsonl, line 2: not valid JSON"),
        ("a.jsonl", ROW[:30] + "\n", "a.jsonl, line 1: not a result row"),
        ("a.jsonl", ROW + "noise", "a.jsonl, line 2: not a result row"),
        ("a.jsonl", ROW.replace(": 1", ": NaN"), "a.jsonl, line 1: not a result row"),
        ("a.jsonl", ROW + ROW.replace("engine", "lookups"), "a.jsonl, line 2: the row has a miss"),
    ],
)
def test_a_damaged_file_is_named_and_nothing_is_written(
    name: str, content: str, said: str, tmp_path: Path
) -> None:
    (tmp_path / "rows.jsonl").write_text(ROW)
    (tmp_path / name).write_text(content, encoding="latin-1")
    done = simulate("report", tmp_path)
    assert done.exit_code == 2, done.output
    assert said in done.stderr
    assert not list(tmp_path.glob("report.*"))


def test_an_incomplete_last_row_is_named_and_a_folder_needs_results(tmp_path: Path) -> None:
    assert "contains no rows" in simulate("report", tmp_path).stderr
    (tmp_path / "rows.jsonl").write_text(ROW + ROW[:30])
    made = report(tmp_path)
    assert (made.row_count, list(made.not_shown)) == (1, ["rows.jsonl, line 2"])


def test_intervals_stay_within_what_a_figure_can_be() -> None:
    def bounds(name: str) -> tuple[float, float]:
        found = figure(rows_of("any", name, 0.1, 0.9), name)
        assert found is not None
        return found.low, found.high

    low, high = bounds("extra traffic %")
    assert low < 0 < 1 < high
    assert bounds("false deaths") == (0, high)
    assert bounds("recall") == (0, 1)


def test_a_plot_without_measured_values_is_left_out() -> None:
    def drawn(*series: Series) -> list[str]:
        return plots_of(Chart(title="t", x_label="x", y_label="y", series=series))

    theory = Series(name="theory", points=[(1, 1), (2, 2)], style=DASHED)
    assert drawn(theory, Series(name="absent", points=[])) == []
    (svg,) = drawn(Series(name="one", points=[(1, 1)]), Series(name="absent", points=[]))
    assert "<circle" in svg
    assert "absent" not in svg
    settings = {"members": 8, "loss": 0.1, "slow": 0.0, "health": "on"}
    zeros = Results(rows_of("false-positives", components.DEATHS, 0, 0, **settings))
    assert "<svg" not in report_of(zeros).html


def test_rows_of_a_command_that_no_longer_exists_are_still_shown() -> None:
    rows = rows_of("kernel", "detection_p50_ms", 4_321, machine="membership", peers=9)
    assert "4,321" in report_of(Results(rows)).markdown


def test_an_experiment_without_its_own_section_still_shows_its_figures() -> None:
    made = report_of(Results(rows_of("take-over", "not seated", 7, members=16)))
    assert "| take-over | not seated |\n| --- | --- |\n| members 16 | 7 |" in made.markdown


def test_the_sweep_section_has_a_line_for_each_setting() -> None:
    rows = [
        Result(experiment="sweep", settings={"loss": loss}, seed=n, plain={"seed": n, "died": 1})
        for n, loss in enumerate(("0", "0", "0.1"))
    ]
    lines = sweeps.sweeps(Results(rows)).tables[0].rows
    assert [line[:3] for line in lines] == [["loss 0", "2", "2"], ["loss 0.1", "1", "1"]]


def test_every_described_mutant_exists() -> None:
    assert set(worlds.MUTANT_DESCRIPTIONS) <= {mutant.name for mutant in MUTANTS}


@pytest.mark.parametrize("is_required", [False, True])
def test_missed_coverage_is_reported_and_fails_only_if_it_was_required(tiny, is_required):
    run = json.loads(simulate("run", tiny, "--json", *["--require-coverage"] * is_required).stdout)
    Path("run.json").write_text(json.dumps({**run, "never_exercised": ["P5"]}))
    made = report(Path())
    assert made.failures == (("run.json: never exercised P5",) if is_required else ())
    assert "P5" in made.markdown
