"""Goal: `hive simulate` runs, sweeps, replays and shrinks. Method: small worlds, by the command."""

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
from simulations.invariants.guarantees import Violation
from simulations.sweeps.scenario import parse
from simulations.sweeps.shrinking import Shrinker
from simulations.sweeps.sweep import Summary, Sweep, SweepConfig, tasks_of, work
from simulations.sweeps.trial import Case, Outcome, case_of, run
from tests.simulations.tiny_world import TINY, simulate

ROOT = Path(__file__).resolve().parents[2]


def test_run_says_how_each_promise_stands_and_writes_the_case_it_can_replay(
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


def test_a_sweep_sums_up_goes_on_and_runs_some_seeds_twice(tiny: Path, tmp_path: Path) -> None:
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


def test_a_sweep_that_never_saw_what_its_scenario_is_for_fails_and_names_it(tmp_path: Path) -> None:
    path = tmp_path / "purpose.toml"
    path.write_text('occurs = ["crash", "fork found"]\n' + TINY)
    done = simulate("sweep", path, "--seeds", "0:1", "--workers", 1, "--json")
    assert done.exit_code == 1
    assert json.loads(done.stdout)["never_exercised"] == ["fork found"]
    path.write_text('exercises = ["P1", "P5"]\n' + TINY)
    one = simulate("run", path)
    assert one.exit_code == 1
    assert "P5: required by this scenario but never seen" in one.stdout
    path.write_text('occurs = ["crash", "restarted"]\n' + TINY)
    assert simulate("sweep", path, "--seeds", "0:1", "--workers", 1).exit_code == 0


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


def test_half_of_two_runs_is_the_faster_one() -> None:
    told = Summary(converged_us=[9_000_000, 1_000_000]).to_plain()
    assert told["converged_s"] == {"p50": 1.0, "p90": 9.0, "max": 9.0}


def test_one_history_beside_a_dead_worker_is_compared_with_nothing(tiny: Path) -> None:
    (task,) = tasks_of(str(tiny), SweepConfig(first=0, end=1, twice_every=0))
    row, summary = work(task), Summary()
    summary.add({**task.named, "died": -9})
    summary.add({**row, "turn": 1})
    assert summary.checked["P14"] == 0
    summary.add(row)
    assert summary.checked["P14"] == 1


def test_a_case_shrinks_to_the_faults_that_matter() -> None:
    """The judge calls a case broken while one certain fault and one certain deed are in it."""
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


def test_one_seed_is_one_history_in_two_processes_and_under_two_hash_seeds(tiny: Path) -> None:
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
