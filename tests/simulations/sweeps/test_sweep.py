"""Checks that sweeps resume correctly, and that a failing seed can be replayed and shrunk.

The tests run small sweeps with interrupts, and with results files that are torn or foreign.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from simulations.engine.runs import provenance
from simulations.engine.runs.pool import Died, Pool
from simulations.peers.invariants.guarantees import Violation
from simulations.sweeps import sweep
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.sweep import Sweep, SweepConfig, Task, tasks_of, work
from simulations.sweeps.trial import Outcome, Trial, case_of, parse_case
from tests.support.simulations.tiny_world import TINY, Here, simulate


def waiting(source: Path, rows: Path, end: int = 3) -> Sweep:
    return Sweep(tasks_of(str(source), SweepConfig(first=0, end=end, twice_every=0)), rows)


def write_rows(source: Path, rows: Path, end: int = 3) -> list[str]:
    made = [work(task) for task in tasks_of(str(source), SweepConfig(first=0, end=end))]
    lines = [json.dumps(row) for row in made if not row["turn"]]
    rows.write_text("\n".join(lines) + "\n")
    return lines


@pytest.mark.slow
def test_a_torn_line_is_removed_before_appending(tiny: Path) -> None:
    rows = Path("rows")
    lines = write_rows(tiny, rows)
    for torn, left in ((lines[2][:40], [2]), (lines[2], [])):
        rows.write_text("\n".join(lines[:2]) + "\n" + torn)
        running = waiting(tiny, rows)
        assert [task.seed for task in running.waiting] == left
        running.run(Pool(work, 1))
        assert waiting(tiny, rows).waiting == []


def test_a_file_that_holds_other_things_than_rows_is_refused_and_left_alone(tiny: Path) -> None:
    case, notes = Path("case.json"), Path("notes.txt")
    assert simulate("run", tiny, "--case", case).exit_code == 0
    notes.write_text("seen today:\n")
    for path in (case, notes):
        before = path.read_bytes()
        for command in (("sweep", tiny, "--seeds", "0:1"), ("fleet", "--peers", 2)):
            done = simulate(*command, "--rows", path)
            assert (done.exit_code, path.read_bytes()) == (2, before), done.output
            assert "line 1: not a result row" in done.stderr


@pytest.mark.slow
def test_a_sweep_makes_the_folder_of_its_rows(tiny: Path) -> None:
    rows = Path("new") / "rows.jsonl"
    assert simulate("sweep", tiny, "--seeds", "0:1", "--rows", rows).exit_code == 0
    assert len(rows.read_text().splitlines()) == 2


def test_rows_of_another_scenario_setting_or_build_are_neither_reused_nor_summed(
    tiny: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    rows = Path("rows")
    write_rows(tiny, rows)
    assert waiting(tiny, rows).summary.row_count == 3
    tiny.write_text(TINY.replace("writes = 4", "writes = 5"))
    other = waiting(tiny, rows)
    assert (len(other.waiting), other.summary.row_count) == (3, 0)
    tiny.write_text(TINY)
    assert waiting(tiny, rows, end=2).summary.row_count == 2
    monkeypatch.setattr(sweep, "build", lambda: f"not {provenance.build()}")
    assert len(waiting(tiny, rows).waiting) == 3


class Interrupted(Pool[Task, dict[str, Any]]):
    """Simulates Ctrl-C after the second result."""

    def run(self, tasks: Any) -> Iterator[Any]:
        results = super().run(tasks)
        yield next(results)
        yield next(results)
        raise KeyboardInterrupt


@pytest.mark.slow
def test_an_interrupt_keeps_what_a_sweep_did(tiny: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    arguments = ("sweep", tiny, "--seeds", "0:3", "--rows", "rows", "--twice-every", 0, "--json")
    with monkeypatch.context() as patched:
        patched.setattr(sweep, "engine_of", lambda *_: Interrupted(work, 1))
        done = simulate(*arguments)
    assert done.exit_code == 1
    told = json.loads(done.stdout)
    assert (told["rows"], told["is_whole"]) == (2, False)
    assert len(waiting(tiny, Path("rows")).waiting) == 1
    again = json.loads(simulate(*arguments).stdout)
    assert (again["rows"], again["is_whole"]) == (3, True)


class Broken(Trial):
    """A trial that reports every crash as a violation."""

    def run(self, *_: Any, **__: Any) -> Outcome:
        outcome = super().run()
        crashes = [fault for fault in self.case.faults if fault.name == "crash"]
        broken = tuple(Violation("P8", fault.at_us, "node-0", "it") for fault in crashes[:1])
        return replace(outcome, violations=broken)


@pytest.mark.parametrize("command", ["run", "sweep"])
def test_a_failing_seed_prints_its_replay_command_and_is_shrunk(
    command: str, tiny: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # `shrinking` comes first: if it were imported later, it would keep the patched `trial.run`.
    for module in ("shrinking.run", "sweep.run", "trial.Trial", "trial.run"):
        judge: Any = Broken if module == "trial.Trial" else lambda case, **_: Broken(case).run()
        monkeypatch.setattr(f"simulations.sweeps.{module}", judge)
    monkeypatch.setattr(sweep, "engine_of", lambda *_: Here())
    settings = ("--set", "faults.slow node=1", "--json")
    seeds = ("--seed", 2) if command == "run" else ("--seeds", "2:3", "--twice-every", 0)
    done = simulate(command, tiny, *seeds, *settings)
    assert done.exit_code == 1, done.output
    told = json.loads(done.stdout)
    line = told["replay"] if command == "run" else told["replay"][0]
    words = shlex.split(line)
    assert words[:4] == ["hive", "simulate", "run", "a world.toml"]
    assert simulate(*words[2:], "--shrink", 0).exit_code == 1
    text = simulate(command, tiny, *seeds, "--shrink", 0).stdout
    assert re.search(r"(?m)^P8 +\d+ +1 +an acknowledged write survives$", text)
    assert re.search(r"(?m)^P8 violated.*node-0:? it$", text)
    smallest = parse_case(Path(told["smallest"]["case"]).read_text())
    assert [fault.name for fault in smallest.faults] == ["crash"]
    assert simulate(*shlex.split(told["smallest"]["replay"])[2:]).exit_code == 1


def test_a_finding_is_reported_even_if_it_cannot_be_shrunk(
    tiny: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("simulations.sweeps.sweep.run", lambda case, **_: Broken(case).run())
    monkeypatch.setattr(sweep, "engine_of", lambda *_: Here())
    arguments = ("sweep", tiny, "--seeds", "2:3", "--twice-every", 0, "--json")

    def interrupted(*_: Any, **__: Any) -> None:
        raise KeyboardInterrupt

    for why in ("not deterministic (P14)", "interrupted"):
        done = simulate(*arguments)
        assert (done.exit_code, len(json.loads(done.stdout)["findings"])) == (1, 1)
        assert "seed 2 was not shrunk: " in done.stderr
        assert why in done.stderr
        monkeypatch.setattr("simulations.sweeps.shrinking.Shrinker.__init__", interrupted)


class Backwards(Pool[Task, dict[str, Any]]):
    """Finishes the seeds in reverse order."""

    def run(self, tasks: Any) -> Iterator[Any]:
        return ((task, Died(task, -9)) for task in reversed(list(tasks)))


def test_findings_are_reported_in_seed_order(tiny: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sweep, "engine_of", lambda *_: Backwards(work, 1))
    arguments = ("sweep", tiny, "--seeds", "0:12", "--twice-every", 0)
    told = json.loads(simulate(*arguments, "--json").stdout)
    assert [row["seed"] for row in told["findings"]] == list(range(12))
    text = simulate(*arguments).stdout
    assert "12 of 12 runs failed" in text
    assert "worker died: exit code -9" in text
    assert "and 2 more (use --json to list them)" in text


def test_a_matrix_setting_is_relative_to_the_current_directory(tiny: Path) -> None:
    Path("trips.tsv").write_text("0 90 90\n90 0 90\n90 90 0\n")
    placed = with_settings(load("two-orgs"), {"matrix": "trips.tsv"})
    assert Trial(case_of(placed, 1)).world.network.topology.base_us(0, 1) == 45_000
    again = with_settings(placed, {"loss": "0.01"})
    assert again.matrix_text == placed.matrix_text
