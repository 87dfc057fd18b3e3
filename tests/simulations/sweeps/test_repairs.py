"""Scripted cases of the faults "damaged entries" and "cloned node"."""

from __future__ import annotations

from hive.wire.clock import SECOND_US
from simulations.peers.faults.disk_faults import ClonedNode, DamagedEntries
from simulations.peers.world.workload import Remember, Revoke
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import Case, run

SCENARIO = with_settings(load("operations"), {"phases.inject_s": "4", "phases.converge_s": "20"})
WRITE = Remember(at_us=3 * SECOND_US, node=2, number=0, count=1, is_common=True)
TORN = DamagedEntries(
    name="damaged entries", at_us=4 * SECOND_US, for_us=2 * SECOND_US, node=0, number=0, count=1
)


def test_a_seal_cuts_off_an_entry_that_does_not_decode() -> None:
    revoke = Revoke(at_us=5 * SECOND_US, node=0, of=2)
    outcome = run(Case(scenario=SCENARIO, seed=1, faults=(TORN,), deeds=(WRITE, revoke)))
    assert outcome.violations == ()
    assert "entry repaired from a peer" not in outcome.sometimes


def test_damage_is_repaired_while_a_node_and_two_copies_are_revoked() -> None:
    cloned = ClonedNode(
        name="cloned node", at_us=4_500_000, for_us=2 * SECOND_US, node=3, depth=2, is_revoked=True
    )
    outcome = run(Case(scenario=SCENARIO, seed=1, faults=(TORN, cloned), deeds=(WRITE,)))
    assert outcome.violations == ()
    assert outcome.sometimes["entry repaired from a peer"] == 1
    assert outcome.sometimes["copy revoked with its source"] == 2
