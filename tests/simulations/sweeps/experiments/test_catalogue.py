from __future__ import annotations

import json
from pathlib import Path

from simulations.engine.runs.provenance import build
from simulations.engine.runs.rows import read
from simulations.sweeps.experiments.catalogue import ExperimentRun, tasks_of, work
from simulations.sweeps.report.document import report_of
from tests.simulations.sweeps.report.helpers import row, simulate, write


def test_measure_writes_rows_resumes_and_the_report_shows_them(tmp_path: Path) -> None:
    arguments = ("measure", "engine", "--to", tmp_path, "--set", "seconds=1")
    first = simulate(*arguments, "--set", "entities=20", "--seeds", "0:2", "--json")
    assert first.exit_code == 0, first.output
    assert json.loads(first.stdout)["written"] == 2
    rows = tmp_path / "engine.jsonl"
    rows.write_text(rows.read_text() + '{"experiment": "engine", "sett')
    again = simulate(*arguments, "--set", "entities=20,30", "--seeds", "0:2", "--json")
    assert json.loads(again.stdout)["written"] == 2
    assert len(read(tmp_path).rows) == 4
    shown = simulate("report", tmp_path, "--json")
    assert shown.exit_code == 0, shown.output
    told = json.loads(shown.stdout)
    assert "Detection" in told["empty"]
    assert "Engine" not in told["empty"]
    assert "entities 30, seconds 1" in (tmp_path / "report.md").read_text()
    assert (tmp_path / "report.html").read_text().startswith("<!DOCTYPE html>")


def test_unknown_experiments_and_settings_are_refused_with_a_hint(tmp_path: Path) -> None:
    for arguments, said in (
        (("no-such",), "unknown experiment no-such"),
        (("engine", "--set", "speed=1"), "engine has no setting speed"),
        (("engine", "--set", "entities=many"), "entities must be a number"),
        (("engine", "--set", "entities=-4"), "entities must be at least 1"),
        (("detection", "--set", "members=0"), "members must be at least 2"),
        (("detection", "--set", "loss=5"), "loss must be at least 0 and below 1"),
        (("detection", "--set", "loss=nan"), "loss must be at least 0 and below 1"),
        (("detection", "--set", "kills=32"), "kills must be below members"),
        (("false-positives", "--set", "health=On"), "health must be on or off, not 'On'"),
        (("endurance", "--set", "liars=0.9"), "slow and liars together must be below 1"),
        (("partition", "--set", "inject_s=30"), "cut_s does not fit into inject_s"),
        (("engine", "--seeds", "4"), "a range A:B"),
    ):
        done = simulate("measure", *arguments, "--to", tmp_path)
        assert done.exit_code == 2, done.output
        assert said in done.stderr


def test_a_dead_worker_is_a_row_that_says_so_and_is_not_tried_again(tmp_path: Path) -> None:
    (task,) = tasks_of("engine", range(1), {"entities": ["5"]})
    dead = {**row("engine", 0, {}, **dict(task.settings)), "died": -9, "build": build()}
    text = report_of(read(write(tmp_path, dead))).markdown
    line = "hive simulate measure engine --set entities=5 --set seconds=5 --seeds 0:1 --to DIR"
    assert f"| worker died |  | `{line}` |" in text
    assert ExperimentRun([task], tmp_path / "rows.jsonl").waiting == []


def test_what_another_build_measured_is_measured_anew(tmp_path: Path) -> None:
    (task,) = tasks_of("engine", range(1), {"entities": ["5"], "seconds": ["1"]})
    older = {**work(task), "build": "another", "digest": "older"}
    running = ExperimentRun([task], write(tmp_path, older) / "rows.jsonl")
    assert running.waiting == [task]
    assert running.run(1) == 1
    assert [each.digest for each in read(tmp_path).rows] != ["older"]
    assert ExperimentRun([task], tmp_path / "rows.jsonl").waiting == []
