"""The benchmarks of whole processes, at sizes that only show that they work."""

import pytest

from hive.errors import ConfigError, StateError
from simulations.benchmarks.federation import replication
from simulations.benchmarks.federation.replication import Cost, ReplicationReport
from simulations.benchmarks.single_node import compare, startup


@pytest.mark.slow
@pytest.mark.release
def test_replication_counts_both_nodes_in_every_phase():
    report = replication.measure(single_count=100, batch_count=8, round_count=1, memory_count=0)
    assert list(report.costs) == list(replication.GOALS)
    assert all(min(costs["hive"]) > 0 for costs in report.costs.values())
    assert report.as_dict()["goal_met"] is None
    assert "not checked" in report.text()


@pytest.mark.parametrize(("client_us", "is_met"), [(10, True), (50, False)])
def test_the_clients_time_counts_against_the_goal(client_us, is_met):
    costs = {"hive": Cost(client_us, 40, 40), "hypercore": Cost(0, 30, 30)}
    assert ReplicationReport({"single": costs}).as_dict()["goal_met"] is is_met


def test_a_folder_without_hypercore_is_refused(tmp_path):
    with pytest.raises(ConfigError, match="cannot run hypercore"):
        replication.measure(hypercore=tmp_path)


def script(path, text):
    path.write_text(text)
    path.chmod(0o700)
    return path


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
def test_a_baseline_that_recalls_nothing_gets_no_figure(tmp_path):
    with pytest.raises(StateError, match="old did not recall"):
        startup.measure(1, baseline=script(tmp_path / "old", "#!/bin/sh\necho recall\n"))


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


@pytest.mark.slow
@pytest.mark.release
def test_the_load_curve_follows_writes_of_known_and_new_agents_to_every_node():
    report = replication.measure(org_count=1, rate_min=10, rate_max=10, step_s=2)
    assert [series.name for series in report.series] == ["hive, known agents", "hive, new agents"]
    for series in report.series:
        (point,) = series.points
        assert 0 < point.accepted_per_s <= point.offered_per_s
        assert point.delay_p99_ms > 0
    assert report.goal_met
    assert "hive, new agents" in report.text()


@pytest.mark.parametrize(
    ("settings", "message"),
    [({"rate_min": 0}, "rate_min"), ({"rate_max": 5}, "rate_min"), ({"step_s": 60}, "8,192")],
)
def test_a_load_curve_that_cannot_be_measured_is_refused(settings, message):
    with pytest.raises(ConfigError, match=message):
        replication.measure(org_count=2, **settings)
