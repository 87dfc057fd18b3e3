"""A sweep with collection on deletes records, and notices a collector that deletes too many."""

from hive.protocol.persistence import garbage
from simulations.sweeps.collection import COLLECTED
from simulations.sweeps.scenario import SCENARIOS, of_plain
from simulations.sweeps.trial import case_of, run

SMALL = {
    "world": {"nodes": 2, "network": "lan"},
    "phases": {"warm_s": 3, "inject_s": 24},
    "collection": {"keep_s": 2},
}


def outcome():
    return run(case_of(of_plain(SMALL, "collection", SCENARIOS), 0))


def test_records_are_collected_and_no_guarantee_breaks():
    found = outcome()
    assert not found.violations
    assert found.sometimes[COLLECTED]


def test_a_collector_that_ignores_deltas_is_caught(monkeypatch):
    monkeypatch.setattr(garbage, "cited_in", lambda delta: [])
    assert any("is not stored" in each.text for each in outcome().violations)
