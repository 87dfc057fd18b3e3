"""The benchmarks of many agents on real node processes. Each raises if one of its checks fails."""

from dataclasses import replace

import pytest

from hive.errors import ConfigError
from simulations.benchmarks.federation import fleet
from simulations.benchmarks.federation.fleet_report import Phase
from simulations.benchmarks.single_node import scale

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
    assert replace(an_hour, agent_count=10**6).goal_met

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
def test_a_small_fleet_writes_survives_a_kill_and_recalls():
    report = fleet.measure(agent_count=60)
    assert (report.agent_count, report.largest_namespace_count) == (60, 20 + 1)


def test_more_nodes_than_fit_in_memory_are_refused_before_anything_is_written(tmp_path):
    with pytest.raises(ConfigError, match="2,000,000 nodes need over"):
        fleet.measure(keep=tmp_path / "f", org_count=10**6)
    assert not (tmp_path / "f").exists()


@pytest.mark.release
def test_the_scale_benchmark_measures_each_call_on_both_nodes():
    report = scale.measure(namespace_count=20, agent_count=200, call_count=50, round_count=1)
    assert report.agent_count == 200
    assert all(min(pair) > 0 for pair in report.call_cpu_ms.values())
    assert "start with 200 agents" in report.text()
