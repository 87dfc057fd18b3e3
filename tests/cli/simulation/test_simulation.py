"""The commands of `hive simulate`, on small worlds."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from cli.simulation.reports import grid_of
from hive.errors import StateError
from simulations.peers.invariants.guarantees import Violation
from simulations.sweeps.scenario import parse
from simulations.sweeps.shrinking import Shrinker
from simulations.sweeps.trial import Case, Outcome, case_of, run
from tests.cli.simulation.helpers import ONE_RUN, ROOT
from tests.support.simulations.tiny_world import TINY, simulate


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
    line = ("fleet", "--peers", 2, "--estimate")
    assert "acts as --cell 2" in simulate(*line, "--cell", 9).stderr
    assert "--cell" not in simulate(*line).stderr


def test_a_list_is_one_value_of_a_setting(tiny: Path) -> None:
    assert grid_of(('orgs=["a","b"],["c"]', "loss=0,0.1")) == (
        ("orgs", ('["a","b"]', '["c"]')),
        ("loss", ("0", "0.1")),
    )
    assert simulate("run", tiny, "--set", 'regions=["eu","us"]').exit_code == 0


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
