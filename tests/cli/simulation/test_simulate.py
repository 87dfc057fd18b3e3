"""Tests the `run`, `sweep`, `replay` and `shrink` commands of `hive simulate` on small worlds."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from cli.simulation.reports import grid_of
from hive.errors import ConfigError, StateError
from simulations.peers.invariants.guarantees import Violation
from simulations.sweeps.by_setting import SettingSummary
from simulations.sweeps.scenario import parse
from simulations.sweeps.shrinking import Shrinker
from simulations.sweeps.sweep import Summary, Sweep, SweepConfig, tasks_of, work
from simulations.sweeps.trial import Case, Outcome, case_of, run
from tests.support.simulations.tiny_world import TINY, Here, simulate

ROOT = Path(__file__).resolve().parents[3]
ONE_RUN = ("--seeds", "0:1", "--workers", 1, "--twice-every", 0)


@pytest.fixture
def in_process(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes sweeps run in this process."""
    monkeypatch.setattr("simulations.sweeps.sweep.engine_of", lambda *_: Here())


def test_run_reports_each_guarantee_and_writes_a_replayable_case(
    tiny: Path, tmp_path: Path
) -> None:
    case = tmp_path / "case.json"
    one = simulate("run", tiny, "--seed", 3, "--case", case, "--json")
    assert one.exit_code == 0, one.output
    told = json.loads(one.stdout)
    assert told["promises"]["P8"].startswith("checked ")
    assert told["promises"]["P7"] == "never exercised"
    assert told["promises"]["P6"] == "never exercised"
    again = json.loads(simulate("replay", case, "--json").stdout)
    assert again["digest"] == told["digest"]


def test_wrong_input_is_refused_with_a_hint(tiny: Path, tmp_path: Path) -> None:
    case = tmp_path / "case.json"
    case.write_text('{\n "version": 0\n}')
    binary = tmp_path / "binary.json"
    binary.write_bytes(bytes(range(256)))
    refused = (
        (("run", "no-such"), "unknown scenario no-such"),
        (("run", tiny, "--set", "speed=1"), "unknown setting speed"),
        (("run", tiny, "--set", "loss=1,2"), "is not in the form KEY=VALUE"),
        (("sweep", tiny, "--seeds", "9"), "a range A:B"),
        (("measure", "engine", "--seeds", f"1:{2 + (1 << 64)}"), "64-bit integers"),
        (("fleet", "--seed", 1 << 64), "is not in the range 0<=x<="),
        (("replay", case), "line 2: the case has version 0"),
        (("shrink", case), "line 2: the case has version 0"),
        (("replay", binary), "line 1: not a case file"),
    )
    for arguments, said in refused:
        done = simulate(*arguments)
        assert done.exit_code == 2, (arguments, done.output)
        assert said in done.stderr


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


def test_a_setting_counts_each_failed_seed_once_and_no_repeat_in_its_figures() -> None:
    good = {"digest": "a", "violations": [], "cpu_s": 1, "virtual_us": 2e6, "converged_us": 3e6}
    group = SettingSummary({})
    for row in (
        {**good, "seed": 0, "traffic": {"eu>us": 600}},
        {**good, "seed": 0, "turn": 1, "cpu_s": 50, "converged_us": 9e6},
        {**good, "seed": 1, "violations": ["P9"], "converged_us": None},
        {**good, "seed": 1, "violations": ["P9"], "turn": 1},
        {**good, "seed": 2, "converged_us": 1e6},
        {**good, "seed": 2, "turn": 1, "digest": "b"},
        {"seed": 3, "died": -9},
    ):
        group.add(row)
    assert group.cells() == ["4", "3", "1", "3", "0.3", "1"]
    assert SettingSummary({}).cells() == ["0", "0", "–", "–", "–", "–"]


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("run {} --set loss=2 --set loss=0.1", "--set loss is given more than once"),
        ("run {} --set writes=1 --set users.write_count=2", "are the same setting"),
        ("run {} --set operations=2", "no effect while governance.voters is 0"),
        ("sweep {} --seeds 0:1 --twice-every 0 --set loss=0,0", "repeats a value"),
        ("sweep {} --seeds 0:1 --twice-every 0 --set kinds=[]", "while liars.count is 0"),
    ],
)
@pytest.mark.usefixtures("in_process")
def test_a_flag_without_effect_gives_a_warning(line: str, said: str, tiny: Path) -> None:
    done = simulate(*(tiny if word == "{}" else word for word in line.split()))
    assert done.exit_code == 0, done.output
    assert said in done.stderr


def test_an_unknown_setting_is_refused(tiny: Path) -> None:
    done = simulate("run", "laptop", "--set", "about.text=1", "--case", "c")
    assert done.exit_code == 2
    assert "unknown setting about.text" in done.stderr
    assert list(Path().iterdir()) == [tiny]


