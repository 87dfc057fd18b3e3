from __future__ import annotations

import json
from pathlib import Path

import pytest

from hive.errors import ConfigError
from simulations.sweeps.sweep import Summary, Sweep, SweepConfig, tasks_of, work
from tests.cli.simulation.helpers import ONE_RUN, ROOT
from tests.support.simulations.tiny_world import TINY, simulate


def test_a_sweep_summarises_resumes_and_runs_some_seeds_twice(tiny: Path, tmp_path: Path) -> None:
    rows = tmp_path / "rows.jsonl"
    arguments = ("sweep", tiny, "--seeds", "0:3", "--rows", rows, "--workers", 1)
    first = json.loads(simulate(*arguments, "--json").stdout)
    assert first["findings"] == []
    assert first["rows"] == 4
    assert first["promises"]["P14"] == "checked 1 times"
    lines = rows.read_text().splitlines()
    rows.write_text("\n".join(lines[:2]) + "\n" + lines[2][:40])
    running = Sweep(tasks_of(str(tiny), SweepConfig(first=0, end=3)), rows)
    assert len(running.waiting) == 2
    rows.write_text("nothing\n" + lines[0] + "\n")
    with pytest.raises(ConfigError, match="line 1: not a result row"):
        Sweep([], rows)


@pytest.mark.usefixtures("in_process")
@pytest.mark.parametrize("command", ["run", "sweep"])
def test_missing_coverage_is_named_and_fails_only_when_required(command: str, tiny: Path) -> None:
    line = (command, tiny, *(ONE_RUN if command == "sweep" else ()))
    tiny.write_text('exercises = ["P1", "P5"]\noccurs = ["crash", "fork found"]\n' + TINY)
    lenient, strict = simulate(*line), simulate(*line, "--require-coverage", "--json")
    assert (lenient.exit_code, strict.exit_code) == (0, 1)
    assert "never exercised (not a failure; try more seeds):\n  P5" in lenient.stdout
    missed = ["P5", "fork found"] if command == "sweep" else ["P5"]
    assert json.loads(strict.stdout)["never_exercised"] == missed
    tiny.write_text('exercises = ["P1"]\noccurs = ["crash", "restarted"]\n' + TINY)
    assert simulate(*line, "--require-coverage").exit_code == 0


def test_every_sweep_in_ci_requires_coverage() -> None:
    lines = (ROOT / ".ci" / "run").read_text().splitlines()
    sweeps = [line for line in lines if "hive simulate sweep" in line]
    assert sweeps
    assert [line for line in sweeps if "--require-coverage" not in line] == []


@pytest.mark.usefixtures("in_process")
def test_a_sweep_prints_a_line_for_each_setting_also_when_resumed(tiny: Path) -> None:
    line = ("sweep", tiny, "--seeds", "0:2", "--set", "writes=3,1", "--rows", "r", "--workers", 1)
    lines = [each.split() for each in simulate(*line).stdout.splitlines()]
    head = next(at for at, words in enumerate(lines) if words[:3] == ["writes", "seeds", "failed"])
    assert [words[:3] for words in lines[head + 1 : head + 3]] == [["3", "2", "0"], ["1", "2", "0"]]
    Path("r").write_text("".join(reversed(Path("r").read_text().splitlines(keepends=True))))
    resumed = json.loads(simulate(*line, "--json").stdout)["by_setting"]
    assert [(each["settings"], each["seeds"]) for each in resumed] == [
        ({"writes": "3"}, 2),
        ({"writes": "1"}, 2),
    ]


def test_a_sweep_can_enable_a_table_and_keeps_the_values_in_it(tiny: Path) -> None:
    tiny.write_text(TINY + "[governance]\nvoter_changes = 2\n")
    grid = (("voters", ("0", "1")), ("operations", ("3", "4")))
    tasks = tasks_of(str(tiny), SweepConfig(first=0, end=1, grid=grid, twice_every=0))
    assert len({task.key for task in tasks}) == 4
    last = tasks[-1].scenario.governance
    assert (last.voters, last.operations, last.voter_changes) == (1, 4, 2)


def test_a_grid_runs_every_combination() -> None:
    config = SweepConfig(
        first=0, end=2, grid=(("loss", ("0", "0.05")), ("nodes", ("5", "6"))), twice_every=0
    )
    tasks = tasks_of("two-orgs", config)
    assert len(tasks) == 8
    assert {(t.scenario.world.loss, t.scenario.world.nodes) for t in tasks} == {
        *((0.0, 5), (0.0, 6)),
        *((0.05, 5), (0.05, 6)),
    }


def test_a_dead_worker_and_two_histories_are_findings_of_a_summary(tiny: Path) -> None:
    (task,) = tasks_of(str(tiny), SweepConfig(first=0, end=1, twice_every=0))
    row, summary = work(task), Summary()
    summary.add(row)
    summary.add({**row, "turn": 1, "digest": "other"})
    summary.add({**task.named, "died": -9})
    assert len(summary.findings) == 2
    assert summary.findings[0]["violations"][0]["promise"] == "P14"
    assert summary.findings[1]["source"] == str(tiny)


def test_the_median_of_two_runs_is_the_faster_one() -> None:
    told = Summary(converged_us=[9_000_000, 1_000_000]).to_plain()
    assert told["converged_s"] == {"p50": 1.0, "p90": 9.0, "max": 9.0}


def test_a_run_whose_repeat_died_is_not_compared(tiny: Path) -> None:
    (task,) = tasks_of(str(tiny), SweepConfig(first=0, end=1, twice_every=0))
    row, summary = work(task), Summary()
    summary.add({**task.named, "died": -9})
    summary.add({**row, "turn": 1})
    assert summary.checked["P14"] == 0
    summary.add(row)
    assert summary.checked["P14"] == 1


def test_a_whole_last_row_without_a_newline_is_kept(tiny, tmp_path, in_process):
    rows = tmp_path / "rows.jsonl"
    simulate("sweep", tiny, *ONE_RUN, "--rows", rows)
    first = rows.read_bytes()
    rows.write_bytes(first.rstrip())
    assert simulate("sweep", tiny, *ONE_RUN, "--set", "loss=0", "--rows", rows).exit_code == 0
    assert rows.read_bytes().startswith(first)
    assert len(rows.read_bytes().splitlines()) == 2
