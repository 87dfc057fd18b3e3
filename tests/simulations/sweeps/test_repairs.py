"""A scripted case of the fault "damaged entries"."""

from __future__ import annotations

from hive.wire.clock import SECOND_US
from simulations.peers.world.workload import Revoke
from simulations.sweeps.trial import Case, run
from tests.simulations.sweeps.helpers import SCENARIO, TORN, WRITE


def test_a_seal_cuts_off_an_entry_that_does_not_decode() -> None:
    revoke = Revoke(at_us=5 * SECOND_US, node=0, of=2)
    outcome = run(Case(scenario=SCENARIO, seed=1, faults=(TORN,), deeds=(WRITE, revoke)))
    assert outcome.violations == ()
    assert "entry repaired from a peer" not in outcome.sometimes
