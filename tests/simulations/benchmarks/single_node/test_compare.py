from contextlib import closing

import lmdb
import pytest

from hive.errors import ConfigError
from simulations.benchmarks.federation import steady_writes
from simulations.benchmarks.federation.steady_writes import SteadyRun
from simulations.benchmarks.fixtures import compared_systems
from simulations.benchmarks.fixtures.running_nodes import Usage
from simulations.benchmarks.fixtures.write_floor import WriteFloor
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
    monkeypatch.setattr(steady_writes, "_Mesh", lambda *_: pytest.fail("a node was started"))
    with pytest.raises(ConfigError, match=message):
        compare.measure(baseline=script(tmp_path / "old", text))


@pytest.mark.slow
@pytest.mark.release
def test_compare_measures_every_row_and_checks_only_what_it_could_compare(monkeypatch):
    monkeypatch.setattr(compared_systems, "HIVE_DELAY_S", 0)
    report = compare.measure(memories_count=200, call_count=20, client_count=2, round_count=1)
    assert all(row.figures["hive"] > 0 for row in report.rows)
    assert report.search.systems[0].answered["recall"] > 0.5
    assert [run.program for run in report.steady_runs] == ["hive"]
    assert [row.name for row in report.rows if row.is_met is not None] == [
        "HTTP calls per CPU s",
        "new agents' first quorum write, commits",
        "steady write, writer and floor, CPU ms",
        "steady write, receiver and floor, CPU ms",
    ]
    assert report.text().count("not checked") == len(report.rows) - 4
    assert report.as_dict()["goal_met"]


def test_without_memories_only_the_medians_of_steady_writes_are_reported(monkeypatch):
    runs = [
        *(SteadyRun("hive", ms, ms / 2, 1.5, 8.0, 5.0) for ms in (5.0, 60.0, 6.0)),
        *(SteadyRun("baseline", ms, 2.0, 9.0, 10.0, 5.0) for ms in (12.0, 1.0, 13.0)),
    ]
    monkeypatch.setattr(compare, "measure_steady", lambda *_: runs)
    report = compare.measure(memories_count=0)
    assert [row.result for row in report.rows] == [0.5, 1.5, 0.8, 4.0, 2.0]
    assert [row.is_met for row in report.rows] == [True, False, True, True, True]
    assert report.as_dict()["steady_runs"][1]["writer_cpu_ms"] == 60
    assert runs[1].text() in report.text()


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"memories_count": 0, "texts": "texts.txt"}, "only steady"),
        ({"memories_count": 0, "call_count": 9000}, "8,192"),
    ],
)
def test_steady_writes_that_cannot_be_measured_are_refused(settings, message):
    with pytest.raises(ConfigError, match=message):
        compare.measure(**settings)


def test_the_idle_load_is_subtracted_for_the_length_of_the_run():
    idle = Usage(10, {"writer": 0.5, "receiver": 0.25})
    busy = Usage(20, {"writer": 3, "receiver": 1})
    assert busy.above_ms(idle) == {"writer": 2_000, "receiver": 500}


def test_the_floor_commits_each_write(tmp_path):
    with closing(WriteFloor(tmp_path, 2)) as floor:
        assert all(floor.receive_cpu_s(floor.frame(text)) > 0 for text in ("pump", "valve"))
    with lmdb.open(str(tmp_path), max_dbs=3, lib_version=0) as store:
        rows = store.open_db(b"rows")
        with store.begin(db=rows) as transaction:
            stored = [value for _, value in transaction.cursor()]
    assert len(stored) == 2
    assert stored[1].endswith(b"valve")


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
