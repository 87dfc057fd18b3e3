from __future__ import annotations

from hive.wire.clock import SECOND_US
from simulations.peers.faults.disk_faults import ClonedNode
from simulations.sweeps.trial import Case, run
from tests.simulations.sweeps.helpers import SCENARIO, TORN, WRITE


def test_damage_is_repaired_while_a_node_and_two_copies_are_revoked() -> None:
    cloned = ClonedNode(
        name="cloned node", at_us=4_500_000, for_us=2 * SECOND_US, node=3, depth=2, is_revoked=True
    )
    outcome = run(Case(scenario=SCENARIO, seed=1, faults=(TORN, cloned), deeds=(WRITE,)))
    assert outcome.violations == ()
    assert outcome.sometimes["entry repaired from a peer"] == 1
    assert outcome.sometimes["copy revoked with its source"] == 2
