"""The short form of the `decade` scenario, its growth figures and their plots."""

import json
from pathlib import Path

import pytest

from hive.errors import ConfigError
from hive.protocol.consensus.history.pruning import Pruner
from hive.protocol.gc.garbage import Marking
from simulations.peers.years.growth import growth_percent, verdict
from simulations.sweeps.report.document import report
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.sweep import Summary, Task, work
from tests.support.simulations.tiny_world import simulate

SHORT = {
    "nodes": "5",
    "orgs": '["acme", "bell"]',
    "voters": "1",
    "years.count": "3",
    "periods": "2",
    "memories": "10",
    "renewal_h": "480",
}
RECORDED = Path(__file__).parents[4] / "simulations/results/decade/decade.jsonl"


@pytest.mark.slow
@pytest.mark.release
def test_three_years_keep_the_guarantees_and_a_constant_store_of_deltas():
    scenario = with_settings(load("decade"), SHORT)
    row, summary = work(Task(scenario, (), 0)), Summary()
    summary.add(row)
    assert row["violations"] == []
    assert summary.unexercised(scenario) == []
    _, second, third = row["years"]
    assert third["live_memories"] == second["live_memories"] > 0
    # A batch that is stored as single deltas, not as one run, adds 5% to a store this small.
    growth = [third[each]["deltas"] / second[each]["deltas"] for each in ("disk", "voter_disk")]
    assert min(growth) <= 1.01
    assert max(growth) <= 1.12
    assert third["voter_disk"]["governance entries"] > 4 * third["disk"]["governance entries"]
    assert third["join_bytes"] > third["disk"]["deltas"] // 2
    assert third["join_checks"] > third["live_memories"] // 5


@pytest.mark.slow
def test_the_run_fails_without_collection_and_without_pruning(monkeypatch):
    monkeypatch.setattr(Marking, "_is_candidate", lambda self, signed: False)
    monkeypatch.setattr(Pruner, "keeps_history", True)
    settings = SHORT | {"nodes": "4", "orgs": '["acme"]'}
    done = simulate("run", "decade", "--shrink=0", *(f"--set={k}={v}" for k, v in settings.items()))
    assert done.exit_code == 1, done.output
    assert "uncited records of an earlier year" in done.stdout
    assert "keeps governance entries of an earlier year" in done.stdout
    assert "join signature checks" in done.stdout


def test_growth_is_compounded_from_the_second_year_and_a_miss_is_named():
    assert growth_percent([1, 100, 150, 121]) == pytest.approx(10)
    flat = {"memory": {"all": 9}, "join_bytes": 9, "join_checks": 9}
    assert verdict([{**flat, "disk": {"a": n}} for n in (1, 100, 104)]).endswith(": met.")
    missed = verdict([{**flat, "disk": {"a": 50, "b": n}} for n in (1, 50, 56)])
    assert missed.endswith("missed (disk bytes +6.0%).")


def test_the_report_plots_the_recorded_decade(tmp_path):
    (tmp_path / RECORDED.name).write_bytes(RECORDED.read_bytes())
    made, years = report(tmp_path), json.loads(RECORDED.read_text())["years"]
    assert len(years) == 10
    assert not made.failures
    assert "Signatures checked by a join" in made.html
    assert verdict(years) in made.markdown


@pytest.mark.parametrize(
    ("key", "value", "said"),
    [
        ("years.count", "2", "count must be 0, or 3 to 50"),
        ("periods", "5", "periods must be 2, 3, 4"),
        ("memories", "0", "memories must be positive"),
        ("nodes", "5", "neither voters nor issuers"),
        ("faults.crash", "1", "cannot be combined with faults"),
    ],
)
def test_impossible_settings_are_refused(key, value, said):
    with pytest.raises(ConfigError, match=said):
        with_settings(load("decade"), {key: value})
