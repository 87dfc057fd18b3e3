"""Checks that `hive bench` has a command for every benchmark, and validates its arguments."""

from __future__ import annotations

import ast
import json
from pathlib import Path

from click.testing import CliRunner

from cli.main import main
from cli.simulation.bench import BENCHES, LEAST

FOLDER = Path(__file__).resolve().parents[3] / "simulations" / "benchmarks"


def measures(path: Path) -> bool:
    tree = ast.parse(path.read_text(encoding="utf-8"))
    return any(isinstance(node, ast.FunctionDef) and node.name == "measure" for node in tree.body)


def test_every_benchmark_of_the_tree_has_its_command() -> None:
    assert sorted(BENCHES) == sorted(path.stem for path in FOLDER.glob("*/*.py") if measures(path))


def test_a_benchmark_prints_its_report_and_exits_by_its_goals() -> None:
    words = ["bench", "storage", "--set", "writes_per_waiter=4", "--set", "memory_count=64"]
    done = CliRunner().invoke(main, [*words, "--json"])
    report = json.loads(done.stdout)
    assert done.exit_code == (0 if report["goal_met"] else 1)


def test_a_benchmark_size_that_is_too_small_is_refused_before_it_runs() -> None:
    for name, least in LEAST.items():
        for argument, count in least.items():
            words = ["bench", name, "--set", f"{argument}={count - 1}"]
            done = CliRunner().invoke(main, words)
            assert done.exit_code == 2
            assert f"{argument} must be at least {count}" in done.stderr
    done = CliRunner().invoke(main, ["bench", "reconciliation", "--set", "deltas_count=1000"])
    assert done.exit_code == 2
    assert "at most half of the deltas can differ" in done.stderr


def test_a_value_that_is_not_a_count_is_refused_by_name() -> None:
    for value in ("-1", "abc", ""):
        done = CliRunner().invoke(main, ["bench", "fleet", "--set", f"org_count={value}"])
        assert done.exit_code == 2
        assert f"org_count must be a whole number of at least 3, not {value!r}" in done.stderr


def test_a_number_out_of_range_is_refused_before_anything_runs() -> None:
    for number in (str(2**63), "9" * 5_000):
        done = CliRunner().invoke(main, ["bench", "network", "--set", f"seed={number}"])
        assert done.exit_code == 2
        assert "seed must be at most" in done.stderr
