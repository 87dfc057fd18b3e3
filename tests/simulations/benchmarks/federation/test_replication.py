from types import SimpleNamespace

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


def test_the_pairs_take_short_turns_and_each_pays_for_its_deferred_work(monkeypatch):
    events = []
    used_s = {"hive": 1.0, "baseline": 2.0}

    def pair(name, deferred_s):
        def settle():
            events.append((name, "settle"))
            used_s[name] += deferred_s

        return SimpleNamespace(
            processes=[SimpleNamespace(pid=name)] * 2,
            write=lambda batches: events.append((name, len(batches))),
            settle=settle,
        )

    monkeypatch.setattr(replication, "cpu_s", used_s.get)
    pairs = {"hive": pair("hive", 3), "baseline": pair("baseline", 6)}
    costs = replication._costs(pairs, [["a text"]] * 60)
    assert events == [(name, step) for step in (50, 10, "settle") for name in pairs]
    assert [cost.replica for cost in costs.values()] == [50_000, 100_000]


def test_a_folder_without_hypercore_is_refused(tmp_path):
    with pytest.raises(ConfigError, match="cannot run hypercore"):
        replication.measure(hypercore=tmp_path)
