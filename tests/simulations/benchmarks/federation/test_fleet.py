"""The benchmarks of many agents on real node processes. Each raises if one of its checks fails."""

from dataclasses import replace

import pytest

from hive.errors import ConfigError
from simulations.benchmarks.federation import fleet
from simulations.benchmarks.federation.fleet_report import CallCost, Phase
from simulations.benchmarks.fixtures import agent_load

pytestmark = pytest.mark.slow


@pytest.mark.release
def test_two_thousand_agents_of_three_organisations_write_survive_a_kill_and_recall(tmp_path):
    report = fleet.measure(agent_count=2_000, keep=tmp_path / "f")
    assert (report.agent_count, report.revoked_count) == (2_000, 4)
    assert report.largest_namespace_count == 667 + 1
    assert report.sharing_count > 20
    assert report.governance_entry_count > 1
    assert "2,000 agents" in report.text()
    an_hour = replace(report, phases={"write": Phase(3_600, 7_200)})
    assert not an_hour.goal_met
    assert replace(an_hour, agent_count=10**6, active_count=10**6).goal_met

    with pytest.raises(ConfigError, match="a fleet of 2,000 agents"):
        fleet.measure(agent_count=30, keep=tmp_path / "f")
    with pytest.raises(ConfigError, match="of 3 organisations"):
        fleet.measure(agent_count=2_000, keep=tmp_path / "f", org_count=13)
    with pytest.raises(ConfigError, match="holds no fleet"):
        fleet.measure(agent_count=2_000, keep=tmp_path)
    resumed = fleet.measure(agent_count=2_000, keep=tmp_path / "f")
    assert resumed.phases["write"] == report.phases["write"]
    assert resumed.largest_namespace_count == report.largest_namespace_count


@pytest.mark.release
def test_a_fleet_with_idle_agents_resumes_within_a_batch_and_has_a_baseline(tmp_path, monkeypatch):
    settings = {"agent_count": 240, "active_count": 30, "baseline_count": 60, "keep": tmp_path}
    issue = agent_load.issue

    def interrupted_after_the_baseline(member, count, first):
        yield from issue(member, count // 2 if first else count, first)
        if first:
            raise InterruptedError

    with monkeypatch.context() as patch:
        patch.setattr(agent_load, "issue", interrupted_after_the_baseline)
        with pytest.raises(InterruptedError):
            fleet.measure(**settings)
    report = fleet.measure(**settings)
    assert (report.agent_count, report.active_count, report.baseline_caller_count) == (240, 30, 30)
    assert report.largest_namespace_count < 30
    assert all(cost.ratio > 0 for cost in report.call_costs.values())
    assert report.first_answer_s >= report.restart.wall_s
    assert report.peak_resident_mb > report.peak_heap_mb > 0
    assert "240 agents enrolled on 6 nodes, 30 of them active" in report.text()

    good = replace(report, call_costs={}, first_answer_s=10, peak_resident_mb=500)
    assert good.goal_met
    assert not replace(good, call_costs={"write": CallCost(14, 10)}).goal_met
    assert not replace(good, first_answer_s=11).goal_met
    assert not replace(good, peak_resident_mb=501).goal_met


@pytest.mark.release
def test_working_agents_lose_no_event_and_complete_each_task_once_through_a_kill(tmp_path):
    report = fleet.measure(agent_count=60, working_s=36, memory_count=100, keep=tmp_path)
    audit = report.audit
    assert audit.event_count == 6 * audit.task_count > 6
    assert audit.lost_event_count == audit.missing_result_count == audit.double_result_count == 0
    assert report.reconnect_s > 0
    assert "60 agents connected to 6 nodes" in report.text()
    with pytest.raises(ConfigError, match="working agents"):
        fleet.measure(agent_count=60, keep=tmp_path)


def test_more_nodes_than_fit_in_memory_are_refused_before_anything_is_written(tmp_path):
    with pytest.raises(ConfigError, match="2,000,000 nodes need over"):
        fleet.measure(keep=tmp_path / "f", org_count=10**6)
    assert not (tmp_path / "f").exists()
