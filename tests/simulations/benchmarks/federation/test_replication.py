import pytest

from hive.errors import ConfigError
from simulations.benchmarks.federation import replication
from simulations.benchmarks.federation.replication import Cost, ReplicationReport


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
