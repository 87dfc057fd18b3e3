import pytest

from hive.errors import ConfigError
from simulations.benchmarks.federation import replication
from simulations.benchmarks.single_node import compare
from tests.simulations.benchmarks.helpers import script


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("#!/bin/sh\necho hello\n", "is not a hive program"),
        ("#!/bin/sh\necho No module named hive >&2; exit 1\n", "1: No module named hive"),
        ("#!/moved/venv/bin/python\n", "or its interpreter"),
    ],
)
def test_a_wrong_baseline_is_refused_before_a_node_starts(tmp_path, monkeypatch, text, message):
    monkeypatch.setattr(replication, "HivePair", lambda *_: pytest.fail("a node was started"))
    with pytest.raises(ConfigError, match=message):
        compare.measure(baseline=script(tmp_path / "old", text))


@pytest.mark.slow
@pytest.mark.release
def test_compare_measures_every_row_and_checks_only_what_it_could_compare():
    report = compare.measure(memories_count=20, call_count=5, client_count=2, round_count=1)
    assert all(row.figures["hive"] > 0 for row in report.rows)
    assert [row.name for row in report.rows if row.is_met is not None] == [
        "HTTP calls per CPU s",
        "new agents' first quorum write, commits",
    ]
    assert report.text().count("not checked") == len(report.rows) - 2
    assert report.as_dict()["goal_met"]


@pytest.mark.parametrize(("is_required", "is_met"), [(True, False), (False, True)])
def test_only_a_missed_requirement_fails_the_comparison(is_required, is_met):
    row = compare.Row(
        "recall", {"hive": 8.0, "baseline": 10.0}, "baseline", "<=", 0.75, is_required
    )
    assert compare.CompareReport([row]).goal_met is is_met
    assert row.text().split()[1:5] == ["8.00", "10.00", "-", "0.80"]
    assert row.text().endswith("not reached" if is_met else "MISSED")
    checked = "none" if is_met else "recall"
    assert f"Required goals checked in this run: {checked}." in compare.CompareReport([row]).text()
