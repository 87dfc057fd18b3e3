from __future__ import annotations

from collections import deque

from simulations.peers.invariants.table_sizes import ENTRY_COUNT_MAX, largest_table
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Trial, case_of
from tests.simulations.peers.invariants.helpers import SMALL


def test_table_sizes_are_checked_only_on_nodes_that_got_hostile_input() -> None:
    assert Trial(case_of(parse(SMALL, "small"), 1)).run().checked["P13"] == 0
    liars = SMALL + '[liars]\ncount = 1\nkinds = ["flood"]\n'
    assert Trial(case_of(parse(liars, "small"), 1)).run().checked["P13"] > 0
    changed = SMALL + "[faults]\ncorruption = 1\n"
    assert Trial(case_of(parse(changed, "small"), 1)).run().checked["P13"] > 0


def test_a_table_is_found_in_any_attribute() -> None:
    trial = Trial(case_of(parse(SMALL, "small"), 1))
    trial.run()
    machine = trial.world.nodes[0].machine
    assert largest_table(machine)[0] < 100
    machine.core.budgets.odd = deque(range(5_000))  # type: ignore[attr-defined]
    assert largest_table(machine) == (5_000, "core.budgets.odd")


def test_the_tables_of_the_datagram_machine_are_checked_too() -> None:
    trial = Trial(case_of(parse(SMALL + "[faults]\ncorruption = 1\n", "small"), 1))
    assert not trial.run().violations
    changed = next(node for node in trial.world.nodes if node.changed_count)
    assert changed.datagrams is not None
    # The largest is the table of token buckets, which has a fixed size.
    assert 0 < largest_table(changed.datagrams.machine)[0] <= ENTRY_COUNT_MAX
    changed.datagrams.machine._renewals.extend([changed.id] * 5_000)
    trial.promises.conclude()
    assert [(each.promise, each.text) for each in trial.promises.violations] == [
        ("P13", "holds 5000 entries in _renewals")
    ]