def test_a_cell_larger_than_the_fleet_is_reported_if_it_was_typed() -> None:
    line = ("fleet", "--peers", 2, "--seconds", 1, "--workers", 1)
    assert "acts as --cell 2" in simulate(*line, "--cell", 9).stderr
    assert "--cell" not in simulate(*line).stderr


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


def test_a_list_is_one_value_of_a_setting(tiny: Path) -> None:
    assert grid_of(('orgs=["a","b"],["c"]', "loss=0,0.1")) == (
        ("orgs", ('["a","b"]', '["c"]')),
        ("loss", ("0", "0.1")),
    )
    assert simulate("run", tiny, "--set", 'regions=["eu","us"]').exit_code == 0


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


def test_a_case_shrinks_to_the_faults_that_matter() -> None:
    """The fake judge fails a case as long as it has one particular fault and one user action."""
    case = case_of(
        parse(TINY.replace('"crash" = 1', "all = 1").replace("nodes = 1", "nodes = 4"), "t"), 1
    )
    assert len(case.faults) > 25
    early_us = 3_000_000
    fault = next(f for f in case.faults if getattr(f, "node", 9) < 2 and 0 < f.at_us < early_us)
    deed = next(d for d in case.deeds if d.node < 2 and d.at_us < early_us)
    good = run(case_of(parse(TINY, "tiny"), 1))

    def judge(given: Case) -> Outcome:
        is_there = any(
            (f.at_us, f.name, getattr(f, "node", None)) == (fault.at_us, fault.name, fault.node)
            for f in given.faults
        )
        is_broken = is_there and deed in given.deeds
        broken = (Violation("P9", 1, "", "it"),) if is_broken else ()
        return _with(good, broken)

    shrunk = Shrinker(case, judge=judge).shrink()
    assert [f.name for f in shrunk.case.faults] == [fault.name]
    assert shrunk.case.deeds == (deed,)
    assert shrunk.promise == "P9"
    assert shrunk.case.scenario.world.nodes < 4
    assert shrunk.case.scenario.phases.inject_s < 4
    assert shrunk.case.scenario.phases.converge_s == case.scenario.phases.converge_s
    with pytest.raises(StateError):
        Shrinker(case_of(parse(TINY, "tiny"), 1))


def _with(outcome: Outcome, violations: tuple[Violation, ...]) -> Outcome:
    return replace(outcome, violations=violations)


def test_a_seed_gives_the_same_history_across_processes_and_hash_seeds(tiny: Path) -> None:
    script = (
        "from simulations.sweeps.trial import *; from simulations.sweeps.scenario import load; "
        f"print(run(case_of(load({str(tiny.resolve())!r}), 5)).digest)"
    )
    digests = {
        subprocess.run(
            [sys.executable, "-c", script],
            cwd=ROOT,
            env={**os.environ, "PYTHONHASHSEED": salt},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for salt in ("0", "1")
    }
    assert len(digests) == 1


def test_a_case_replaces_only_another_case(tiny, tmp_path):
    scenario, case = tiny.read_bytes(), tmp_path / "case.json"
    for _ in range(2):
        assert simulate("run", tiny, "--case", case).exit_code == 0
    for arguments in (("run", tiny, "--case", tiny), ("shrink", case, "--to", tiny)):
        refused = simulate(*arguments)
        assert refused.exit_code == 2
        assert "not a case file" in refused.output
    assert tiny.read_bytes() == scenario


def test_a_scenario_may_start_with_a_byte_order_mark(tiny):
    tiny.write_text(tiny.read_text(), encoding="utf-8-sig")
    assert simulate("run", tiny).exit_code == 0


def test_a_whole_last_row_without_a_newline_is_kept(tiny, tmp_path, in_process):
    rows = tmp_path / "rows.jsonl"
    simulate("sweep", tiny, *ONE_RUN, "--rows", rows)
    first = rows.read_bytes()
    rows.write_bytes(first.rstrip())
    assert simulate("sweep", tiny, *ONE_RUN, "--set", "loss=0", "--rows", rows).exit_code == 0
    assert rows.read_bytes().startswith(first)
    assert len(rows.read_bytes().splitlines()) == 2


def test_the_report_keeps_failures_from_before_a_scenario_was_edited(tiny, tmp_path, in_process):
    rows = tmp_path / "results" / "rows.jsonl"
    simulate("sweep", tiny, *ONE_RUN, "--rows", rows)
    violation = {"promise": "P9", "at_us": 1, "node": "", "text": "replicas differ"}
    rows.write_text(json.dumps({**json.loads(rows.read_text()), "violations": [violation]}) + "\n")
    tiny.write_text(tiny.read_text().replace("writes = 4", "writes = 2"))
    simulate("sweep", tiny, *ONE_RUN, "--rows", rows)
    simulate("report", rows.parent)
    text = (rows.parent / "report.md").read_text()
    assert "1 of 2 runs failed, over 2 settings" in text
    assert "earlier version" in text
