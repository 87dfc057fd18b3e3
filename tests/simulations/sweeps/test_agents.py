"""The agent population of `global-hive`."""

import pytest

from hive.errors import ConfigError
from hive.node.issuer.rate_limit import IssuanceLimitConfig
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import case_of, run


@pytest.mark.slow
@pytest.mark.release
def test_a_small_global_hive_keeps_every_guarantee():
    small = {"nodes": "12", "clusters": "12", "orgs": '["acme", "bell", "corp", "dora", "echo"]'}
    small |= {"population": "200", "sharing": "10", "warm_s": "10", "inject_s": "36"}
    scenario = with_settings(load("global-hive"), small)
    outcome = run(case_of(scenario, 0))
    assert not outcome.violations
    assert [name for name in scenario.exercises if not outcome.checked[name]] == []
    seen = outcome.sometimes | outcome.faults
    assert [name for name in scenario.occurs if not seen.get(name)] == []
    assert seen["agent wrote"] == seen["agent renewed"] == 200


@pytest.mark.slow
@pytest.mark.release
def test_a_distant_region_catches_up_with_many_new_authors():
    pairs = {"nodes": "4", "clusters": "4", "orgs": '["acme", "bell"]', "voters": "0"}
    agents = {"population": "2000", "sharing": "0", "inject_s": "24", "converge_s": "60"}
    agents["writes_per_s"] = "1000"  # a burst, so that the pushes cannot keep up
    outcome = run(case_of(with_settings(load("global-hive"), pairs | agents), 0))
    assert not outcome.violations
    assert outcome.sometimes["reconciled deltas"] > 500


@pytest.mark.slow
def test_a_node_writes_and_renews_no_faster_than_a_real_one(monkeypatch):
    limit = IssuanceLimitConfig(identity_count_max=1)  # the first record uses it up
    monkeypatch.setattr("simulations.sweeps.agents.IssuanceLimitConfig", lambda: limit)
    one = {
        "nodes": "1",
        "clusters": "1",
        "regions": '["eu-west"]',
        "orgs": '["acme"]',
        "voters": "0",
    }
    agents = {"population": "200", "sharing": "0", "revoked": "0", "writes_per_s": "2"}
    phases = {"region_lost_s": "0", "warm_s": "2", "inject_s": "8", "converge_s": "8"}
    outcome = run(case_of(with_settings(load("global-hive"), one | agents | phases), 0))
    assert 0 < outcome.sometimes["agent wrote"] <= 2 * 17
    assert outcome.sometimes["renewal refused"]
    assert not outcome.sometimes.get("agent renewed")


@pytest.mark.parametrize("setting", [{"population": "-1"}, {"revoked": "100001"}])
def test_impossible_populations_are_refused(setting):
    with pytest.raises(ConfigError, match=next(iter(setting))):
        with_settings(load("global-hive"), setting)
