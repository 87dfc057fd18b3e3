"""A sweep with collection on deletes records, and notices a collector that deletes too many."""

from dataclasses import replace

from hive.protocol.gc import garbage
from hive.wire.clock import SECOND_US
from simulations.peers.faults.catalogue import OtherDisk
from simulations.peers.world.workload import ForgetOwn, Remember, Revoke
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


def test_a_revoked_agents_forget_leaves_the_renewing_agents_memories_equal_everywhere():
    """The renewing agent writes first. Node 1 refills its disk after the forget is cut off."""
    short = SMALL | {"phases": {"warm_s": 3, "inject_s": 6, "converge_s": 60}}
    deeds = (
        Remember(at_us=4 * SECOND_US, node=0, number=0),
        ForgetOwn(at_us=5 * SECOND_US, node=0, number=0),
        Revoke(at_us=6 * SECOND_US, node=0, of=0),
    )
    wipe = OtherDisk(name="empty disk", at_us=7 * SECOND_US, for_us=SECOND_US, node=1)
    case = case_of(of_plain(short, "collection", SCENARIOS), 0)
    found = run(replace(case, deeds=deeds, faults=(wipe,)))
    assert not found.violations
    assert found.checked["P11"]
    assert found.sometimes["agent revoked"]
